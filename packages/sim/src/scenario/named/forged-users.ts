// A cluster in signed-command mode, with a Byzantine member that sees every command. Each user appends numbers to a list of its own. At the end, a list
// may contain only numbers that its user has sent, each once, and must contain those that were acknowledged.

import { type Command, encodeCommand, type MemberNumber, toHex, userCommandStatement } from "@quorate/core";
import { databasePrefix, type Reply } from "@quorate/machine";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { listOf, type Words, wordsOf } from "../../machine/words.ts";
import type { Rng } from "../../rng.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD, type Workload } from "../../workload/workload.ts";
import { WALL_EPOCH_MS } from "../../world/clock.ts";
import { CLUSTER, toyKey, toyKeys } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario, type Violation } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const FORGER = 3;
const HONEST = [0, 1, 2];
const ADMIN_KEY = toyKey(200, 0);
const APP_KEY = toyKey(201, 0);
const FORGER_KEY = toyKey(FORGER, 0);
const WRITES = ["+@read", "+@write", "-@dangerous"];
const USERS = [
  ["admin", "KEY", toHex(ADMIN_KEY), "+@all"],
  ["app", "KEY", toHex(APP_KEY), ...WRITES],
  ["ann", "MEMBER", "m0", ...WRITES],
  ["eve", "MEMBER", `m${FORGER}`, "+@string", "+@scripting"],
];
const VICTIMS = ["app", "ann"];
/**
 * The time after the start of the clients from which the Byzantine member, besides forging commands of other users, also floods
 * the cluster with expensive commands.
 */
const FLOOD_AT_MS = 1_000;

const plain = machineWorkload({ exercises: [], config: { bytesPerSecond: 400_000, commandBytesMax: 16_384 } });
const signedCommands: Workload = {
  ...plain,
  createMachine: (cluster, build) => plain.createMachine(cluster && { ...cluster, users: USERS }, build),
};

const commandOf = (user: string, words: Words): Command => ({
  words: wordsOf(words),
  notAfter: WALL_EPOCH_MS + 3_000_000,
  session: undefined,
  user,
  clientSignature: undefined,
});

function signed(command: Command, key: Uint8Array, cluster = CLUSTER): Command {
  const statement = userCommandStatement(cluster, encodeCommand({ ...command, clientSignature: undefined }));
  return { ...command, clientSignature: toyKeys([key]).sign(key, statement) };
}

class Users {
  readonly #run: ScenarioRun;
  readonly #rng: Rng;
  /**
   * For each write that the scenario has sent, its user and whether it was acknowledged. Each write appends its own index in this
   * array to a list.
   */
  readonly #sent: { readonly user: string; isAcknowledged: boolean }[] = [];
  readonly #seen: Command[] = [];

  constructor(run: ScenarioRun) {
    this.#run = run;
    this.#rng = run.world.rng.fork("forged users");
  }

  start(): void {
    for (const user of VICTIMS) this.#write(user);
    this.#forge();
  }

  #submit(member: MemberNumber, command: Command, done: (reply?: Reply) => void = () => undefined): void {
    const replica = this.#run.world.replicas[member]!;
    replica.submit(encodeCommand(command), (answer) => done(answer.kind === "reply" ? answer.reply : undefined));
  }

  #count(name: string): void {
    this.#run.note(name, (this.#run.notes.get(name) ?? 0) + 1);
  }

  get #isFlooding(): boolean {
    return this.#run.now - this.#run.clientsAt >= FLOOD_AT_MS;
  }

  #write(user: string): void {
    const run = this.#run;
    if (run.now - run.clientsAt >= 2 * FLOOD_AT_MS) return;
    const sent = { user, isAcknowledged: false };
    const unsigned = commandOf(user, ["RPUSH", user, this.#sent.push(sent) - 1]);
    const command = user === "app" ? signed(unsigned, APP_KEY) : unsigned;
    this.#seen.push(command);
    this.#submit(user === "app" ? this.#rng.pick(HONEST) : 0, command, (reply) => {
      sent.isAcknowledged = reply?.kind === "integer";
      if (sent.isAcknowledged) this.#count(this.#isFlooding ? "writes during the flood" : "writes before the flood");
      run.after(1, () => this.#write(user));
    });
  }

  #forge(): void {
    if (!this.#run.open) return;
    const forged = this.#forgery();
    const inParts = commandOf("", ["PART", this.#rng.integer(1e9), 0, 1]);
    const command = this.#rng.chance(0.3) ? { ...inParts, words: [...inParts.words, encodeCommand(forged)] } : forged;
    this.#submit(FORGER, command, (reply) => reply?.kind === "error" && this.#count("refused forgeries"));
    if (this.#isFlooding) {
      const work = this.#rng.chance(0.9)
        ? ["SETRANGE", `big${this.#rng.integer(1e9)}`, 20_000, "x"]
        : ["EVAL", "for i = 1, 1e5 do end", 0];
      this.#submit(FORGER, commandOf("eve", work));
    }
    this.#run.after(5, () => this.#forge());
  }

  #forgery(): Command {
    const rng = this.#rng;
    const seen = rng.pick(this.#seen);
    const append = ["RPUSH", rng.pick(VICTIMS), -1];
    const anyUser = rng.pick(["", "admin", "eve", "ghost", ...VICTIMS]);
    return rng.pick<() => Command>([
      () => seen,
      () => this.#seen.at(-1)!,
      () => ({ ...seen, words: wordsOf(append) }),
      () => ({ ...seen, notAfter: seen.notAfter + 1 }),
      () => ({ ...seen, words: [...wordsOf([databasePrefix(1)]), ...seen.words] }),
      () => signed(commandOf("app", append), APP_KEY, "another cluster"),
      () => signed(commandOf(anyUser, append), FORGER_KEY),
      () => commandOf(anyUser, append),
      () => commandOf(anyUser, ["TIMER.SET", "t", 1, ...append]),
      () => commandOf(anyUser, ["USER.SET", "mallory", "KEY", toHex(FORGER_KEY), "+@all"]),
      () => commandOf(anyUser, ["FLUSHALL"]),
    ])();
  }

  check(): readonly Violation[] {
    return HONEST.flatMap((member) => {
      const read = (...words: Words): readonly unknown[] => {
        const answer = this.#run.world.replicas[member]!.machine.query(wordsOf(words), 0);
        return "reply" in answer ? listOf(answer.reply) : [];
      };
      const moved = read(databasePrefix(1), "KEYS", "*");
      return [
        ...VICTIMS.flatMap((user) => this.#checkList(user, read("LRANGE", user, 0, -1).map(Number))),
        ...expectThat(moved.length === 0, "safety", `forged: database 1 has the keys ${moved}`),
        ...expectThat(
          read("USER.LIST").length === USERS.length,
          "safety",
          `forged: the users are ${read("USER.LIST")}`,
        ),
      ];
    });
  }

  #checkList(user: string, list: readonly number[]): readonly Violation[] {
    const foreign = list.filter((number) => this.#sent[number]?.user !== user);
    const numbers = new Set(list);
    const isLost = this.#sent.some((sent, number) => sent.user === user && sent.isAcknowledged && !numbers.has(number));
    return [
      ...expectThat(foreign.length === 0, "safety", `forged: ${user} has not sent ${foreign.length} of its numbers`),
      ...expectThat(numbers.size + foreign.length >= list.length, "safety", `repeated: a command of ${user} ran twice`),
      ...expectThat(!isLost, "safety", `an acknowledged number of ${user} is missing`),
    ];
  }
}

const usersOf = new WeakMap<ScenarioRun, Users>();

export const forgedUsers: Scenario = defineScenario({
  name: "forged-users",
  about:
    "a Byzantine member forges users, repeats signed commands and floods; it changes nothing of others, and they keep their rate",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  adversaries: { members: [FORGER], behaviours: [] },
  delays: { kind: "even", from: 1, to: 5 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  uses: signedCommands,
  faults: [{ at: 2 * FLOOD_AT_MS, fault: { verb: "reboot", member: 1 } }],
  chaosMs: [2_500, 2_500],
  script(run) {
    usersOf.set(run, new Users(run));
    usersOf.get(run)!.start();
  },
  check: (run) => [
    ...usersOf.get(run)!.check(),
    ...expectNote(run, "refused forgeries", { least: 100 }),
    ...expectNote(run, "writes before the flood", { least: 20 }),
    ...expectNote(run, "writes during the flood", { least: (run.notes.get("writes before the flood") ?? 0) / 2 }),
  ],
});
