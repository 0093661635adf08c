// The simulator compares the digests of the replicas, which cover the records of the blocks. This test also compares their hashes.
import type { Machine } from "@quorate/machine";
import { machineWorkload, randomMemberScenario, randomScenario, runScenario } from "@quorate/sim";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { moduleFor } from "./driver.ts";
import { payments, wallets } from "./exercise.ts";

const SEEDS = scaled({ small: 3, all: 3, long: 500 });
const ROUNDS = 30;
/** The rate limits to simulate, in steps per second. The second one is low enough that members reach it. */
const STEPS_PER_SECOND = [2_000_000, 20_000];

/**
 * Returns the scenario of a seed. The members change in every third seed. Clusters have at most seven replicas, because one large
 * cluster would take as long as fifty small ones.
 */
const scenarioOf = (seed: number) =>
  (seed % 3 === 0 ? randomMemberScenario : randomScenario)(seed, {
    rounds: ROUNDS,
    replicas: seed % 5 === 0 ? 7 : 4,
    ...(seed % 4 === 1 && { byzantine: 1 }),
  });

const query = (machine: Machine, ...words: string[]) =>
  machine.query(
    words.map((word) => Buffer.from(word)),
    0,
  );

const SLICE = Math.min(SEEDS, 25);
const FIRST_SEEDS = Array.from({ length: SEEDS / SLICE }, (_, at) => 1 + at * SLICE);

it.each(FIRST_SEEDS)(
  `replicas with faults have equal blocks, and balances add up, in ${SLICE} seeds from %i`,
  { timeout: 3_600_000 },
  (first) => {
    let blocks = 0;
    let postponed = 0;
    for (let seed = first; seed < first + SLICE; seed++) {
      const machines: Machine[] = [];
      const prepare = (machine: Machine): void => void machines.push(machine);
      const uses = machineWorkload({
        modules: [moduleFor(wallets())],
        exercises: [{ of: payments, weight: 1 }],
        config: { stepsPerSecond: STEPS_PER_SECOND[seed % 2]! },
        prepare,
      });
      const { reasons, stats, verdict } = runScenario({ ...scenarioOf(seed), uses }, { seed });
      expect(verdict, `seed ${seed}: ${reasons.join("; ")}`).toBe("held");
      // Each hash covers all earlier blocks. The machines include those that a crash has ended.
      const honest = machines.filter((machine) => !isFalsified(machine));
      const heads = honest.map((machine) => headerOf(machine, "latest"));
      const highest = Math.max(...heads.map(({ number }) => Number(number)));
      const longest = honest[heads.findIndex(({ number }) => Number(number) === highest)]!;
      for (const { number, hash } of heads) expect(headerOf(longest, number).hash, `seed ${seed}`).toBe(hash);
      blocks += highest;
      postponed += stats.counts["postponed"] ?? 0;
    }
    expect(blocks).toBeGreaterThan(5 * SLICE);
    expect(postponed).toBeGreaterThan(0);
  },
);

/**
 * Whether this state machine belongs to a Byzantine member that falsifies its state. In the simulator, such a member writes the
 * key `false` in each commit. That extra write takes steps, so the member's ledger blocks can differ from those of the honest
 * members, and must not be compared with them.
 */
function isFalsified(machine: Machine): boolean {
  const answer = query(machine, "GET", "false");
  return "reply" in answer && answer.reply.kind === "bulk";
}

function headerOf(machine: Machine, block: string): { readonly number: string; readonly hash: string } {
  const answer = query(machine, "ETH.QUERY", "eth_getHeaderByNumber", `["${block}"]`);
  return JSON.parse("reply" in answer && answer.reply.kind === "bulk" ? answer.reply.value : "");
}
