// Random endings: a tolerated set of members stays faulty, whichever members were faulty before.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { Ending, Fate } from "../fault/ending.ts";
import type { Rng } from "../rng.ts";

/** After any faults, each remaining replica must commit and serve reads within this time. */
export const PROGRESS_MS: Millis = 30_000;

/** Each fate as often as its weight. */
const WEIGHTED_FATES: readonly Fate[] = ["down", "down", "down", "empty", "stateless", "silent", "racing", "racing"];

export interface EndingPlan {
  /** The members that may stay faulty, in the order in which they use up the fault bounds. */
  readonly faulty: readonly AuthorIndex[];
  /** The share of the endings in which the cluster falls idle, and then loses power. */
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
