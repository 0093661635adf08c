// Compares availability, tolerance and minimal quorums with an enumeration of all sets of members.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { availability, countMinimalQuorums, minimalQuorums, tolerance } from "./availability.ts";
import { ConfigurationError, defaultCrash, thresholds as thresholdsOf } from "./quorum.ts";

const ones = (count: number) => Array.from({ length: count }, () => 1);

/** Returns all subsets of `count` members, each as a list of member indexes. */
function allSets(count: number): number[][] {
  return Array.from({ length: 2 ** count }, (_, set) =>
    Array.from({ length: count }, (_, index) => index).filter((index) => (set >> index) % 2 === 1),
  );
}
const stakeOf = (stakes: readonly number[], set: readonly number[]) => set.reduce((sum, i) => sum + stakes[i]!, 0);
const stakesArb = fc.array(fc.integer({ min: 1, max: 5 }), { minLength: 1, maxLength: 8 });
const weighedArb = stakesArb.chain((stakes) =>
  fc.record({ stakes: fc.constant(stakes), needed: fc.integer({ min: 1, max: stakeOf(stakes, [...stakes.keys()]) }) }),
);

describe("availability", () => {
  it("is the total probability of all sets of members that reach the stake", async () => {
    const arb = weighedArb.chain(({ stakes, needed }) =>
      fc.record({
        stakes: fc.constant(stakes),
        needed: fc.constant(needed),
        reliabilities: fc.array(fc.double({ min: 0, max: 1, noNaN: true }), {
          minLength: stakes.length,
          maxLength: stakes.length,
        }),
      }),
    );
    await fc.assert(
      fc.property(arb, ({ stakes, needed, reliabilities }) => {
        let expected = 0;
        for (const set of allSets(stakes.length)) {
          if (stakeOf(stakes, set) < needed) continue;
          expected += reliabilities.reduce((product, up, i) => product * (set.includes(i) ? up : 1 - up), 1);
        }
        expect(availability(stakes, { reliabilities, needed })).toBeCloseTo(expected, 12);
      }),
    );
  });

  it("is 3·0.99²·0.01 + 0.99³ for a majority of three members at 99 %", () => {
    const result = availability(ones(3), { reliabilities: [0.99, 0.99, 0.99], needed: 2 });
    expect(result).toBeCloseTo(0.999702, 12);
  });

  it("is computed for 100 members and for stakes of a billion", () => {
    const reliabilities = ones(100).map(() => 0.9);
    expect(availability(ones(100), { reliabilities, needed: 51 })).toBeGreaterThan(1 - 1e-12);
    const large = [1_000_000_000, 500_000_000, 250_000_000];
    expect(availability(large, { reliabilities: [0.5, 1, 1], needed: 1_750_000_000 })).toBe(0.5);
  });

  it("is undefined if the stakes have too many different sums", () => {
    const powers = Array.from({ length: 30 }, (_, index) => 2 ** index);
    const reliabilities = powers.map(() => 0.9);
    expect(availability(powers, { reliabilities, needed: 2 ** 29 - 1 })).toBeUndefined();
    expect(countMinimalQuorums(powers, 2 ** 29 - 1)).toBeUndefined();
  });

  it.each([[[0.9]], [[0.9, 1.1]], [[0.9, -0.1]], [[0.9, Number.NaN]]])(
    "rejects the reliabilities %o for two members",
    (given) => {
      expect(() => availability([1, 1], { reliabilities: given, needed: 1 })).toThrow(ConfigurationError);
    },
  );
});

describe("minimal quorums", () => {
  it("are the sets that reach the stake and need every member for it", async () => {
    await fc.assert(
      fc.property(weighedArb, ({ stakes, needed }) => {
        const expected = allSets(stakes.length).filter(
          (set) =>
            stakeOf(stakes, set) >= needed && set.every((member) => stakeOf(stakes, set) - stakes[member]! < needed),
        );
        const found = minimalQuorums(stakes, { needed, listMax: 256 })!;
        const text = (sets: readonly (readonly number[])[]) => sets.map((set) => set.join(" ")).toSorted();
        expect(text(found)).toEqual(text(expected));
        expect(countMinimalQuorums(stakes, needed)).toBe(expected.length);
      }),
    );
  });

  it("are listed from heavy to light members", () => {
    expect(minimalQuorums([1, 3, 1, 1], { needed: 4, listMax: 9 })).toEqual([
      [0, 1],
      [1, 2],
      [1, 3],
    ]);
  });

  it("are only counted if there are more than the limit of the list", () => {
    expect(minimalQuorums(ones(5), { needed: 3, listMax: 10 })).toHaveLength(10);
    expect(minimalQuorums(ones(5), { needed: 3, listMax: 9 })).toBeUndefined();
    expect(countMinimalQuorums(ones(20), 11)).toBe(167_960);
    expect(minimalQuorums(ones(100), { needed: 51, listMax: 100 })).toBeUndefined();
  });
});

describe("tolerance", () => {
  it("equals the result of an enumeration", async () => {
    const arb = stakesArb.chain((stakes) => {
      const total = stakeOf(stakes, [...stakes.keys()]);
      return fc
        .record({ byzantine: fc.nat(Math.floor((total - 1) / 3)), crash: fc.nat(20) })
        .map(({ byzantine, crash }) => ({
          stakes,
          thresholds: thresholdsOf(stakes, { byzantine, crash: crash % (defaultCrash(total, byzantine) + 1) }),
        }));
    });
    await fc.assert(
      fc.property(arb, ({ stakes, thresholds }) => {
        const sets = allSets(stakes.length);
        const within = (amount: number) => {
          const fits = sets.filter((set) => stakeOf(stakes, set) <= amount);
          const counts = stakes.map((_, index) => index + 1).filter((size) => fits.some((set) => set.length === size));
          const all = counts.filter((size) => sets.every((set) => set.length !== size || fits.includes(set)));
          return { any: Math.max(0, ...all), best: Math.max(0, ...counts) };
        };
        const quorums = sets.filter((set) => stakeOf(stakes, set) >= thresholds.quorum);
        const minimal = minimalQuorums(stakes, { needed: thresholds.quorum, listMax: 256 })!;
        expect(tolerance(stakes, thresholds)).toEqual({
          stopped: within(thresholds.total - thresholds.quorum),
          byzantine: within(thresholds.byzantine),
          stoppedWithByzantine: within(thresholds.crash),
          critical: [...stakes.keys()].filter((member) => quorums.every((quorum) => quorum.includes(member))),
          powerless: [...stakes.keys()].filter((member) => !minimal.some((quorum) => quorum.includes(member))),
        });
      }),
    );
  });

  it("lists members that every quorum needs, and members that no minimal quorum needs", () => {
    const heavy = tolerance([5, 1, 1], thresholdsOf([5, 1, 1], { crash: 3, byzantine: 0 }));
    expect(heavy.critical).toEqual([0]);
    expect(heavy.powerless).toEqual([1, 2]);
    expect(heavy.stopped).toEqual({ any: 0, best: 2 });
  });

  it("equals the fault bounds if all stakes are 1", () => {
    const { stopped, byzantine, stoppedWithByzantine, critical, powerless } = tolerance(
      ones(7),
      thresholdsOf(ones(7), { crash: 1, byzantine: 1 }),
    );
    expect([stopped.any, byzantine.any, stoppedWithByzantine.any]).toEqual([2, 1, 1]);
    expect([critical, powerless]).toEqual([[], []]);
  });
});
