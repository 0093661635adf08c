// Computes the quorum thresholds of a committee from its total stake and the faults that it must survive.
//
// All arithmetic is on integers. `thresholds` returns only values that satisfy every invariant listed below.
import { invariant } from "../invariant.ts";

/** The amounts of crashed stake and of Byzantine stake that the cluster tolerates at the same time. */
export interface FaultBounds {
  readonly crash: number;
  readonly byzantine: number;
}

/** The quorum thresholds and fault bounds of a committee. All values are amounts of stake. */
export interface Thresholds {
  /** Total stake n. */
  readonly total: number;
  readonly crash: number;
  readonly byzantine: number;
  /**
   * The stake of a quorum: Q = n − f − c, which remains if all tolerated faults happen. A quorum is needed for the parents of a
   * block, for the votes that commit a block, and in Byzantine mode for the signatures that certify a block.
   */
  readonly quorum: number;
  /**
   * The stake of a read quorum: 2f + c + 1. Members with this much stake share an honest member with every quorum. A linearizable
   * read needs answers from a read quorum, and so does a member that recovers from a lost disk.
   */
  readonly readQuorum: number;
  /** The stake of blames (blocks that do not vote for a slot) that is needed to skip the slot directly. */
  readonly skip: number;
  /**
   * The stake of votes that is needed to commit a slot indirectly. A slot that is still undecided is committed if the history of
   * a later anchor contains votes for it with this much stake.
   */
  readonly link: number;
}

/** The maximum total stake of a committee. With this limit, the sum of two amounts of stake fits into 32 bits. */
export const STAKE_TOTAL_MAX: number = 2 ** 31 - 1;

/** The error for a configuration that cannot work. The message includes the changes that would make it work. */
export class ConfigurationError extends Error {
  override readonly name: string = "ConfigurationError";
  readonly code: "configuration" = "configuration";
  /** The changes that would fix the configuration, smallest first. Each change is sufficient by itself. */
  readonly remedies: readonly string[];

  constructor(problem: string, remedies: readonly string[] = []) {
    super(remedies.length === 0 ? problem : `${problem}. Instead: ${remedies.join("; or ")}.`);
    this.remedies = remedies;
  }
}

/**
 * Returns the most stake that may crash (c) in a committee with the total stake n, of which f may be Byzantine: ⌊(n − 3f − 1)/2⌋,
 * but at least 0.
 */
export function defaultCrash(total: number, byzantine: number): number {
  return Math.max(0, Math.floor((total - 3 * byzantine - 1) / 2));
}

/** Validates and sums the stakes. */
export function totalStake(stakes: readonly number[]): number {
  if (stakes.length === 0) throw new ConfigurationError("a committee needs at least one member", ["name one"]);
  let total = 0;
  for (const [index, stake] of stakes.entries()) {
    if (!Number.isSafeInteger(stake) || stake < 1) {
      throw new ConfigurationError(`member ${index} has stake ${stake}`, ["give it a whole number from 1"]);
    }
    total += stake;
    if (total > STAKE_TOTAL_MAX) {
      throw new ConfigurationError(`the stakes add up to more than ${STAKE_TOTAL_MAX}`, [
        "divide all of them by a common factor",
      ]);
    }
  }
  return total;
}

/** Computes the quorum thresholds for these stakes and fault bounds. Throws a `ConfigurationError` unless n ≥ 3f + 2c + 1. */
export function thresholds(stakes: readonly number[], { byzantine, crash }: FaultBounds): Thresholds {
  const total = totalStake(stakes);
  checkBounds({ total, crash, byzantine }, total === stakes.length);
  // Blocks that a quorum has signed cannot equivocate, so a Byzantine member does no more harm to the order than one that is down.
  const down = byzantine + crash;
  const result = {
    total,
    crash,
    byzantine,
    quorum: total - down,
    readQuorum: 2 * byzantine + crash + 1,
    skip: 2 * down + 1,
    link: total - 2 * down,
  };
  assertThresholds(result);
  return result;
}

/** Returns the smallest amount of stake that is sure to include an honest member: f + 1. */
export function honestStake({ byzantine }: Thresholds): number {
  return byzantine + 1;
}

/**
 * Returns the minimum total stake of the members that own slots: f + c + 1, which is more than may fail. If all slot owners were
 * faulty, nothing would commit. The slots could then never pass to other members, because that change needs commits.
 */
export function activeStakeMin({ crash, byzantine }: Thresholds): number {
  return crash + byzantine + 1;
}

interface Bounds extends FaultBounds {
  readonly total: number;
}

/**
 * Throws a `ConfigurationError` if the fault bounds are invalid or too high for the total stake. `countsMembers` is true if each
 * member has stake 1; the message then counts members instead of stake.
 */
function checkBounds({ total, crash, byzantine }: Bounds, countsMembers: boolean): void {
  for (const [name, value] of Object.entries({ crash, byzantine })) {
    if (!Number.isSafeInteger(value) || value < 0 || value > STAKE_TOTAL_MAX) {
      throw new ConfigurationError(`${name} is ${value}`, [`give a whole number from 0 to ${STAKE_TOTAL_MAX}`]);
    }
  }
  const needed = 3 * byzantine + 2 * crash + 1;
  if (total >= needed) return;
  const [formula, given] = byzantine === 0 ? ["2c + 1", ""] : ["3f + 2c + 1", `, f = ${byzantine}`];
  const size = countsMembers ? `n ≥ ${formula} = ${needed} members` : `a total stake of n ≥ ${formula} = ${needed}`;
  const missing = needed - total;
  const add = `add ${missing} more ${missing === 1 ? "member" : "members"}${countsMembers ? "" : " of stake 1"}`;
  throw new ConfigurationError(`the fault bounds need ${size}, but n = ${total}, c = ${crash}${given}`, [
    add,
    ...lowerBounds({ total, crash, byzantine }),
  ]);
}

function lowerBounds({ total, crash, byzantine }: Bounds): string[] {
  const remedies: string[] = [];
  const crashMax = Math.floor((total - 3 * byzantine - 1) / 2);
  const byzantineMax = Math.floor((total - 2 * crash - 1) / 3);
  if (crash > 0 && crashMax >= 0) remedies.push(`lower crash to ${crashMax}`);
  if (byzantine > 0 && byzantineMax >= 0) remedies.push(`lower byzantine to ${byzantineMax}`);
  if (crashMax < 0 && byzantineMax < 0) {
    remedies.push(`set crash to 0 and byzantine to ${Math.floor((total - 1) / 3)}`);
  }
  return remedies;
}

/** An inequality `left ≥ right` that safety or liveness requires. */
export interface ThresholdInvariant {
  /** The inequality as text, in the notation of docs/protocol.md. */
  readonly claim: string;
  readonly reason: string;
  readonly left: number;
  readonly right: number;
}

/**
 * Asserts that the thresholds satisfy every inequality that safety and liveness require. The check uses the computed values, not
 * the formulas that produced them, so that an error in a formula stops the replica at startup.
 */
export function assertThresholds(thresholds: Thresholds): void {
  for (const { claim, reason, left, right } of thresholdInvariants(thresholds)) {
    invariant(left >= right, () => `${claim} fails (${left} < ${right}): ${reason}`);
  }
}

export function thresholdInvariants(thresholds: Thresholds): readonly ThresholdInvariant[] {
  const { total: n, crash: c, byzantine: f, quorum: Q, readQuorum, skip, link } = thresholds;
  return [
    atLeast("n − f − c ≥ Q", "the remaining members must be a quorum", n - f - c, Q),
    atLeast("2Q > n + f", "two quorums must share an honest member", 2 * Q, n + f + 1),
    atLeast(
      "Q − f + overlap > n",
      "every answer set must include an honest member of each quorum",
      Q - f + readQuorum,
      n + 1,
    ),
    atLeast("Q ≥ overlap", "the remaining members must be able to answer", Q, readQuorum),
    atLeast("2Q − n ≥ link", "every later anchor must see the votes of a commit", 2 * Q - n, link),
    atLeast("n − skip < link", "a skipped slot must not be committed indirectly", link, n - skip + 1),
    atLeast("Q + skip > n", "a slot must not be both committed and skipped", Q + skip, n + 1),
    atLeast("link ≥ 1", "an indirect commit needs a vote", link, 1),
  ];
}

function atLeast(claim: string, reason: string, left: number, right: number): ThresholdInvariant {
  return { claim, reason, left, right };
}
