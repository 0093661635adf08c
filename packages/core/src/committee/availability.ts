// Answers questions about a committee for planning: how likely a quorum is up, which sets of members are quorums, and
// which members may fail.
//
// All sets of members are taken into account, but sets of equal stake are handled as one. The work therefore grows with
// the number of different sums of stake, not with the number of sets.
import type { AuthorIndex } from "../ids.ts";
import { ConfigurationError, type Thresholds } from "./quorum.ts";

/**
 * The maximum number of different sums of stake that a calculation over all subsets of the members tracks. If a committee has
 * more, the calculation gives up and returns undefined.
 */
const SUMS_MAX = 200_000;

/**
 * Returns the probability that the members that are up have at least `needed` stake together. Each member is up independently,
 * with its probability in `reliabilities`. Returns undefined if the calculation is too large, because the subsets of the members
 * have more than `SUMS_MAX` different sums of stake.
 */
export function availability(
  stakes: readonly number[],
  { reliabilities, needed }: { reliabilities: readonly number[]; needed: number },
): number | undefined {
  checkReliabilities(stakes, reliabilities);
  if (needed <= 0) return 1;
  // Probability by the stake that is up so far. Sums that reached `needed` are added to `enough`; sums that can no longer
  // reach it are dropped.
  let sums = new Map<number, number>([[0, 1]]);
  let enough = 0;
  let left = stakes.reduce((sum, stake) => sum + stake, 0);
  for (const [index, stake] of stakes.entries()) {
    left -= stake;
    const up = reliabilities[index]!;
    const next = new Map<number, number>();
    const add = (sum: number, probability: number): void => {
      if (probability > 0) next.set(sum, (next.get(sum) ?? 0) + probability);
    };
    for (const [sum, probability] of sums) {
      if (sum + stake >= needed) enough += probability * up;
      else add(sum + stake, probability * up);
      add(sum, probability * (1 - up));
    }
    sums = new Map([...next].filter(([sum]) => sum + left >= needed));
    if (sums.size > SUMS_MAX) return undefined;
  }
  return Math.min(1, enough);
}

function checkReliabilities(stakes: readonly number[], reliabilities: readonly number[]): void {
  if (reliabilities.length !== stakes.length) {
    throw new ConfigurationError(`${reliabilities.length} reliabilities were given for ${stakes.length} members`, [
      "give one for each member",
    ]);
  }
  for (const [index, value] of reliabilities.entries()) {
    if (!(value >= 0 && value <= 1)) {
      throw new ConfigurationError(`member ${index} has reliability ${value}`, ["give a number from 0 to 1"]);
    }
  }
}

/**
 * Lists the minimal quorums: all sets of members that have at least `needed` stake, and would have less without any one member.
 * The members of a set are in ascending order, and sets with the heaviest members come first. Returns undefined if there are more
 * than `listMax` sets.
 */
export function minimalQuorums(
  stakes: readonly number[],
  { needed, listMax }: { needed: number; listMax: number },
): readonly (readonly AuthorIndex[])[] | undefined {
  const members = heaviestFirst(stakes);
  /**
   * For each position in `members`, the total stake of the members from there to the end. The search uses it to skip sets that
   * cannot reach the stake `needed`.
   */
  const left = members.map((_, from) => members.slice(from).reduce((sum, member) => sum + stakes[member]!, 0));
  const found: (readonly AuthorIndex[])[] = [];
  const chosen: AuthorIndex[] = [];

  // Members are added from heavy to light. So the member that completes a set is its lightest, and every member of the set is
  // needed.
  function search(from: number, missing: number): boolean {
    if ((left[from] ?? 0) < missing) return true;
    for (let next = from; next < members.length && left[next]! >= missing; next++) {
      const member = members[next]!;
      chosen.push(member);
      const stake = stakes[member]!;
      if (stake >= missing) found.push(chosen.toSorted((one, other) => one - other));
      const complete = found.length <= listMax && (stake >= missing || search(next + 1, missing - stake));
      chosen.pop();
      if (!complete) return false;
    }
    return true;
  }

  if (needed <= 0) return [[]];
  return search(0, needed) ? found : undefined;
}

/** Counts the minimal quorums. The count is exact below 2^53. Returns undefined if the stakes have too many different sums. */
export function countMinimalQuorums(stakes: readonly number[], needed: number): number | undefined {
  if (needed <= 0) return 1;
  let count = 0;
  // The number of sets with less than `needed` stake, by their sum.
  let sums = new Map<number, number>([[0, 1]]);
  for (const member of heaviestFirst(stakes)) {
    const stake = stakes[member]!;
    const next = new Map(sums);
    for (const [sum, ways] of sums) {
      if (sum + stake >= needed) count += ways;
      else next.set(sum + stake, (next.get(sum + stake) ?? 0) + ways);
    }
    sums = next;
    if (sums.size > SUMS_MAX) return undefined;
  }
  return count;
}

function heaviestFirst(stakes: readonly number[]): readonly AuthorIndex[] {
  return stakes.map((_, index) => index).toSorted((one, other) => stakes[other]! - stakes[one]! || one - other);
}

/**
 * The number of members whose stakes together stay within a given amount. `any` is the worst case, which counts the members with
 * the most stake first. `best` is the best case, which counts the members with the least stake first. The two are equal if all
 * stakes are equal.
 */
export interface MemberCount {
  readonly any: number;
  readonly best: number;
}

/** How many members may fail. */
export interface Tolerance {
  /** How many members may stop while no member is Byzantine. */
  readonly stopped: MemberCount;
  /** How many members may be Byzantine. */
  readonly byzantine: MemberCount;
  /** How many members may stop in addition to the maximum number of Byzantine members. */
  readonly stoppedWithByzantine: MemberCount;
  /** The members that are in every quorum. If any of them stops, the cluster stops. */
  readonly critical: readonly AuthorIndex[];
  /**
   * The members whose stake never matters, because every quorum that contains such a member is also a quorum without it.
   * Undefined if this is too costly to compute, because subsets of the members have too many different total stakes.
   */
  readonly powerless: readonly AuthorIndex[] | undefined;
}

export function tolerance(stakes: readonly number[], thresholds: Thresholds): Tolerance {
  const { total, quorum, byzantine, crash } = thresholds;
  const members = stakes.map((_, index) => index);
  return {
    stopped: countWithin(stakes, total - quorum),
    byzantine: countWithin(stakes, byzantine),
    stoppedWithByzantine: countWithin(stakes, crash),
    critical: members.filter((member) => total - stakes[member]! < quorum),
    powerless: powerlessMembers(stakes, quorum),
  };
}

/**
 * Returns how many members can be chosen without their total stake exceeding `amount`. `any` in the result is the number that is
 * possible whichever members are chosen, even those with the most stake. `best` is the number that is possible if those with the
 * least stake are chosen.
 */
export function countWithin(stakes: readonly number[], amount: number): MemberCount {
  const ascending = stakes.toSorted((left, right) => left - right);
  return { any: countPrefix(ascending.toReversed(), amount), best: countPrefix(ascending, amount) };
}

function countPrefix(stakes: readonly number[], amount: number): number {
  let sum = 0;
  const over = stakes.findIndex((stake) => (sum += stake) > amount);
  return over === -1 ? stakes.length : over;
}

function powerlessMembers(stakes: readonly number[], needed: number): readonly AuthorIndex[] | undefined {
  const pivotal = stakes.map((_, member) => isPivotal(stakes, { member, needed }));
  return pivotal.includes(undefined) ? undefined : pivotal.flatMap((is, member) => (is === true ? [] : [member]));
}

/** Whether a set of other members exists that is a quorum only together with this member. */
function isPivotal(
  stakes: readonly number[],
  { member, needed }: { member: AuthorIndex; needed: number },
): boolean | undefined {
  const least = needed - stakes[member]!;
  if (least <= 0) return true;
  const sums = new Set<number>([0]);
  for (const [other, stake] of stakes.entries()) {
    if (other === member) continue;
    for (const sum of [...sums]) {
      const next = sum + stake;
      if (next >= least && next < needed) return true;
      if (next < least) sums.add(next);
    }
    if (sums.size > SUMS_MAX) return undefined;
  }
  return false;
}
