// Turns weights into seats. All arithmetic is on integers, and no result depends on the order of the candidates.
import { fromHex, type Hex, keccak, toBigInt } from "@quorate/evm";

export interface Weighted {
  readonly account: Hex;
  /** Above 0. */
  readonly weight: bigint;
  /** It can get no seat. */
  readonly isAbsent?: boolean;
}

export type StakeRule = (seated: readonly Weighted[]) => readonly number[];

/** Of all seats together: 3f + 1. */
export const STAKE_TOTAL = 1_000_000;
/** Below a third, so the committee survives the loss of any one member. */
const STAKE_CAP = 300_000n;

const compare = (a: bigint | string, b: bigint | string): number => (a < b ? -1 : a > b ? 1 : 0);
const sumOf = (list: readonly Weighted[]): bigint => list.reduce((sum, { weight }) => sum + weight, 0n);
const byWeight = <C extends Weighted>(candidates: readonly C[]): C[] =>
  candidates.toSorted((a, b) => compare(b.weight, a.weight) || compare(a.account, b.account));

export const isPresent = ({ isAbsent }: Pick<Weighted, "isAbsent">): boolean => isAbsent !== true;

export function heaviest<C extends Weighted>(candidates: readonly C[], seats: number): C[] {
  return byWeight(candidates.filter(isPresent)).slice(0, seats);
}

/** A candidate with the weight of a whole seat, or more, has a certain seat. The others share the `open` seats. */
function split<C extends Weighted>(candidates: readonly C[], seats: number) {
  const others = byWeight(candidates);
  const certain: C[] = [];
  let [open, total] = [BigInt(seats), sumOf(others)];
  for (; others.length > 0 && open * others[0]!.weight >= total; open--) {
    total -= others[0]!.weight;
    certain.push(others.shift()!);
  }
  return { certain, others, open, total };
}

/**
 * Shuffles the candidates, and takes those at equally spaced points on their summed weights. So each chance is proportional to the
 * weight. A drawn seat has the weight of the space between two points: on average, each candidate gets its own weight.
 *
 * A candidate can see the seed before it stays away. So absent candidates are drawn too: otherwise they could move the others onto
 * the points. Their seats go to substitutes, in an order that no absence changes. A substitute has only its own weight.
 */
export function draw<C extends Weighted>(candidates: readonly C[], seats: number, seed: Hex): C[] {
  const { certain, others, open, total } = split(candidates, seats);
  const random = (label: string): bigint => toBigInt(keccak(fromHex(seed + label)));
  const shuffled = others
    .map((candidate) => ({ candidate, place: random(candidate.account.slice(2)) }))
    .sort((a, b) => compare(a.place, b.place));
  // Lengths are multiplied by `open`, so the space between two points is `total`.
  let [point, end] = [(random("") * total) >> 256n, 0n];
  const drawn: C[] = [];
  for (const { candidate } of shuffled) {
    end += open * candidate.weight;
    if (point >= end) continue;
    drawn.push({ ...candidate, weight: total / open });
    point += total;
  }
  const seated = [...certain, ...drawn].filter(isPresent);
  if (seated.length === seats) return seated;
  const substitutes = others
    .filter((candidate) => isPresent(candidate) && drawn.every(({ account }) => account !== candidate.account))
    .map((candidate) => ({ candidate, place: random(`${candidate.account.slice(2)}00`) / candidate.weight }))
    .sort((a, b) => compare(a.place, b.place));
  return [...seated, ...substitutes.map(({ candidate }) => candidate)].slice(0, seats);
}

/** The chance of each candidate to get a seat, if all answer the roll call. */
export function chancesOf(candidates: readonly Weighted[], seats: number, isLottery: boolean): readonly number[] {
  const { certain, open, total } = isLottery
    ? split(candidates, seats)
    : { certain: heaviest(candidates, seats), open: 0n, total: 1n };
  return candidates.map((each) =>
    certain.includes(each) ? 1 : Number((10_000n * open * each.weight) / total) / 10_000,
  );
}

const roundedUp = (dividend: bigint, divisor: bigint): bigint => (dividend + divisor - 1n) / divisor;
const least = (...values: bigint[]): bigint => values.sort(compare)[0]!;

/**
 * The stakes of 4 to 100 seats: proportional to their weights, at least 1, and at most `STAKE_CAP`. The excess goes to the other
 * seats, but no seat gets more than 5/4 of its share: so a quarter of the weight never has a third of the stake. The heavy seats
 * keep the rest of their excess, above the cap.
 */
export function stakesOf(seated: readonly Weighted[]): readonly number[] {
  const [sorted, all, total] = [byWeight(seated), sumOf(seated), BigInt(STAKE_TOTAL)];
  const stakes = new Map<Weighted, bigint>();
  let [left, weightLeft] = [total, all];
  // From the heaviest seat on, each takes its part of what is left, and leaves 1 for each later seat.
  for (const [at, seat] of sorted.entries()) {
    const [part, bound] = [roundedUp(left * seat.weight, weightLeft), roundedUp(5n * total * seat.weight, 4n * all)];
    stakes.set(seat, least(part, bound, STAKE_CAP, left - BigInt(sorted.length - 1 - at)));
    [left, weightLeft] = [left - stakes.get(seat)!, weightLeft - seat.weight];
  }
  const excessOf = ({ weight }: Weighted): bigint => roundedUp(total * weight, all) - STAKE_CAP;
  const heavy = sorted.filter((seat) => excessOf(seat) > 0n);
  let excessLeft = heavy.reduce((sum, seat) => sum + excessOf(seat), 0n);
  for (const seat of heavy) {
    const kept = roundedUp(left * excessOf(seat), excessLeft);
    stakes.set(seat, stakes.get(seat)! + kept);
    [left, excessLeft] = [left - kept, excessLeft - excessOf(seat)];
  }
  return seated.map((seat) => Number(stakes.get(seat)));
}
