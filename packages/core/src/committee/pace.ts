// How long a member waits before it makes a block. The engine's pacemaker follows these limits, and `BusyRounds` models it.
import type { Millis } from "../ids.ts";

/** The shortest time that a member waits for more commands or blocks, so that they share one round. */
export const BATCH_MS_MIN: Millis = 2;
/** A member waits for the block of another member only if that member has made a block in this many recent rounds. */
export const RECENT_ROUNDS: number = 3;
/** If a member has a reason to make a block, it waits for the other members for this share of a usual round. */
export const WAIT_SHARE: number = 1 / 4;
