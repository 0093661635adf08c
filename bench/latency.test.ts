// How many messages and syncs a command takes. A message and a sync take one delay each.
import { BLOCK_KIND, Block, SIGNATURE } from "@quorate/engine";
import { BEHAVIOURS, type Behaviour } from "@quorate/sim";
import { atScale } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { idleLatencies, type LatencyOptions, loadedLatencies, mean } from "./latency.ts";

const three = { members: 3, fault: { crash: 1, byzantine: 0 }, sync: 1 };
const four = { members: 4, fault: { crash: 0, byzantine: 1 }, sync: 1 };

describe("a command is acknowledged after two messages and two syncs", () => {
  it("on an idle cluster", () => expect(mean(idleLatencies(three))).toBeLessThan(4.1));

  it("under load, after half a round until the next block", () => {
    expect(mean(loadedLatencies(three))).toBeLessThan(5.1);
  });

  it("after a member has crashed", () => {
    expect(mean(idleLatencies({ ...three, last: "down" }))).toBeLessThan(4.5);
  });
});

it.each([idleLatencies, loadedLatencies])(
  "a member with a slow disk hardly delays the commands of others: %o",
  (latencies) => {
    expect(mean(latencies({ ...three, last: "slow disk" }))).toBeLessThan(
      1.25 * mean(latencies({ ...three, last: "up" })),
    );
  },
);

describe("with one Byzantine member of four", () => {
  it("a command is acknowledged after four messages and four syncs", () => {
    expect(mean(idleLatencies(four))).toBeLessThan(8.5);
  });
});

describe.runIf(atScale("all"))("with one member of four that attacks", () => {
  const medians = (behaviour: Behaviour): readonly number[] =>
    [idleLatencies, loadedLatencies].map((latenciesOf) => {
      const latencies = latenciesOf({ ...four, adversaries: { members: [3], behaviours: [behaviour] } });
      return latencies.toSorted((a, b) => a - b)[latencies.length >> 1]!;
    });
  let silent: readonly number[];
  beforeAll(() => {
    silent = medians("silent");
  });

  it.each(BEHAVIOURS)("a member that does this at most doubles the latency of a silent member: %s", (behaviour) => {
    for (const [at, median] of medians(behaviour).entries()) expect(median).toBeLessThanOrEqual(2 * silent[at]!);
  });
});

describe.runIf(atScale("all")).each([0.05, 1])(
  "with one member of four that withholds, and syncs of %f delays",
  (sync) => {
    const means = (options: Partial<LatencyOptions>): readonly number[] =>
      [idleLatencies, loadedLatencies].map((latenciesOf) => mean(latenciesOf({ ...four, sync, ...options })));
    /** The member that gets no block of a round, and the members that get no signatures. */
    const PLANS: readonly (readonly [string, (round: number) => number, readonly number[]])[] = [
      ["its blocks from one member", () => 0, []],
      ["its blocks from each member in turn", (round) => round % 3, []],
      ["its blocks from one member, and its signatures from the others", () => 0, [1, 2]],
      ["its blocks and signatures from one member, and its signatures from another", () => 0, [0, 1]],
      ["its blocks from each member in turn, and its signatures from two", (round) => round % 3, [1, 2]],
      ["every fifth block, and its signatures from two members", (round) => round % 15, [0, 2]],
    ];
    let silent: readonly number[];
    beforeAll(() => {
      silent = means({ adversaries: { members: [3], behaviours: ["silent"] } });
    });

    it.each(PLANS)("the mean latency is at most twice that with a silent member: %s", (_, victimOf, unsigned) => {
      const withholds = (frame: Uint8Array, to: number): boolean =>
        frame[0] === BLOCK_KIND
          ? to === victimOf(new Block(frame, 4).round)
          : frame[0] === SIGNATURE && unsigned.includes(to);
      for (const [at, latency] of means({ adversaries: { members: [3], behaviours: [] }, withholds }).entries())
        expect(latency).toBeLessThanOrEqual(2 * silent[at]!);
    });
  },
);
