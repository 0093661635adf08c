// Searches for two quorums that could accept different values. That is the reason for every rule about quorum sizes.

export interface Votes {
  readonly stakes: readonly number[];
  /** Stake that accepts a value. */
  readonly quorum: number;
  /** Stake that may be Byzantine: such members accept both values. */
  readonly byzantine: number;
  /** Members that can reach each other. Without a partition, one group of all members. */
  readonly groups: readonly (readonly number[])[];
  /** Each group counts a majority of its own members instead of `quorum`. */
  readonly isShrinking: boolean;
}

export interface Pair {
  readonly left: readonly number[];
  readonly right: readonly number[];
  /** Members of both quorums. */
  readonly shared: readonly number[];
}

export interface Search {
  /** Two quorums that share only Byzantine members. Undefined if any two share a correct member. */
  readonly conflict: Pair | undefined;
  /** The two quorums that share the least stake. */
  readonly closest: Pair | undefined;
  /** Pairs of quorums that were compared. */
  readonly pairs: number;
}

export function findConflict(votes: Votes): Search {
  const { byzantine, stakes } = votes;
  const quorums = minimalQuorums(votes);
  let pairs = 0;
  let closest: Pair | undefined;
  let least = Infinity;
  for (const [at, left] of quorums.entries()) {
    // A quorum shares all members with itself: only with so many Byzantine members it could accept two values.
    for (const right of quorums.slice(at)) {
      pairs += 1;
      const shared = left.filter((member) => right.includes(member));
      const stake = stakeOf(shared, stakes);
      if (stake < least) [closest, least] = [{ left, right, shared }, stake];
    }
  }
  return { conflict: least <= byzantine ? closest : undefined, closest, pairs };
}

/** The members that are left if the heaviest ones that fit into the stake `crash` stop. */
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
