// The steps of a command also limit its memory. So code charges steps before it allocates, and keeps at most about 50 bytes per
// step.

/** A counter of work in steps. The kernel's `Meter` implements it, and throws at the step limit. */
export interface Steps {
  step(count?: number): void;
}

export const BYTES_PER_STEP = 32;

/** Charges the steps for a JavaScript loop over `bytes` bytes of text. */
export const stepBytes = (steps: Steps, bytes: number): void => steps.step(Math.floor(bytes / BYTES_PER_STEP));

/**
 * Charges the steps for parsing a path, an expression or a pattern of `bytes` bytes. The charge is high so that the step limit
 * also bounds memory: the parsed form can take 400 bytes for each byte of the text.
 */
export const stepParsing = (steps: Steps, bytes: number): void => steps.step(4 + 8 * bytes);

/** Charges the steps for looking up a text in a map, or for comparing it with another text. */
export const stepName = (steps: Steps, name: string): void => steps.step(name.length >>> 8);

/** Charges the steps for a loop over `count` numbers in arrays. */
export const stepNumbers = (steps: Steps, count: number): void => steps.step(1 + (count >>> 4));

/** Charges the steps for sorting `count` items with a comparison function. */
export const stepSort = (steps: Steps, count: number): void => steps.step((count * (32 - Math.clz32(count))) >>> 3);
