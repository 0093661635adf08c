import { fromBigInt, type Hex, toHex } from "@quorate/evm";
import { SEED, scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  chancesOf,
  draw,
  heaviest,
  isPresent,
  STAKE_TOTAL,
  stakesOf,
  type Weighted,
} from "../../../src/module/stake/selection.ts";

const DRAWS = scaled({ small: 1000, all: 10_000, long: 100_000 });
/**
 * The allowed difference between how often a candidate wins a seat in the random draws and its expected frequency. It is one
 * percentage point, or four standard deviations if there are so few draws that this is more.
 */
const ERROR_MAX = Math.max(0.01, 2 / Math.sqrt(DRAWS));
const SEATS = 7;

const seedOf = (number: number): Hex => toHex(fromBigInt((BigInt(SEED) << 64n) + BigInt(number)));
const weighted = (weights: readonly (bigint | number)[]): Weighted[] =>
  weights.map((weight, at) => ({ account: toHex(fromBigInt(BigInt(at + 1), 20)), weight: BigInt(weight) }));
const sumOf = (list: readonly Weighted[]): bigint => list.reduce((sum, { weight }) => sum + weight, 0n);

/** Twenty candidates with weights from 19 to 190. The heaviest has 1/11 of the total weight. */
const CANDIDATES = weighted(Array.from({ length: 20 }, (_, at) => 19 + 9 * at));

/**
 * Draws a committee `draws` times with different seeds, and measures how often each candidate wins a seat. Returns the largest
 * difference between such a frequency and the expected one, which is `SEATS` times the candidate's share of the weight.
 */
function errorOf(drawWith: (seed: Hex) => readonly Weighted[], draws: number): number {
  const counts = new Map<string, number>();
  for (let at = 0; at < draws; at++)
    for (const { account } of drawWith(seedOf(at))) counts.set(account, (counts.get(account) ?? 0) + 1);
  const total = Number(sumOf(CANDIDATES));
  return Math.max(
    ...CANDIDATES.map(({ account, weight }) =>
      Math.abs(counts.get(account)! / draws - (SEATS * Number(weight)) / total),
    ),
  );
}

it(`the frequency of each candidate in ${DRAWS} draws is the number of seats times its share`, () => {
  expect(errorOf((seed) => draw(CANDIDATES, SEATS, seed), DRAWS)).toBeLessThan(ERROR_MAX);
});

it("a uniform draw does not have these frequencies", () => {
  const equal = CANDIDATES.map((candidate) => ({ ...candidate, weight: 1n }));
  expect(errorOf((seed) => draw(equal, SEATS, seed), DRAWS / 10)).toBeGreaterThan(2 * ERROR_MAX);
});

it("a candidate above one seat's weight always has one seat with its own weight, and the drawn seats share the rest", () => {
  const candidates = weighted([5000, 100, 200, 300, 400, 500, 600]);
  for (let at = 0; at < 20; at++)
    expect(draw(candidates, 4, seedOf(at)).map(({ weight }) => weight)).toEqual([5000n, 700n, 700n, 700n]);
  expect(chancesOf(candidates, 4, true).slice(0, 2)).toEqual([1, 0.1428]);
});

const WEIGHTS = fc.array(fc.oneof(fc.bigInt(1n, 10n), fc.bigInt(1n, 2n ** 129n)), { minLength: 4, maxLength: 100 });

it("both rules fill all seats with different candidates, in any order of the candidates", async () => {
  await fc.assert(
    fc.property(WEIGHTS, fc.integer({ min: 4, max: 100 }), (weights, seats) => {
      const candidates = weighted(weights);
      for (const rule of [heaviest, (list: Weighted[], count: number) => draw(list, count, seedOf(seats))]) {
        const seated = rule(candidates, seats);
        expect(new Set(seated.map(({ account }) => account)).size).toBe(Math.min(seats, weights.length));
        expect(rule(candidates.toReversed(), seats)).toEqual(seated);
      }
    }),
    { numRuns: scaled({ small: 30, all: 66, long: 1000 }) },
  );
});

it("a candidate that stays away from a draw gives up its own seat, and changes no other one", async () => {
  await fc.assert(
    fc.property(WEIGHTS, fc.nat(), fc.nat(), (weights, number, mask) => {
      const seats = 4 + (number % (weights.length - 3));
      const before = weighted(weights).map((each, at) => ({ ...each, isAbsent: at < 31 && (mask >> at) % 4 === 3 }));
      const away = before[number % before.length]!.account;
      const after = before.map((each) => (each.account === away ? { ...each, isAbsent: true } : each));
      const [first, second] = [before, after].map((list) => draw(list, seats, seedOf(number)));
      expect(second).toEqual(expect.arrayContaining(first!.filter(({ account }) => account !== away)));
      expect(second!.filter(isPresent)).toHaveLength(Math.min(seats, after.filter(isPresent).length));
    }),
    { numRuns: scaled({ small: 10, all: 33, long: 500 }) },
  );
});

const UNEQUAL = fc.array(fc.oneof(fc.bigInt(1n, 1000n), fc.bigInt(1n, 10n ** 6n)), { minLength: 4, maxLength: 9 });
const TOTAL = BigInt(STAKE_TOTAL);

async function forStakes(
  check: (seats: (Weighted & { stake: number })[], shareOf: (weight: bigint) => number) => void,
) {
  await fc.assert(
    fc.property(fc.oneof(WEIGHTS, UNEQUAL), (weights) => {
      const stakes = stakesOf(weighted(weights));
      const all = sumOf(weighted(weights));
      const seats = weighted(weights).map((seat, at) => ({ ...seat, stake: stakes[at]! }));
      check(seats, (weight) => Number((TOTAL * weight + all - 1n) / all));
    }),
    { numRuns: scaled({ small: 50, all: 300, long: 5000 }) },
  );
}

it("the stakes add up to a million, and are proportional below 30 %", async () => {
  await forStakes((seats) => {
    expect(seats.reduce((sum, { stake }) => sum + stake, 0)).toBe(STAKE_TOTAL);
    const free = seats.filter(({ stake }) => stake < 300_000);
    const left = BigInt(free.reduce((sum, { stake }) => sum + stake, 0));
    for (const { stake, weight } of free) {
      expect(stake).toBeGreaterThanOrEqual(1);
      expect(Math.abs(stake - Number((left * weight) / sumOf(free)))).toBeLessThanOrEqual(100);
    }
  });
});

it("no seat has more than 1.25 times its share of the seated weight, rounded up", async () => {
  await forStakes((seats, shareOf) => {
    for (const { stake, weight } of seats) expect(stake).toBeLessThanOrEqual(Math.ceil(shareOf(5n * weight) / 4));
  });
});

it("a seat exceeds 30 % only up to its share of the weight, and only if the other seats can take no more", async () => {
  await forStakes((seats, shareOf) => {
    const room = seats.reduce((sum, { weight }) => sum + Math.min(300_000, Math.ceil(shareOf(5n * weight) / 4)), 0);
    for (const { stake, weight } of seats)
      expect(stake).toBeLessThanOrEqual(room >= STAKE_TOTAL ? 300_000 : Math.max(300_000, shareOf(weight)));
  });
});
