// How many messages and syncs a command takes. A message and a sync take one delay each.
import { BLOCK_KIND, Block, SIGNATURE } from "@quorate/engine";
import { BEHAVIOURS, type Behaviour, createRng } from "@quorate/sim";
import { atScale, scaled } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { idleLatencies, type LatencyOptions, loadedLatencies, mean } from "./latency.ts";

const three = { members: 3, fault: { crash: 1, byzantine: 0 }, sync: 1 };
const loadedCommands = scaled({ small: 500, all: 500, long: 2_000 });
const four = { members: 4, fault: { crash: 0, byzantine: 1 }, sync: 1, loadedCommands };

describe("a command is acknowledged after two messages and at most two syncs", () => {
  it("on an idle cluster, with a rider", () => expect(mean(idleLatencies(three))).toBeLessThan(3.1));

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

/** The messages that the Byzantine member 3 withholds from the other members. */
interface Withholding {
  /**
   * For each round, the member from which the Byzantine member 3 withholds its block. The list is used cyclically. A number above
   * 2 means that all members get the block in that round.
   */
  readonly victims: readonly number[];
  /** The members that get no signatures for their proposals from the Byzantine member 3. */
  readonly unsigned: readonly number[];
  readonly passesOn?: LatencyOptions["passesOn"];
}

const HONEST = [0, 1, 2];

function randomWithholding(seed: number): Withholding {
  const rng = createRng(seed);
  const choices = rng.pick([1, 3, 3, 6, 20]);
  const pairs = HONEST.flatMap((to) => HONEST.filter((author) => author !== to).map((author) => ({ author, to })));
  return {
    victims: Array.from({ length: rng.pick([1, 2, 5, 40]) }, (_, at) => (at === 0 ? 0 : rng.integer(choices))),
    unsigned: HONEST.filter(() => rng.chance(0.7)),
    passesOn: pairs.filter(() => rng.chance(0.25)),
  };
}

const WITHHOLDINGS: readonly (readonly [string, Withholding])[] = [
  ["its blocks from one member", { victims: [0], unsigned: [] }],
  ["its blocks from each member in turn", { victims: HONEST, unsigned: [] }],
  ["its blocks from one member, and its signatures from the others", { victims: [0], unsigned: [1, 2] }],
  ["its blocks and signatures from one member, and its signatures from another", { victims: [0], unsigned: [0, 1] }],
  ["its blocks from each member in turn, and its signatures from two", { victims: HONEST, unsigned: [1, 2] }],
  [
    "three of fifteen blocks, and its signatures from two members",
    { victims: [...Array(15).keys()], unsigned: [0, 2] },
  ],
  [
    "its blocks from one member, to which it passes on those of an honest author",
    { victims: [0], unsigned: HONEST, passesOn: [{ author: 1, to: 0 }] },
  ],
  ...Array.from({ length: scaled({ small: 0, all: 0, long: 100 }) }, (_, seed) => {
    const plan = randomWithholding(seed);
    return [JSON.stringify(plan), plan] as const;
  }),
];

describe.runIf(atScale("all")).each([0.05, 1])(
  "with one member of four that withholds, and syncs of %f delays",
  (sync) => {
    const means = (options: Partial<LatencyOptions>): readonly number[] =>
      [idleLatencies, loadedLatencies].map((latenciesOf) => mean(latenciesOf({ ...four, sync, ...options })));
    let silent: readonly number[];
    beforeAll(() => {
      silent = means({ adversaries: { members: [3], behaviours: ["silent"] } });
    });

    it.each(WITHHOLDINGS)("the mean latency is at most twice that with a silent member: %s", (_, plan) => {
      const { passesOn = [], unsigned, victims } = plan;
      const withholds = (frame: Uint8Array, to: number): boolean => {
        if (frame[0] !== BLOCK_KIND) return frame[0] === SIGNATURE && unsigned.includes(to);
        const { author, round } = new Block(frame, 4);
        return (
          to === victims[round % victims.length] && !passesOn.some((pair) => pair.author === author && pair.to === to)
        );
      };
      const adversaries = { members: [3], behaviours: [] };
      for (const [at, latency] of means({ adversaries, passesOn, withholds }).entries())
        expect(latency).toBeLessThanOrEqual(2 * silent[at]!);
    });
  },
);
