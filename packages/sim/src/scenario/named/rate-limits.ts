// The clients of one member send more than its rate limit allows. No command may starve.
import { decodeCommand, encodeCommand, isRejection, type Millis } from "@quorate/core";
import { byteString } from "@quorate/machine";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const MEMBER = 0;
const LOAD_MS = 12_000;
/** The rate limit of each of the four members. */
const STEPS_PER_MS = 50;
const BYTES_PER_MS = 10;
/** What a command counts in addition to its value. */
const COMMAND_BYTES = 300;
/** The first steps of a command do not count against the rate limit. */
const FREE_STEPS = 100;
/** A command is refused after 5 s. Its answer may take a little longer, because the command may just have entered the log. */
const ANSWER_MS_MAX = 6_000;
const SCRIPT = "for i = 1, tonumber(ARGV[1]) do end";
const ITERATIONS_PER_STEP = 10;

/** A group of clients with the same behaviour, and with common measurements. */
interface Clients {
  readonly name: string;
  /** The time of the rate limit that each command uses. */
  readonly costMs: Millis;
  /** The connection of all commands. By default, each command has its own, like a request over HTTP. */
  readonly connection?: string;
  readonly isSigned?: boolean;
  /** Whether the commands use the rate limit for bytes instead of that for steps. */
  readonly usesBytes?: boolean;
}

const noteOf = (run: ScenarioRun, name: string): number => run.notes.get(name) ?? 0;
const add = (run: ScenarioRun, name: string, amount = 1): void => run.note(name, noteOf(run, name) + amount);
const isLoading = (run: ScenarioRun): boolean => run.now - run.clientsAt < LOAD_MS;

/** Submits one command, records its wait and its outcome, and then calls `then` with whether it has run. */
function submit(run: ScenarioRun, clients: Clients, then: (hasRun: boolean, id: string) => void): void {
  const { name, costMs, connection, isSigned, usesBytes } = clients;
  const id = String(run.clients.unique());
  const since = run.now;
  const words =
    usesBytes === true
      ? ["SET", name, id.padEnd(costMs * BYTES_PER_MS - COMMAND_BYTES, "v")]
      : ["EVAL", SCRIPT, 0, ITERATIONS_PER_STEP * (costMs * STEPS_PER_MS + FREE_STEPS), id];
  const bytes = encodeCommand({
    words: wordsOf(words),
    notAfter: Number.MAX_SAFE_INTEGER,
    user: "",
    session: undefined,
    // A cluster without users does not check the signature.
    clientSignature: isSigned === true ? new Uint8Array(64) : undefined,
  });
  add(run, "unanswered");
  run.world.replicas[MEMBER]!.submit(
    bytes,
    (answer) => {
      const hasRun = answer.kind === "reply" && answer.reply.kind !== "error";
      add(run, "unanswered", -1);
      run.note(`${name}: longest wait`, Math.max(noteOf(run, `${name}: longest wait`), run.now - since));
      add(run, `${name}: refused`, hasRun ? 0 : 1);
      if (hasRun && isLoading(run)) for (const note of ["used ms", `${name}: used ms`]) add(run, note, costMs);
      then(hasRun, id);
    },
    connection ?? id,
  );
}

/** Keeps `count` commands of these clients unanswered, for as long as the load lasts. */
function keepOpen(run: ScenarioRun, clients: Clients, count: number): void {
  const next = (): void => {
    if (isLoading(run)) submit(run, clients, () => run.after(1, next));
  };
  for (let left = count; left > 0; left--) next();
}

const AT_THE_LIMIT = {
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  delays: { kind: "even", from: 2, to: 10 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  uses: machineWorkload({ exercises: [], config: { stepsPerSecond: 4 * 1000 * STEPS_PER_MS } }),
  chaosMs: [LOAD_MS + ANSWER_MS_MAX, LOAD_MS + ANSWER_MS_MAX],
} satisfies Partial<Scenario>;

/** Holding commands back must leave none unanswered, and must not waste the rate limit. */
const expectFullUse = (run: ScenarioRun) => [
  ...expectNote(run, "unanswered", { most: 0 }),
  ...expectNote(run, "used ms", { least: 0.9 * LOAD_MS }),
];

export const rateLimitTurns: Scenario = defineScenario({
  ...AT_THE_LIMIT,
  name: "rate-limit-turns",
  about:
    "single requests, and pipelines of small and of large commands, share a rate limit; each of them gets its turns",
  script(run) {
    keepOpen(run, { name: "large", costMs: 300, connection: "large" }, 6);
    keepOpen(run, { name: "small", costMs: 4, connection: "small" }, 16);
    keepOpen(run, { name: "single", costMs: 10 }, 8);
  },
  check: (run) => [
    ...expectFullUse(run),
    ...["single", "small"].flatMap((name) => [
      ...expectNote(run, `${name}: refused`, { most: 0 }),
      ...expectNote(run, `${name}: longest wait`, { most: 2_000 }),
    ]),
    ...expectNote(run, "large: longest wait", { most: ANSWER_MS_MAX }),
    // A round has a turn of 16 ms for each pipeline, and eight single commands. So each pipeline gets a seventh of the rate limit. The
    // large commands also get the first burst.
    ...expectNote(run, "small: used ms", { least: LOAD_MS / 12 }),
    ...expectNote(run, "large: used ms", { least: LOAD_MS / 12, most: LOAD_MS / 3 }),
  ],
});

export const rateLimitBytes: Scenario = defineScenario({
  ...AT_THE_LIMIT,
  name: "rate-limit-bytes",
  about:
    "a pipeline of large values uses up the bytes that a member may put into blocks; other commands get their turns",
  // The machine's burst is larger than all commands of the run, so only the limit of the engine holds them back.
  uses: machineWorkload({ exercises: [], config: { bytesPerSecond: 4 * 1000 * BYTES_PER_MS } }),
  rules: { payloadBytesMax: 8192 },
  tuning: { payloadBurstBytes: 1000 * BYTES_PER_MS, payloadBytesPerSecondMin: 1 },
  script(run) {
    keepOpen(run, { name: "large", costMs: 250, connection: "large", usesBytes: true }, 9);
    // An engine with a queue makes each of these wait for the whole pipeline.
    run.after(3_000, () => keepOpen(run, { name: "single", costMs: 40, usesBytes: true }, 2));
  },
  check: (run) => [
    ...expectFullUse(run),
    ...expectNote(run, "single: refused", { most: 0 }),
    ...expectNote(run, "single: longest wait", { most: 1_500 }),
  ],
});

export const rateLimitRefusals: Scenario = defineScenario({
  ...AT_THE_LIMIT,
  name: "rate-limit-refusals",
  about: "signed commands arrive at twice the rate limit; each runs in time, or is refused before a block carries it",
  script(run) {
    const carried = new Set<string>();
    run.recorder.onCommit = ({ blocks }) => {
      for (const bytes of blocks.flatMap(({ payload }) => payload)) {
        const command = decodeCommand(bytes);
        if (!isRejection(command)) carried.add(byteString(command.words.at(-1)!));
      }
    };
    const clients = { name: "signed", costMs: 400, isSigned: true };
    const arrive = (): void => {
      if (!isLoading(run)) return;
      submit(run, clients, (hasRun, id) => add(run, "refused after a block", !hasRun && carried.has(id) ? 1 : 0));
      run.after(clients.costMs / 2, arrive);
    };
    arrive();
  },
  check: (run) => [
    ...expectFullUse(run),
    ...expectNote(run, "signed: refused", { least: 1 }),
    ...expectNote(run, "signed: longest wait", { most: ANSWER_MS_MAX }),
    ...expectThat(noteOf(run, "refused after a block") === 0, "safety", "a signed command was refused after a block"),
  ],
});
