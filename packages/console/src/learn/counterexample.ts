// Searches for two quorums that could accept different values. That is the reason for every rule about quorum sizes.

export interface Votes {
  readonly stakes: readonly number[];
  /** The size of a quorum, in stake. A value counts as accepted if members with this much stake accept it. */
  readonly quorum: number;
  /** The stake that may be Byzantine. A Byzantine member may accept both of two conflicting values. */
  readonly byzantine: number;
  /** The groups of members that can reach each other. Without a partition, there is one group with all members. */
  readonly groups: readonly (readonly number[])[];
  /**
   * Whether each group of a partitioned cluster takes a majority of its own stake as its quorum, instead of the fixed stake in
   * `quorum`.
   */
  readonly isShrinking: boolean;
}

export interface Pair {
  readonly left: readonly number[];
  readonly right: readonly number[];
  /** The members that are in both quorums. */
  readonly shared: readonly number[];
}

export interface Search {
  /**
   * Two quorums that share only members that may be Byzantine, and so could accept different values. Undefined if any two quorums
   * share an honest member.
   */
  readonly conflict: Pair | undefined;
  /** The two quorums that share the least stake. */
  readonly closest: Pair | undefined;
  /** The number of pairs of quorums that were compared. */
  readonly pairs: number;
}

export function findConflict(votes: Votes): Search {
  const { byzantine, stakes } = votes;
  const quorums = minimalQuorums(votes);
  let pairs = 0;
  let closest: Pair | undefined;
  let least = Infinity;
  for (const [at, left] of quorums.entries()) {
    // A quorum is also compared with itself, because it can accept two values if all its members are Byzantine.
    for (const right of quorums.slice(at)) {
      pairs += 1;
      const shared = left.filter((member) => right.includes(member));
      const stake = stakeOf(shared, stakes);
      if (stake < least) [closest, least] = [{ left, right, shared }, stake];
    }
  }
  return { conflict: least <= byzantine ? closest : undefined, closest, pairs };
}

/**
 * Returns the members that still run after members with a total stake of at most `crash` have stopped. The members with the most
 * stake are stopped first.
 */
export function survivors(stakes: readonly number[], crash: number): readonly number[] {
  let left = crash;
  const heaviestFirst = [...stakes.keys()].toSorted((a, b) => stakes[b]! - stakes[a]! || b - a);
  const crashed = heaviestFirst.filter((member) => stakes[member]! <= left && (left -= stakes[member]!) >= 0);
  return [...stakes.keys()].filter((member) => !crashed.includes(member));
}

export function stakeOf(members: readonly number[], stakes: readonly number[]): number {
  return members.reduce((sum, member) => sum + stakes[member]!, 0);
}

function minimalQuorums({ groups, isShrinking, quorum, stakes }: Votes): readonly (readonly number[])[] {
  return groups.flatMap((group) => {
    const needed = isShrinking ? Math.floor(stakeOf(group, stakes) / 2) + 1 : quorum;
    const found: (readonly number[])[] = [];
    for (let set = 1; set < 2 ** group.length; set++) {
      const members = group.filter((_, at) => (set >> at) & 1);
      const stake = stakeOf(members, stakes);
      if (stake >= needed && members.every((member) => stake - stakes[member]! < needed)) found.push(members);
    }
    return found;
  });
}
