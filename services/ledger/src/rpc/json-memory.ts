// Estimates the memory of parsed JSON, which can be many times the size of its text.

/** The memory of one parsed value, without its text. */
export const VALUE_BYTES = 64;

/** Counts the values of a JSON text by the comma or opening bracket that precedes each one. */
export function countValues(text: string): number {
  let values = 0;
  for (const marks = /[,[{]/g; marks.test(text);) values++;
  return values;
}
