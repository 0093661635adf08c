// Turns the words of a command into text of limited size.
import { type ByteString, copyOf, textOf } from "../../base/byte-string.ts";
import type { Arguments } from "../../base/command.ts";

const WORD_BYTES_MAX = 1024;
const WORDS_BYTES_MAX = 4096;

/**
 * Converts the words of a command to text for an audit entry. If they are too long together, the last item says how many words
 * are left out.
 */
export function shownWords(words: Arguments): readonly string[] {
  const shown: string[] = [];
  let bytes = 0;
  for (const word of words) {
    bytes += Math.min(word.length, WORD_BYTES_MAX) + 4;
    if (bytes > WORDS_BYTES_MAX) return [...shown, `(${words.length - shown.length} more)`];
    shown.push(shownWord(word));
  }
  return shown;
}

/** Converts one word to text of limited length. Bytes that are not printable UTF-8 are escaped, as in `\xff`. */
export function shownWord(word: ByteString): string {
  if (word.length > WORD_BYTES_MAX) return `${shownWord(word.slice(0, WORD_BYTES_MAX))}…`;
  const escaped = (byte: string): string => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  // The word can be a part of a script's long string, and a refusal stays in memory until the commit ends.
  const printable = copyOf(word).replace(/[^ -[\]-~\x80-\xff]/g, escaped);
  return textOf(printable) ?? printable.replace(/[\x80-\xff]/g, escaped);
}
