// Random endings: a tolerated set of members stays faulty, whichever members were faulty before.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { Ending, Fate } from "../fault/ending.ts";
import type { Rng } from "../rng.ts";

/** The time after the end of the faults within which each remaining replica must commit a write and serve a read. */
export const PROGRESS_MS: Millis = 30_000;

/**
 * The list from which the lasting fault of a member, such as staying down or silent, is picked at random. An entry that appears
 * more often is more likely.
 */
const WEIGHTED_FATES: readonly Fate[] = ["down", "down", "down", "empty", "stateless", "silent", "racing", "racing"];

export interface EndingPlan {
  /**
   * The members that may stay faulty after the other faults have ended. They are made faulty in this order, as far as the
   * cluster's fault tolerance allows.
   */
  readonly faulty: readonly AuthorIndex[];
  /** The probability that the faults end with an outage, in which the clients pause and then all replicas lose power. */
  readonly idleShare: number;
  readonly flushEveryMs: Millis;
}

export function randomEnding({ faulty, flushEveryMs, idleShare }: EndingPlan, rng: Rng): Ending {
  // If the bounds allow no further Byzantine member, the second fate applies.
  const fates = faulty.flatMap((member) =>
    [rng.pick(WEIGHTED_FATES), "down" as const].map((fate) => ({ member, fate })),
  );
  return {
    fates,
    // The power fails before, around or after the last flush of the state.
    idleMs: rng.chance(idleShare)
      ? rng.pick([0, flushEveryMs, 2 * flushEveryMs + 1_000]) + 100 * rng.next()
      : undefined,
    lateMs: rng.pick([0, 20, 1_000]),
    progressMs: PROGRESS_MS,
  };
}
