// Random scenarios. `npm run test:long` runs thousands of them.
import { atScale, scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { STRIKES } from "../src/scenario/random-faults.ts";
import { randomMachineScenario, randomScenario, randomWorkerScenario, runScenario } from "./in-one-piece.ts";

const RANDOM_SEEDS = scaled({ small: 2, all: 24, long: 300 });
const MACHINE_SEEDS = scaled({ small: 1, all: 24, long: 40 });
const WORKER_SEEDS = scaled({ small: 1, all: 2, long: 20 });
/** The number of rounds in each simulated scenario. It is lower at the small test scale, to keep that run short. */
const ROUNDS = scaled({ small: 20, all: 100 });
/**
 * The size of the largest cluster in Byzantine mode that these tests simulate. The size is limited because a run with twenty such
 * members takes as long as fifty other runs.
 */
const BYZANTINE_MEMBERS_MAX = scaled({ small: 10, all: 10, long: 20 });

function seeds(count: number, scenarioOf: typeof randomScenario): number[] {
  return Array.from({ length: count }, (_, seed) => seed).filter((seed) => {
    const { fault, stakes } = scenarioOf(seed, { rounds: ROUNDS });
    return stakes.length <= BYZANTINE_MEMBERS_MAX || fault.byzantine === 0;
  });
}

/**
 * Returns, for each cluster size, the first seed whose random scenario has that size. Running only the first few seeds would miss
 * the large clusters, which are rare.
 */
function firstSeedOfEachSize(): number[] {
  const sizeOf = (seed: number): number => randomScenario(seed, { rounds: ROUNDS }).stakes.length;
  const searched = seeds(scaled({ small: 0, all: 300 }), randomScenario).toReversed();
  return [...new Map(searched.map((seed) => [sizeOf(seed), seed])).values()];
}

describe("random scenarios", () => {
  const faults = new Set<string>();
  const sizes = new Set<number>();

  it.each([...new Set([...seeds(RANDOM_SEEDS, randomScenario), ...firstSeedOfEachSize()])])("seed %i holds", (seed) => {
    const scenario = randomScenario(seed, { rounds: ROUNDS });
    const { reasons, short, stats, undecided, verdict } = runScenario(scenario, { seed });
    expect({ verdict, reasons, undecided, short }).toEqual({ verdict: "held", reasons: [], undecided: [], short: [] });
    for (const [verb, times] of Object.entries(stats.faults)) if (times > 0) faults.add(verb);
    sizes.add(scenario.stakes.length);
  });

  it.runIf(atScale("all"))("cover every fault and every size", () => {
    expect([...faults]).toEqual(expect.arrayContaining([...STRIKES]));
    expect([...sizes].sort((left, right) => left - right)).toEqual([3, 4, 5, 6, 7, 10, 20]);
  });
});

describe("random scenarios with all operations of the machine", () => {
  const counts = new Map<string, number>();

  it.each(seeds(MACHINE_SEEDS, randomMachineScenario))("seed %i holds", (seed) => {
    const scenario = randomMachineScenario(seed, { rounds: ROUNDS });
    const { reasons, stats, undecided, verdict } = runScenario(scenario, { seed });
    expect({ verdict, reasons, undecided }).toEqual({ verdict: "held", reasons: [], undecided: [] });
    for (const [name, times] of Object.entries(stats.counts)) counts.set(name, (counts.get(name) ?? 0) + times);
  });

  it.runIf(atScale("all"))("cover every result of the exercises", () => {
    expect(COVERED.filter((name) => (counts.get(name) ?? 0) === 0)).toEqual([]);
  });
});

describe("random scenarios with programs that hand elements to workers", () => {
  it.each(seeds(WORKER_SEEDS, randomWorkerScenario))("no element is lost or doubled with seed %i", (seed) => {
    const scenario = randomWorkerScenario(seed, { rounds: ROUNDS });
    const { reasons, stats, undecided, verdict } = runScenario(scenario, { seed });
    expect({ verdict, reasons, undecided }).toEqual({ verdict: "held", reasons: [], undecided: [] });
    for (const name of ["jobs", "events", "tasks"]) expect(stats.counts[`${name}: processed`]).toBeGreaterThan(0);
  });
});

const COVERED = [
  "lock: grants",
  "lock: handed over",
  "lock: fenced off",
  "lock: fenced writes",
  "office: handed over",
  "permits: fenced off",
  "permits: found taken",
  "timers set",
  "values lent",
  "found gone",
  "transfers",
  "transfers taken back",
  "watched transactions that failed",
  "numbers counted",
  "repetitions recognised",
  "nosession",
  "late",
  "changes read",
  "compacted",
  "queue operations",
  "sales",
  "takes allowed",
  "scrubs",
];
