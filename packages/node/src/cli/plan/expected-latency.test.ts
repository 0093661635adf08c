// Compares the estimates with clusters of real engines in virtual time.

import { createCommittee, encodeCommand, encodeUtf8, oneWayDelayMs, type RegionName } from "@quorate/core";
import { World } from "@quorate/sim/world";
import { atScale } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { expectedLatency } from "./expected-latency.ts";

function committee(count: number, crash: number, byzantine = 0) {
  const members = Array.from({ length: count }, (_, at) => ({ name: `m${at}`, stake: 1, publicKey: new Uint8Array() }));
  return createCommittee({ members, fault: { crash, byzantine } });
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
}: Simulated): readonly (readonly number[])[] {
  const matrix = regions.map((from) => regions.map((to) => oneWayDelayMs(from, to)));
  const world = new World({
    seed: 1,
    committee: committee(regions.length, crash, byzantine),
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

describe("expected latency across regions", () => {
  const clusters: [readonly RegionName[], number, number][] = [
    [["dublin", "london", "sydney"], 1, 0],
    [["dublin", "london", "frankfurt", "virginia", "tokyo"], 2, 0],
    [["dublin", "london", "frankfurt", "sydney"], 0, 1],
  ];
  it.runIf(atScale("all")).each(clusters)("of %j is what simulated clusters show", (regions, crash, byzantine) => {
    const matrix = regions.map((from) => regions.map((to) => oneWayDelayMs(from, to)));
    const expected = expectedLatency(committee(regions.length, crash, byzantine), (from, to) => matrix[from]![to]!);
    const idle = simulate({ regions, crash, byzantine, count: 60 * regions.length, pauseMs: 2_000, inSequence: 60 });
    const loaded = simulate({ regions, crash, byzantine, count: 8_000, pauseMs: 1.3, inSequence: 1 });
    for (const [member, latency] of expected.entries()) {
      // A command takes longer if a far member comes first in its round and still owns slots.
      expect(Math.min(...idle[member]!) / latency.idle, regions[member]).toBeCloseTo(1, 1);
      // At first, far members own slots.
      const later = loaded[member]!.slice(800).toSorted((left, right) => left - right);
      expect(Math.abs(later[later.length >> 1]! / latency.loaded - 1), regions[member]).toBeLessThan(0.3);
    }
  });
});
