// Compares the estimates with clusters of real engines in virtual time.

import {
  createCommittee,
  delaysBetween,
  encodeCommand,
  encodeUtf8,
  expectedLatency,
  type RegionName,
} from "@quorate/core";
import { World } from "@quorate/sim/world";
import { atScale } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { makePlan } from "./plan.ts";

function committee(count: number, crash: number, byzantine = 0, window = 1) {
  const members = Array.from({ length: count }, (_, at) => ({ name: `m${at}`, stake: 1, publicKey: new Uint8Array() }));
  return createCommittee({ members, fault: { crash, byzantine }, window });
}

describe("expected latency with equal distances", () => {
  it.each([
    // n, c, f, idle, loaded, read
    [1, 0, 0, 0, 0, 0],
    [2, 0, 0, 2, 2.5, 0],
    [3, 1, 0, 2, 2.5, 2],
    [7, 3, 0, 2, 2.5, 2],
    [4, 0, 1, 4, 5, 2],
    [7, 1, 1, 4, 5, 2],
  ])("of n = %i, c = %i, f = %i is %d delays idle, %d loaded and %d for a read", (n, c, f, idle, loaded, read) => {
    for (const member of expectedLatency(committee(n, c, f), () => 1)) expect(member).toEqual({ idle, loaded, read });
  });
});

interface Simulated {
  readonly regions: readonly RegionName[];
  readonly crash: number;
  readonly byzantine: number;
  readonly window: number;
  readonly pauseMs: number;
  readonly count: number;
  /** The number of consecutive commands that go to one member, before the next member takes over. */
  readonly inSequence: number;
}

/** Simulates a cluster in these regions, and returns the latencies of the commands, grouped by the member that received them. */
function simulate({
  byzantine,
  count,
  crash,
  inSequence,
  pauseMs,
  regions,
  window,
}: Simulated): readonly (readonly number[])[] {
  const matrix = regions.map((_, from) => regions.map((_, to) => delaysBetween(regions)(from, to)));
  const world = new World({
    seed: 1,
    committee: committee(regions.length, crash, byzantine, window),
    delays: { kind: "places", places: [...regions.keys()], matrix, jitter: 0 },
    disk: { syncMs: 0, syncTailMs: 0, flushEveryMs: 50 },
  });
  const command = encodeCommand({
    words: [encodeUtf8("INCR"), encodeUtf8("n")],
    notAfter: Number.MAX_SAFE_INTEGER,
    session: undefined,
    user: "",
    clientSignature: undefined,
  });
  const latencies = regions.map((): number[] => []);
  world.events.runUntil(5_000);
  for (let nth = 0; nth < count; nth++) {
    const member = Math.floor(nth / inSequence) % regions.length;
    const sentAt = world.now;
    world.replicas[member]!.submit(command, () => void latencies[member]!.push(world.now - sentAt));
    world.events.runUntil(world.now + pauseMs);
  }
  return latencies;
}

const mean = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0) / values.length;

describe("the latency in a plan for regions", () => {
  const clusters: [readonly RegionName[], crash: number, byzantine: number, hasWindow: boolean][] = [
    [["dublin", "london", "sydney"], 1, 0, false],
    [["dublin", "london", "frankfurt", "virginia", "tokyo"], 2, 0, false],
    [["dublin", "london", "frankfurt", "sydney"], 0, 1, false],
    [["virginia", "washington", "dublin"], 1, 0, true],
    [["frankfurt", "sydney", "virginia"], 1, 0, true],
    [["virginia", "washington", "dublin", "tokyo", "saopaulo"], 2, 0, true],
    [["dublin", "pune", "virginia", "saopaulo", "london"], 2, 0, true],
  ];
  it.runIf(atScale("all")).each(clusters)(
    "%j is within a tenth of the simulated mean",
    (regions, crash, byzantine, hasWindow) => {
      const plan = makePlan({ stakes: regions.map(() => 1), crash, byzantine, regions, reliabilities: undefined });
      expect(plan.window > 1).toBe(hasWindow);
      for (const window of new Set([1, plan.window])) {
        const cluster = { regions, crash, byzantine, window };
        const idle = simulate({ ...cluster, count: 30 * regions.length, pauseMs: 700, inSequence: 30 });
        const loaded = simulate({ ...cluster, count: 3_000, pauseMs: 3.1, inSequence: 1 });
        const planned = plan.members.map(
          ({ latency }) => (window === plan.window ? latency.ms : latency.msWithoutWindow)!,
        );
        // At first, far members own slots.
        const simulated = loaded.map((latencies) => mean(latencies.slice(latencies.length >> 1)));
        const errorOf = (estimate: number, real: number): number => Math.abs(estimate / real - 1);
        expect(errorOf(mean(planned.map((each) => each.loaded)), mean(simulated)), `window ${window}`).toBeLessThan(
          0.1,
        );
        for (const [member, each] of planned.entries()) {
          const place = `${regions[member]}, window ${window}`;
          // A command takes longer if a far member comes first in its round and still owns slots.
          expect(errorOf(each.idle, Math.min(...idle[member]!)), place).toBeLessThan(0.1);
          // Near members make more rounds than they get commands, which the model does not know.
          expect(errorOf(each.loaded, simulated[member]!), place).toBeLessThan(0.15);
        }
      }
    },
  );
});
