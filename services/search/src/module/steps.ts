/** Counts work. `Budget` of the kernel is one, and throws at the limit. */
export interface Steps {
  step(count?: number): void;
}

/** For a loop in JavaScript over the bytes of a text. */
export const stepBytes = (steps: Steps, bytes: number): void => steps.step(bytes >>> 5);

/** For a loop over numbers in arrays. */
export const stepNumbers = (steps: Steps, count: number): void => steps.step(1 + (count >>> 4));

/** For sorting with a function. */
export const stepSort = (steps: Steps, count: number): void => steps.step((count * (32 - Math.clz32(count))) >>> 3);
