// Estimates of the size of a command, for the limits of servers.

type Sized = readonly { readonly length: number }[];

/** Approximate memory of a command, and of a word besides its bytes: a Buffer, often a string too, and their places in arrays. */
const COMMAND_BYTES = 64;
const WORD_BYTES = 128;
/** Least size of a word in the log besides its bytes. */
const LENGTH_BYTES = 1;

/** Memory of a command that waits. */
export function heldBytes(words: Sized): number {
  let bytes = COMMAND_BYTES;
  for (const word of words) bytes += word.length + WORD_BYTES;
  return bytes;
}

/** Approximate size of a command in the log. */
export function payloadBytes(words: Sized): number {
  return words.reduce((sum, word) => sum + LENGTH_BYTES + word.length, 0);
}
