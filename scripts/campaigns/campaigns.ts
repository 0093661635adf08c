// The long campaigns. Every export is a campaign: it runs a slice of its seeds and counts what happened.
import {
  BEHAVIOURS,
  missedEvents,
  type Outcome,
  RUN_EVENTS,
  randomDistanceScenario,
  randomFatalScenario,
  randomForgeryScenario,
  randomIncidentScenario,
  randomLinkScenario,
  randomMachineScenario,
  randomMemberScenario,
  randomOutageScenario,
  randomRiderScenario,
  randomScenario,
  randomTransferScenario,
  randomUpgradeScenario,
  randomVoteScenario,
  randomWindowScenario,
  randomWorkerScenario,
  randomWriterScenario,
  runScenario,
  type Scenario,
} from "@quorate/sim";
import { compareWithOracle } from "../../packages/engine/test/compare-with-oracle.ts";
import { STRIKES } from "../../packages/sim/src/scenario/random-faults.ts";
import { randomSlowScenario } from "../../packages/sim/src/scenario/random-slow-members.ts";
import { detect } from "../../packages/sim/test/canary.ts";
import { RARE_PATH_CANARIES } from "../../packages/sim/test/rare-path-canaries.ts";

export interface SliceResult {
  readonly counts: Readonly<Record<string, number>>;
  readonly problems: readonly string[];
}

export interface Campaign {
  readonly about: string;
  /** The number of seeds that the campaign runs by default. The first seed is 0, or the value of the flag `--from`. */
  readonly to: number;
  /**
   * Whether the campaign uses its seeds as indexes into a fixed list of cases, not as seeds of random numbers. If so, they always
   * begin at 0, and the flag `--to` cannot raise their number above the length of the list.
   */
  readonly isList?: true;
  /**
   * Whether the campaign is built with work counters in the kernel too. Normally only the modules are counted code. A campaign
   * needs this to find commands that cause more work in the kernel than they are charged for.
   */
  readonly countsKernel?: true;
  /** The number of seeds in a slice, which is the share of the campaign that one process runs. */
  readonly size: number;
  run(from: number, to: number): SliceResult | Promise<SliceResult>;
  report(counts: Readonly<Record<string, number>>): string;
  /**
   * Checks the statistics of the whole campaign, summed over all of its processes, and returns the problems that show only in the
   * total. An example is a trace event that no seed has reached.
   */
  check?(counts: Readonly<Record<string, number>>): readonly string[];
}

const list = (counts: Readonly<Record<string, number>>): string =>
  Object.entries(counts)
    .map(([name, count]) => `- ${name}: ${count}`)
    .join("\n");

export const simulator: Campaign = {
  about: "random clusters, faults and Byzantine members",
  to: 20_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, randomScenario),
  report: reportSeeds,
  check: (counts) =>
    missedEvents(eventsOf(counts), "random").map((event) => `no seed reached the trace event ${event}`),
};

const CANARY_SEEDS = 1_000;
const RANDOM_CANARIES = RARE_PATH_CANARIES.filter(({ appliesTo }) => appliesTo !== undefined);

export const canaries: Campaign = {
  about: `each broken rule of a rare path against the first ${CANARY_SEEDS} random seeds, until one detects it`,
  to: RANDOM_CANARIES.length,
  isList: true,
  size: 1,
  run(position) {
    const canary = RANDOM_CANARIES[position]!;
    for (let seed = 0; seed < CANARY_SEEDS; seed++) {
      const scenario = randomScenario(seed);
      // One large cluster takes as long as fifty small ones.
      if (!canary.appliesTo!(scenario) || scenario.stakes.length >= 10) continue;
      if (detect({ ...canary, scenario: () => scenario }, seed + 1, seed) !== undefined)
        return { counts: { [`${canary.name}, first seed`]: seed }, problems: [] };
    }
    return { counts: {}, problems: [`no seed detects ${canary.name}`] };
  },
  report: list,
};

export const machine: Campaign = {
  about: "the same with the real state machine and all its commands",
  to: 5_000,
  size: 50,
  run: (from, to) => runSeeds(from, to, randomMachineScenario),
  report: reportSeeds,
};

export const votes: Campaign = {
  about: "the same with votes: each one ends once, and its commands run once",
  to: 500,
  size: 25,
  run: (from, to) => runSeeds(from, to, (seed) => randomVoteScenario(seed, { rounds: 100 })),
  report: reportSeeds,
};

export const workers: Campaign = {
  about: "the same with programs that hand elements to workers: BLMOVE, consumer groups, sessions",
  to: 1_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, (seed) => randomWorkerScenario(seed, { rounds: 100 })),
  report: reportSeeds,
};

export const members: Campaign = {
  about: "the same while members join, leave and change",
  to: 2_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, (seed) => randomMemberScenario(seed, { rounds: 60 })),
  report: reportSeeds,
  check: (counts) =>
    missedEvents(eventsOf(counts), "members").map((event) => `no seed reached the trace event ${event}`),
};

export const transfers: Campaign = {
  about: "a replica catches up under load, with limited links and attackers",
  to: 2_000,
  size: 50,
  run: (from, to) => runSeeds(from, to, randomTransferScenario),
  report: reportSeeds,
  check: (counts) =>
    missedEvents(eventsOf(counts), "transfers").map((event) => `no seed reached the trace event ${event}`),
};

export const outages: Campaign = {
  about: "a quorum recovers from an outage while the other members stay faulty, with the default limits",
  to: 3_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, randomOutageScenario),
  report: reportSeeds,
};

export const writers: Campaign = {
  about: "the lone writer changes, and members lose their disks",
  to: 3_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, (seed) => randomWriterScenario(seed, { rounds: 40 })),
  report: reportSeeds,
};

export const forgeries: Campaign = {
  about: "Byzantine members forge authors and certificates, and send fuzzed frames",
  to: 3_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, randomForgeryScenario),
  report: reportSeeds,
};

export const upgrade: Campaign = {
  about: "the same while replicas change between two builds, and the feature level rises",
  to: 2_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, (seed) => randomUpgradeScenario(seed, { rounds: 60 })),
  report: reportSeeds,
};

export const fatal: Campaign = {
  about: "the same while commands and timers end some or all replicas",
  to: 3_000,
  size: 25,
  run: (from, to) => runSeeds(from, to, (seed) => randomFatalScenario(seed, { rounds: 40 })),
  report: reportSeeds,
};

export const incidents: Campaign = {
  about: "fatal work, two builds, changes of the members, lost disks and losses of power together",
  to: 3_000,
  size: 100,
  run: (from, to) => runSeeds(from, to, randomIncidentScenario),
  report: reportSeeds,
};

export const distances: Campaign = {
  about: "the owners of slots lie far from the members that get the writes",
  to: 1_000,
  size: 50,
  run: (from, to) => runSeeds(from, to, randomDistanceScenario),
  report: reportSeeds,
};

export const windows: Campaign = {
  about: "crash mode with a window of open rounds that changes, together with the faults of the other campaigns",
  to: 1_000,
  size: 50,
  run: (from, to) => runSeeds(from, to, randomWindowScenario),
  report: reportSeeds,
};

export const links: Campaign = {
  about: "the other kinds, in which single links fail for good",
  to: 1_000,
  size: 50,
  run: (from, to) => runSeeds(from, to, randomLinkScenario),
  report: reportSeeds,
};

export const slow: Campaign = {
  about: "the other kinds, in which members apply commits too slowly",
  to: 1_000,
  size: 50,
  run: (from, to) => runSeeds(from, to, randomSlowScenario),
  report: reportSeeds,
};

export const riders: Campaign = {
  about: "crash mode, with faults directly after a member has sent a rider",
  to: 3_000,
  size: 100,
  run: (from, to) => runSeeds(from, to, randomRiderScenario),
  report: reportSeeds,
};

export const log: Campaign = {
  about: "the engine's log against the oracle, on random DAGs in random order",
  to: 100_000,
  size: 2_000,
  run(from, to) {
    const counts = { DAGs: 0, commits: 0, "changes of slot owners": 0 };
    const problems = [] as string[];
    for (let seed = from; seed < to; seed++) {
      try {
        const { changes, commits } = compareWithOracle(seed);
        counts.DAGs += 1;
        counts.commits += commits;
        counts["changes of slot owners"] += changes;
      } catch (error) {
        problems.push(error instanceof Error ? error.message : String(error));
      }
    }
    return { counts, problems };
  },
  report: list,
};

export const differential: Campaign = {
  about: "the same commands and Lua programs in two processes that differ",
  to: 300,
  size: 10,
  async run(from, to) {
    const { compareSeeds } = await import("../../services/redis/test/module/differential/workload.ts");
    const seeds = Array.from({ length: to - from }, (_, at) => from + at);
    return compareSeeds(seeds, { commands: 2_000, programs: 100, attacks: 5 });
  },
  report: list,
};

export const histories: Campaign = {
  about: "commands of all modules on two machines with their own reads, flushes, caches and restarts",
  to: 1_000,
  size: 25,
  async run(from, to) {
    const { compareHistories } = await import("../../packages/node/test/kernel/histories.ts");
    const counts = {} as Record<string, number>;
    const problems = [] as string[];
    for (let seed = from; seed < to; seed++) {
      const found = compareHistories(seed);
      for (const [name, count] of Object.entries(found.counts)) counts[name] = (counts[name] ?? 0) + count;
      problems.push(...found.problems);
    }
    return { counts, problems };
  },
  report: list,
};

export const churn: Campaign = {
  about: "the same in simulated clusters with faults, under eviction, expiry, flushes, indexes and compactions",
  to: 500,
  size: 25,
  async run(from, to) {
    const { randomChurnScenario } = await import("../../packages/node/test/kernel/histories.ts");
    return runSeeds(from, to, (seed) => randomChurnScenario(seed, 60));
  },
  report: reportSeeds,
};

export const work: Campaign = {
  about: "a fuzzer looks for commands whose ops, in the kernel or in a module, exceed their steps",
  to: 300,
  size: 5,
  countsKernel: true,
  async run(from, to) {
    const { fuzzWork } = await import("../../packages/node/test/kernel/work-fuzzer.ts");
    const counts = {} as Record<string, number>;
    const problems = [] as string[];
    for (let seed = from; seed < to; seed++) {
      const found = fuzzWork(seed, 2_000);
      counts[`inputs of ${found.family}`] = (counts[`inputs of ${found.family}`] ?? 0) + found.inputs;
      problems.push(...found.problems.map((problem) => `seed ${seed}: ${problem}`));
    }
    return { counts, problems };
  },
  report: list,
};

export const power: Campaign = {
  about: "all replicas of a real cluster lose power at once under load",
  to: 100,
  size: 10,
  async run(from, to) {
    // Imported here, because a change to the server must not restart the other campaigns.
    const { POWER_KINDS, runPowerRounds } = await import("../../packages/node/test/power/power-rounds.ts");
    const { name, ...cluster } = POWER_KINDS[Math.floor(from / 10) % POWER_KINDS.length]!;
    const { counts, problems } = await runPowerRounds({
      ...cluster,
      seed: from,
      rounds: to - from,
      commandsMax: 600,
    });
    const named = problems.map((problem) => `${name}, rounds from ${from}: ${problem}`);
    return { counts: { ...counts, [`rounds of ${name}`]: to - from }, problems: named };
  },
  report: list,
};

/**
 * Returns the kind of a cluster, such as "crash equal": its fault model, and whether its stakes are equal or weighted. The kinds
 * are the columns of the coverage tables.
 */
function kindOf({ fault, stakes }: Pick<Scenario, "fault" | "stakes">): string {
  const model = fault.byzantine === 0 ? "crash" : fault.crash === 0 ? "Byzantine" : "hybrid";
  return `${model} ${stakes.every((stake) => stake === 1) ? "equal" : "weighted"}`;
}

function runSeeds(from: number, to: number, scenarioOf: (seed: number) => Scenario): SliceResult {
  const counts: Record<string, number> = {};
  const problems: string[] = [];
  const count = (name: string, by = 1): void => {
    counts[name] = (counts[name] ?? 0) + by;
  };
  for (let seed = from; seed < to; seed++) {
    const scenario = scenarioOf(seed);
    let outcome: Outcome;
    try {
      outcome = runScenario(scenario, { seed });
    } catch (error) {
      problems.push(`seed ${seed}: the simulation failed: ${error instanceof Error ? error.stack : String(error)}`);
      continue;
    }
    const { reasons, short, stats, undecided, verdict } = outcome;
    const kind = kindOf(scenario);
    if (verdict !== "held") problems.push(`seed ${seed}: ${verdict}: ${reasons.join("; ")}`);
    count("seeds");
    count("seeds in Byzantine mode", Number(stats.fault.byzantine > 0));
    count("rounds", stats.rounds);
    count("commits", stats.commits);
    count("operations", stats.operations);
    count("crashes", stats.crashes);
    count("lost disks", stats.lostDisks);
    count("snapshots taken", stats.snapshots);
    // Also counted when zero, so that the report shows it.
    count("seeds cut short of their rounds or operations", short.length > 0 ? 1 : 0);
    count("seeds with a history not checked within the budget", undecided.length > 0 ? 1 : 0);
    for (const [name, times] of Object.entries(stats.counts)) count(name, times);
    for (const [event, times] of Object.entries(stats.traceEvents)) {
      count(`@events|${event}|times`, times);
      count(`@events|${event}|seeds`);
    }
    count(`n=${scenario.stakes.length}`);
    for (const table of ["faults", "adversaries"] as const) {
      for (const name of Object.keys(stats[table])) count(`@${table}|${name}|${kind}`);
    }
  }
  return { counts, problems };
}

const KINDS = ["crash", "hybrid", "Byzantine"].flatMap((model) => [`${model} equal`, `${model} weighted`]);

function reportSeeds(counts: Readonly<Record<string, number>>): string {
  const plain = Object.fromEntries(Object.entries(counts).filter(([name]) => !name.startsWith("@")));
  const faults = coverage(counts, { table: "faults", expected: STRIKES, kinds: KINDS });
  const byzantine = KINDS.filter((kind) => !kind.startsWith("crash"));
  const adversaries = coverage(counts, { table: "adversaries", expected: BEHAVIOURS, kinds: byzantine });
  const times = eventsOf(counts);
  const seeds = eventsOf(counts, "seeds");
  const rows = RUN_EVENTS.map((event) => `| ${event} | ${times[event]} | ${seeds[event]} |`);
  const traceEvents = ["| trace event | times | seeds |", "|---|---:|---:|", ...rows];
  return [list(plain), "", ...faults, "", ...adversaries, "", ...traceEvents].join("\n");
}

function eventsOf(counts: Readonly<Record<string, number>>, unit = "times"): Readonly<Record<string, number>> {
  return Object.fromEntries(RUN_EVENTS.map((event) => [event, counts[`@events|${event}|${unit}`] ?? 0]));
}

interface Coverage {
  readonly table: "faults" | "adversaries";
  readonly expected: readonly string[];
  readonly kinds: readonly string[];
}

/** Returns the lines of a Markdown table that shows how many seeds contained each fault or adversary, by kind of cluster. */
function coverage(counts: Readonly<Record<string, number>>, { expected, kinds, table }: Coverage): readonly string[] {
  const prefix = `@${table}|`;
  const met = Object.keys(counts).flatMap((name) => (name.startsWith(prefix) ? [name.split("|")[1]!] : []));
  const rows = [...new Set([...expected, ...met])].sort();
  const cell = (row: string, kind: string): number => counts[`${prefix}${row}|${kind}`] ?? 0;
  const fewest = Math.min(...rows.flatMap((row) => kinds.map((kind) => cell(row, kind))));
  return [
    `| seeds with | ${kinds.join(" | ")} |`,
    `|---|${kinds.map(() => "---:").join("|")}|`,
    ...rows.map((row) => `| ${row} | ${kinds.map((kind) => cell(row, kind)).join(" | ")} |`),
    "",
    `- ${table}, fewest in a cell: ${fewest}`,
  ];
}
