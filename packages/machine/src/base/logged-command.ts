// Decodes the commands of the log, with byte strings as words.
//
// Successive commands often have equal words: names, options, the keys of a script. Such words share one string. This saves the
// conversion, and maps need not hash the string again.
import { type Command, decodeCommandWith, type Rejection } from "@quorate/core";
import { type ByteString, byteStringAt } from "./byte-string.ts";

export type LoggedCommand = Command<ByteString>;

const SHARED_WORDS = 32;
/** A longer word is converted faster than it is compared. */
const SHARED_BYTES_MAX = 48;

/** The last short word at each position. */
const lastWords: ByteString[] = Array.from({ length: SHARED_WORDS }, () => "");

export function decodeLogged(bytes: Uint8Array): LoggedCommand | Rejection {
  return decodeCommandWith(bytes, wordOf);
}

function wordOf(bytes: Uint8Array, start: number, end: number, position: number): ByteString {
  if (position >= SHARED_WORDS || end - start > SHARED_BYTES_MAX) return byteStringAt(bytes, start, end);
  if (!isEqual(lastWords[position]!, bytes, start, end)) lastWords[position] = byteStringAt(bytes, start, end);
  return lastWords[position]!;
}

/** Compares from the end, where keys usually differ. */
function isEqual(word: ByteString, bytes: Uint8Array, start: number, end: number): boolean {
  if (word.length !== end - start) return false;
  for (let at = word.length - 1; at >= 0; at--) if (word.charCodeAt(at) !== bytes[start + at]) return false;
  return true;
}
