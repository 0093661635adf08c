// The size of a script, for the limits of a commit and of the cache of compiled scripts.
//
// A compiled script keeps up to 140 bytes for each word and each sign of its source. Usual code has one of them in four bytes, but
// `a+a+a` has one in each byte. So the length alone would let the cache fill the heap.
import type { ByteString } from "../base/byte-string.ts";
import { cached } from "../base/cached.ts";

/** Size of the different scripts that a commit or a query may run. A replica may have to compile them all. */
export const SCRIPT_BYTES_MAX: number = 1024 * 1024;
/** Limits for the number of scripts that a replica keeps compiled, and for their size. */
export const COMPILED_MAX = 1000;
export const COMPILED_BYTES_MAX: number = 2 * SCRIPT_BYTES_MAX;

/** A shorter script takes as long to compile. */
const SCRIPT_BYTES_MIN = 32;
const TOKEN_BYTES = 4;

const isLetter = (code: number): boolean => ((code | 32) >= 97 && (code | 32) <= 122) || code === 95 || code > 127;
const isDigit = (code: number): boolean => code >= 48 && code <= 57;

/** Also counts the words and signs in comments and strings, so that it needs no lexer. */
function measure(source: ByteString): number {
  let [tokens, isInWord] = [0, false];
  for (let at = 0; at < source.length; at++) {
    const code = source.charCodeAt(at);
    const isOfWord = isLetter(code) || isDigit(code);
    if (code > 32 && !(isOfWord && isInWord)) tokens++;
    isInWord = isOfWord;
  }
  return Math.max(SCRIPT_BYTES_MIN, source.length, TOKEN_BYTES * tokens);
}

const measured = cached(measure, { entries: COMPILED_MAX, keyBytes: COMPILED_BYTES_MAX });

/** The length of the source, or four bytes for each of its words and signs if that is more. */
export const scriptSize = (source: ByteString): number =>
  source.length > SCRIPT_BYTES_MAX ? source.length : measured(source);
