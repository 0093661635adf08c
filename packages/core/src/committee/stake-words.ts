// How messages name an amount of stake. If all members have the same stake, they count members, and never say "stake".
import type { FaultBounds } from "./quorum.ts";

export interface StakeWords {
  /** Whether the members have different stakes. */
  readonly isWeighted: boolean;
  /**
   * Converts an amount of stake to the smallest number of members that have this stake together. If the members have different
   * stakes, returns the amount unchanged.
   */
  atLeast(stake: number): number;
  /**
   * Converts an amount of stake to the largest number of members that together have at most this stake. If the members have
   * different stakes, returns the amount unchanged.
   */
  atMost(stake: number): number;
  /** Formats a result of `atLeast` or `atMost`, as `3 members` or `stake 3`. */
  print(count: number): string;
}

export function stakeWords(members: readonly { readonly stake: number }[]): StakeWords {
  const isWeighted = members.some(({ stake }) => stake !== members[0]!.stake);
  const unit = isWeighted ? 1 : (members[0]?.stake ?? 1);
  return {
    isWeighted,
    atLeast: (stake) => Math.ceil(stake / unit),
    atMost: (stake) => Math.floor(stake / unit),
    print: (count) => (isWeighted ? `stake ${count}` : `${count} ${count === 1 ? "member" : "members"}`),
  };
}

/** Describes the faults that a committee tolerates, such as `tolerates the crash of 1 member`. */
export function printTolerance(members: Parameters<typeof stakeWords>[0], { byzantine, crash }: FaultBounds): string {
  const { atMost, print } = stakeWords(members);
  const crashed = `the crash of ${print(atMost(byzantine + crash) - atMost(byzantine))}`;
  if (byzantine === 0) return `tolerates ${crashed}`;
  return `tolerates Byzantine faults of ${print(atMost(byzantine))}${crash === 0 ? "" : `, and ${crashed} besides`}`;
}
