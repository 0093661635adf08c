// The memory that is charged for the values of V8.
import { runningTally } from "./tally.ts";

export const STRING_BYTES = 32;
export const ARRAY_BYTES = 48;
export const VIEW_BYTES = 192;
export const POINTER_BYTES = 8;
/**
 * The memory that is charged for one element of a growing array, and (`ENTRY_BYTES`) for one entry of a hash table. Both allow
 * for V8 holding the old and the new memory while it grows the container.
 */
export const PUSHED_BYTES = 20;
export const ENTRY_BYTES = 88;

/**
 * Returns the bytes of memory to charge for a string of this length: one per character, or two once the running unit of work has
 * called `widen`. The result must be equal on all replicas. So it cannot be the string's real size in V8, which depends on how
 * the string was made.
 */
export const textBytes = (length: number): number => (runningTally()?.hasWideText === true ? 2 * length : length);
