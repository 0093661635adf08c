// The steps of a command also limit its memory. So code counts steps before it allocates, and keeps about 50 bytes for a step at most.

/** Counts work. `Meter` of the kernel is one, and throws at the limit. */
export interface Steps {
  step(count?: number): void;
}

export const BYTES_PER_STEP = 32;

/** For a loop in JavaScript over the bytes of a text. */
export const stepBytes = (steps: Steps, bytes: number): void => steps.step(Math.floor(bytes / BYTES_PER_STEP));

/** For parsing a path, an expression or a pattern. The result can take 400 bytes of memory for each byte of the text. */
export const stepParsing = (steps: Steps, bytes: number): void => steps.step(4 + 8 * bytes);

/** For looking up a text in a map, or comparing it with another one. */
export const stepName = (steps: Steps, name: string): void => steps.step(name.length >>> 8);

/** For a loop over numbers in arrays. */
export const stepNumbers = (steps: Steps, count: number): void => steps.step(1 + (count >>> 4));

/** For sorting with a function. */
export const stepSort = (steps: Steps, count: number): void => steps.step((count * (32 - Math.clz32(count))) >>> 3);
