// Busy members sign the proposals of a round together. Simulated iterations take no time, so each one reports a fixed duration.
import { encodeCommand, encodeUtf8 } from "@quorate/core";
import { randomScenario, runScenario, World } from "@quorate/sim";
import { SEED, scaled } from "@quorate/test-kit";
import { afterEach, expect, it, vi } from "vitest";
import { Pacemaker } from "../src/propose/pacemaker.ts";
import { committeeOf } from "./committee.ts";

const MEMBERS = 10;
const WRITES = 8;
const words = ["SET", "k", "v"].map(encodeUtf8);
const COMMAND = encodeCommand({
  words,
  notAfter: Number.MAX_SAFE_INTEGER,
  session: undefined,
  user: "",
  clientSignature: undefined,
});

afterEach(() => void vi.restoreAllMocks());

function workInEachIteration(ms: number): void {
  vi.spyOn(Pacemaker.prototype, "measuredIteration").mockImplementation(function (this: Pacemaker) {
    this.workedMs += ms;
  });
}

/**
 * Sends writes one at a time to an otherwise idle simulated cluster in Byzantine mode. Returns the mean number of signatures that
 * one member verifies for one write, and the mean latency of a write.
 */
function loneWrites(iterationMs: number, slowFactor: number) {
  workInEachIteration(iterationMs);
  const world = new World({
    seed: 1,
    committee: committeeOf(MEMBERS, 0, 3),
    delays: { kind: "even", from: 5, to: 20 },
  });
  const { events, replicas } = world;
  world.network.slow(MEMBERS - 1, slowFactor);
  events.runUntil(1500);
  const write = () => {
    for (let count = 0; count < WRITES; count++) {
      let isAnswered = false;
      replicas[0]!.submit(COMMAND, ({ kind }) => (isAnswered = kind === "reply"));
      events.runUntil(events.now + 5000, () => isAnswered);
      expect(isAnswered).toBe(true);
    }
    return { checks: replicas.reduce((sum, { runtime }) => sum + runtime!.counters.checks, 0), now: events.now };
  };
  const before = write();
  const after = write();
  return { checks: (after.checks - before.checks) / MEMBERS / WRITES, latencyMs: (after.now - before.now) / WRITES };
}

it("a busy member of ten checks at most 16 signatures for a lone write, although the proposals arrive far apart", () => {
  expect(loneWrites(0, 1).checks).toBeGreaterThan(22);
  expect(loneWrites(1, 1).checks).toBeLessThanOrEqual(16);
});

it.each([3, 20])(
  "that wait adds less than a tenth to the latency when a member's messages take %i times as long",
  (factor) => {
    expect(loneWrites(1, factor).latencyMs).toBeLessThan(1.1 * loneWrites(0, factor).latencyMs);
  },
);

// With a wait that work could extend without end, these seeds made no progress.
it.each([
  [23, 5],
  [64, 1],
  [134, 5],
  [243, 0.3],
  [279, 0.3],
])(
  "busy members make progress after the faults of seed %i, with %d ms of work in an iteration",
  (seed, iterationMs) => {
    workInEachIteration(iterationMs);
    expect(runScenario(randomScenario(seed, { rounds: 40 }), { seed }).reasons).toEqual([]);
  },
);

// No other random scenario reaches the wait.
it.each(Array.from({ length: scaled({ small: 3, all: 3, long: 300 }) }, (_, at) => 1000 * SEED + at))(
  "the random scenario of seed %i holds with busy members",
  (seed) => {
    workInEachIteration([0.5, 3, 20][seed % 3]!);
    expect(runScenario(randomScenario(seed, { rounds: 40 }), { seed }).reasons).toEqual([]);
  },
);
