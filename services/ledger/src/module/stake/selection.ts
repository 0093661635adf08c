// Turns weights into seats. All arithmetic is on integers, and no result depends on the order of the candidates.
import { fromHex, type Hex, keccak, toBigInt } from "@quorate/evm";

export interface Weighted {
  readonly account: Hex;
  /** The candidate's weight, which must be above 0. */
  readonly weight: bigint;
  /**
   * Whether the candidate has dropped out of this selection, for example because its replica did not answer. Such a candidate
   * gets no seat.
   */
  readonly isAbsent?: boolean;
}

export type StakeRule = (seated: readonly Weighted[]) => readonly number[];

/** The total stake of all seats. It equals 3f + 1, where f is the most stake that may be Byzantine. */
export const STAKE_TOTAL = 1_000_000;
/**
 * The cap on the stake of one seat. It is below a third of the total, so that the committee survives the loss of any one member.
 */
const STAKE_CAP = 300_000n;

const compare = (a: bigint | string, b: bigint | string): number => (a < b ? -1 : a > b ? 1 : 0);
const sumOf = (list: readonly Weighted[]): bigint => list.reduce((sum, { weight }) => sum + weight, 0n);
const byWeight = <C extends Weighted>(candidates: readonly C[]): C[] =>
  candidates.toSorted((a, b) => compare(b.weight, a.weight) || compare(a.account, b.account));

export const isPresent = ({ isAbsent }: Pick<Weighted, "isAbsent">): boolean => isAbsent !== true;

export function heaviest<C extends Weighted>(candidates: readonly C[], seats: number): C[] {
  return byWeight(candidates.filter(isPresent)).slice(0, seats);
}

/**
 * Divides the candidates for the lottery of seats into two groups. A candidate whose weight is at least the average weight per
 * remaining seat is `certain` to get a seat. The `others` compete for the remaining `open` seats.
 */
function split<C extends Weighted>(candidates: readonly C[], seats: number) {
  const others = byWeight(candidates);
  const certain: C[] = [];
  let open = BigInt(seats);
  let total = sumOf(others);
  for (; others.length > 0 && open * others[0]!.weight >= total; open--) {
    total -= others[0]!.weight;
    certain.push(others.shift()!);
  }
  return { certain, others, open, total };
}

/**
 * Selects the candidates that get the seats, and returns each with the weight of its seat. The heaviest candidates are certain to
 * get a seat (see `split`), and the other seats are drawn by lottery.
 *
 * The lottery lays the weights of the other candidates end to end on a line, in random order, and picks the candidates at equally
 * spaced points on that line. So each candidate's chance is proportional to its weight. Every drawn seat has the same weight, the
 * distance between two points. So on average, a candidate's seat has the candidate's own weight.
 *
 * A candidate can see the random seed before the draw, and can then withdraw by being absent. Its withdrawal must not change
 * which other candidates the lottery picks. So the lottery keeps absent candidates on the line, because removing one would shift
 * the others. If the lottery picks an absent candidate, it gives that seat to a substitute, which is a candidate that it has not
 * picked. The lottery takes the substitutes in an order that does not depend on which candidates are absent. A substitute's seat
 * has only the substitute's own weight, and not the larger weight of a drawn seat.
 */
export function draw<C extends Weighted>(candidates: readonly C[], seats: number, seed: Hex): C[] {
  const { certain, others, open, total } = split(candidates, seats);
  const random = (label: string): bigint => toBigInt(keccak(fromHex(seed + label)));
  const shuffled = others
    .map((candidate) => ({ candidate, place: random(candidate.account.slice(2)) }))
    .sort((a, b) => compare(a.place, b.place));
  // Lengths are multiplied by `open`, so the space between two points is `total`.
  let point = (random("") * total) >> 256n;
  let end = 0n;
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

/**
 * Returns, for each candidate, the probability that it gets a seat. It assumes that all candidates answer the roll call, in which
 * they must show that their replicas run and have caught up.
 */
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
 * Divides the total stake among 4 to 100 seats, in proportion to their weights. Each seat gets at least 1.
 *
 * A seat normally gets at most `STAKE_CAP`, and the stake that it would have above that cap goes to the other seats. However, no
 * seat gets more than 5/4 of its proportional share, so that seats with a quarter of the weight never get a third of the stake.
 * If the other seats therefore cannot take all of the excess, the rest stays with the heavy seats, which then exceed the cap.
 */
export function stakesOf(seated: readonly Weighted[]): readonly number[] {
  const sorted = byWeight(seated);
  const all = sumOf(seated);
  const total = BigInt(STAKE_TOTAL);
  const stakes = new Map<Weighted, bigint>();
  let left = total;
  let weightLeft = all;
  // From the heaviest seat on, each seat takes its share of the remaining stake, and leaves at least 1 for each later seat.
  for (const [at, seat] of sorted.entries()) {
    const part = roundedUp(left * seat.weight, weightLeft);
    const bound = roundedUp(5n * total * seat.weight, 4n * all);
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
