// Estimates of the size of a command, for the limits of servers.

type Sized = readonly { readonly length: number }[];

/**
 * The approximate memory overhead of a command, and (`WORD_BYTES`) of each word: a Buffer, often a string too, and their slots in
 * arrays.
 */
const COMMAND_BYTES = 64;
const WORD_BYTES = 128;
/** The minimum overhead of a word in the log: the byte for its length. */
const LENGTH_BYTES = 1;

/** Returns the approximate memory that a command takes while it waits. */
export function heldBytes(words: Sized): number {
  let bytes = COMMAND_BYTES;
  for (const word of words) bytes += word.length + WORD_BYTES;
  return bytes;
}

/** Approximate size of a command in the log. */
export function payloadBytes(words: Sized): number {
  return words.reduce((sum, word) => sum + LENGTH_BYTES + word.length, 0);
}
