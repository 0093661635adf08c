// `run`: simulates a scenario with one seed, or with every seed of a range, and checks the results. The same scenario and
// seed always give the same run, so a failure ends with the command that repeats it.
import { writeFile } from "node:fs/promises";
import { defaultCrash, thresholds } from "@quorate/core";
import { type Command, Option } from "commander";
import { printHistory } from "../history/event.ts";
import { type Outcome, runScenario } from "../run/run-scenario.ts";
import type { RandomOptions } from "../scenario/random-scenario.ts";
import { findScenario, RANDOM, RANDOM_SCENARIOS, SCENARIOS } from "../scenario/registry.ts";
import { type ExitCode, exitCodeOf } from "./exit-code.ts";
import { writeExperiment } from "./experiment.ts";
import { type LiveOptions, runLive, sleepUntil } from "./live.ts";
import { columns, counted, type Io, whole } from "./text.ts";

const SCENARIO_LIST = [...RANDOM_SCENARIOS, ...SCENARIOS]
  .map(({ about, name }) => `  ${name}\n      ${about}`)
  .join("\n");

const HELP = `
Scenarios:
${SCENARIO_LIST}

Stake:
  A member of the scenarios ${RANDOM_SCENARIOS.map(({ name }) => name).join(", ")} has a stake of 1, 2 or 3. --crash and --byzantine are sums of stake.
  The seed draws what is not given. In --live each member has a stake of 1.

Exit codes:
  0 held; 10 safety violated; 11 no progress
  1 no violation, but a checker ran out of budget, or the run reached its time limit before its rounds or operations

--json prints an object for each run:
  { scenario, seed, verdict: "held" | "safety" | "no-progress", reasons: [text], undecided: [text], short: [text],
    stats, traceHash, replay }
With --seeds, a last line has the totals:
  { seeds, held, safety: [seed], noProgress: [seed], undecided: [seed], short: [seed], faults }

Examples:
  npm run sim -- --seed 7
  npm run sim -- --seeds 1..500 --byzantine 1
  npm run sim -- --seed 7 --history run.jsonl && npm run sim -- check run.jsonl`;

interface Flags {
  readonly seed: number;
  readonly seeds?: string;
  readonly scenario: string;
  readonly replicas?: number;
  readonly crash?: number;
  readonly byzantine?: number;
  readonly steps?: number;
  readonly history?: string;
  readonly trace?: string;
  readonly out?: string;
  readonly live?: boolean;
  readonly for?: number;
  readonly json?: boolean;
}

export function runCommand(command: Command, io: Io, finish: (code: ExitCode) => void): void {
  command
    .description("simulate a cluster with faults and check what its clients observed (the default command)")
    .addOption(new Option("--seed <n>", "the seed").argParser(whole(0, Number.MAX_SAFE_INTEGER)).default(1))
    .addOption(new Option("--seeds <a..b>", "run every seed from A to B").conflicts(["seed", "trace", "history"]))
    .option("--scenario <name>", "the scenario", RANDOM)
    .option("--replicas <n>", "number of members", whole(3, 100))
    .option("--crash <c>", "stake that may crash", whole(0, 100))
    .option("--byzantine <f>", "stake that may be Byzantine", whole(0, 100))
    .option("--steps <n>", "minimum number of rounds (200)", whole(1, 1_000_000))
    .option("--history <file>", `write the operations of the clients, for "check"`)
    .option("--trace <file>", "write every event, one line each")
    .option("--out <file>", "write the figures of each seed, with the commit and the machine, as JSON")
    .addOption(
      new Option("--live", "run in real time and print one line a second").conflicts([
        ...["seeds", "scenario", "steps", "history", "trace", "out", "json"],
      ]),
    )
    .option("--for <seconds>", "duration of --live (16)", whole(1, 3_600))
    .option("--json", "print JSON")
    .addHelpText("after", HELP)
    .action(async (flags: Flags) => {
      const fail = (message: string): never => command.error(`error: ${message}`);
      if (flags.live) return finish(runLive(liveOptions(flags), io, sleepUntil()));
      if (flags.for !== undefined) fail("option '--for' needs '--live'");
      const scenarios = new ScenarioRunner(flags, fail);
      const { json = false, out, seed, seeds } = flags;
      const code =
        seeds === undefined ? await runSeed(scenarios, flags, io) : runSeeds(scenarios, rangeOf(seeds, fail), io, json);
      if (out !== undefined) await scenarios.write(out, seeds ?? String(seed));
      finish(code);
    });
}

function rangeOf(seeds: string, fail: (message: string) => never): { from: number; to: number } {
  const [, first, last] = /^(\d+)\.\.(\d+)$/.exec(seeds) ?? [];
  const from = Number(first);
  const to = Number(last);
  if (!(from <= to && to <= Number.MAX_SAFE_INTEGER)) fail("option '--seeds' needs a range such as 1..500");
  return { from, to };
}

function liveOptions({ byzantine = 0, for: seconds = 16, replicas: members = 5, seed, ...flags }: Flags): LiveOptions {
  const crash = flags.crash ?? defaultCrash(members, byzantine);
  // Throws if the fault bounds are impossible, before anything is printed.
  thresholds(new Array<number>(members).fill(1), { crash, byzantine });
  return { seed, members, fault: { crash, byzantine }, seconds };
}

/** Runs the selected scenario with any seed. */
class ScenarioRunner {
  private readonly name: string;
  private readonly options: RandomOptions;
  private readonly words: readonly string[];
  private readonly fail: (message: string) => never;
  /**
   * The statistics of each run, for the file that `--out` writes. They are collected only with that option, because they would
   * otherwise grow without limit over a huge range of seeds.
   */
  private readonly rows: object[] | undefined;

  constructor({ byzantine, crash, out, replicas, scenario, steps }: Flags, fail: (message: string) => never) {
    this.name = scenario;
    this.fail = fail;
    this.rows = out === undefined ? undefined : [];
    const shape = Object.entries({ replicas, crash, byzantine, steps }).filter(([, value]) => value !== undefined);
    if (shape.length > 0 && !RANDOM_SCENARIOS.some(({ name }) => name === scenario)) {
      fail(`option '--${shape[0]![0]}' cannot be used with the scenario ${scenario}, which has a fixed shape`);
    }
    this.options = Object.fromEntries(shape.map(([name, value]) => [name === "steps" ? "rounds" : name, value]));
    this.words = [
      ...(scenario === RANDOM ? [] : [`--scenario ${scenario}`]),
      ...shape.map(([name, value]) => `--${name} ${value}`),
    ];
  }

  run(seed: number, sink?: (line: string) => void): Outcome {
    const scenario = findScenario(this.name, seed, this.options);
    if (scenario === undefined) return this.fail(`unknown scenario '${this.name}'; "help run" lists the scenarios`);
    const outcome = runScenario(scenario, { seed, ...(sink === undefined ? {} : { sink }) });
    this.rows?.push(rowOf(outcome));
    return outcome;
  }

  write(file: string, seeds: string): Promise<void> {
    const command = this.replay(seeds);
    return writeExperiment(file, command, seeds, { tables: { [this.name]: this.rows ?? [] }, notes: [] });
  }

  /** The command that repeats a run. */
  replay(seed: string): string {
    return ["npm run sim --", ...this.words, `${seed.includes("..") ? "--seeds" : "--seed"} ${seed}`].join(" ");
  }
}

async function runSeed(scenarios: ScenarioRunner, { history, json, seed, trace }: Flags, io: Io): Promise<ExitCode> {
  const lines: string[] = [];
  const outcome = scenarios.run(seed, trace === undefined ? undefined : (line) => lines.push(line));
  if (trace !== undefined) await writeFile(trace, `${lines.join("\n")}\n`);
  if (history !== undefined) await writeFile(history, printHistory(outcome.history));
  io.stdout(json ? toJson(outcome, scenarios) : printOutcome(outcome, scenarios));
  return exitCodeOf({
    safetyViolated: outcome.verdict === "safety",
    noProgress: outcome.verdict === "no-progress",
    incomplete: isIncomplete(outcome),
  });
}

function runSeeds(
  scenarios: ScenarioRunner,
  { from, to }: { readonly from: number; readonly to: number },
  io: Io,
  json: boolean,
): ExitCode {
  const seeds = { held: 0, safety: [] as string[], noProgress: [] as string[] };
  const undecided: string[] = [];
  const short: string[] = [];
  const counts = new Map<string, number>();
  for (let seed = from; seed <= to; seed++) {
    const outcome = scenarios.run(seed);
    if (outcome.verdict === "safety") seeds.safety.push(outcome.seed);
    else if (outcome.verdict === "no-progress") seeds.noProgress.push(outcome.seed);
    else if (!isIncomplete(outcome)) seeds.held += 1;
    if (outcome.undecided.length > 0) undecided.push(outcome.seed);
    if (outcome.short.length > 0) short.push(outcome.seed);
    for (const [name, count] of Object.entries({ ...outcome.stats.faults, ...outcome.stats.adversaries })) {
      counts.set(name, (counts.get(name) ?? 0) + count);
    }
    if (json) io.stdout(toJson(outcome, scenarios));
    else if (outcome.verdict !== "held") io.stdout(printOutcome(outcome, scenarios));
    else if (seed % 100 === 0) io.stderr(`seed ${seed} of ${to}\n`);
  }
  const total = to - from + 1;
  const faults = Object.fromEntries([...counts].sort(([left], [right]) => (left < right ? -1 : 1)));
  if (json) {
    io.stdout(`${JSON.stringify({ seeds: total, ...seeds, undecided, short, faults })}\n`);
  } else {
    const { held, noProgress, safety } = seeds;
    io.stdout(
      `${counted(total, "seed")}: ${held} held, ${safety.length} safety violated, ${noProgress.length} without progress\n`,
    );
    if (undecided.length > 0) io.stdout(`not decided within the checkers' budget: ${undecided.join(", ")}\n`);
    if (short.length > 0) io.stdout(`ended before the requested rounds or operations: ${short.join(", ")}\n`);
    io.stdout(`faults: ${printCounts(faults)}\n`);
  }
  return exitCodeOf({
    safetyViolated: seeds.safety.length > 0,
    noProgress: seeds.noProgress.length > 0,
    incomplete: undecided.length + short.length > 0,
  });
}

function rowOf(outcome: Outcome): object {
  const { bytes, commits, frames, latency, members, operations, rounds } = outcome.stats;
  return {
    seed: outcome.seed,
    verdict: outcome.verdict === "held" && isIncomplete(outcome) ? "incomplete" : outcome.verdict,
    ...{ members, rounds, commits, operations, frames, bytes },
    "median latency, δ": latency?.p50 ?? null,
    "p99 latency, δ": latency?.p99 ?? null,
    trace: outcome.traceHash,
  };
}

function isIncomplete({ short, undecided }: Outcome): boolean {
  return undecided.length > 0 || short.length > 0;
}

function printOutcome(outcome: Outcome, scenarios: ScenarioRunner): string {
  const { reasons, short, stats, undecided, verdict } = outcome;
  const { latency } = stats;
  const indented = (event: string, text: string) => `  ${event} ${text.replaceAll("\n", "\n    ")}`;
  const done = [
    counted(stats.rounds, "round"),
    counted(stats.commits, "commit"),
    counted(stats.operations, "operation"),
  ];
  const failed = verdict !== "held" || isIncomplete(outcome);
  const headline = {
    held: isIncomplete(outcome) ? "held, but incomplete" : "held",
    safety: "SAFETY VIOLATED",
    "no-progress": "NO PROGRESS",
  };
  return [
    `${outcome.scenario}, seed ${outcome.seed}: ${headline[verdict]}`,
    ...columns([
      [
        "cluster",
        `${stats.members} members; stake ${stats.fault.crash} may crash, ${stats.fault.byzantine} may be Byzantine`,
      ],
      ["progress", `${done.join(", ")} in ${(stats.virtualMs / 1000).toFixed(1)} virtual seconds`],
      [
        "latency",
        latency === undefined ? "no replies" : `${latency.p50} δ median, ${latency.p99} δ at the 99th percentile`,
      ],
      [
        "replicas",
        `${stats.crashes} crashes, ${stats.restarts} restarts, ${stats.lostDisks} lost disks, ${stats.snapshots} snapshots fetched`,
      ],
      ["faults", printCounts(stats.faults)],
      ["Byzantine", printCounts(stats.adversaries)],
      ["trace events", printCounts(stats.traceEvents)],
      ["trace", outcome.traceHash],
    ]),
    ...reasons.map((reason) => indented("✗", reason)),
    ...[...undecided, ...short].map((reason) => indented("?", reason)),
    ...(failed ? [`replay: ${scenarios.replay(outcome.seed)}`] : []),
    "",
  ].join("\n");
}

function printCounts(counts: Readonly<Record<string, number>>): string {
  const texts = Object.entries(counts).map(([name, count]) => `${count} ${name}`);
  return texts.length === 0 ? "none" : texts.join(", ");
}

function toJson({ history: _history, ...outcome }: Outcome, scenarios: ScenarioRunner): string {
  return `${JSON.stringify({ ...outcome, replay: scenarios.replay(outcome.seed) })}\n`;
}
