// The handles by which compiled scripts are found, and the size with which a script counts in a commit and in the cache.
//
// A compiled script keeps up to 140 bytes for each token (a word or a punctuation character) of its source. Usual code has one
// token in four bytes, but `a+a+a` has one in each byte. So the length alone would let the cache fill the heap.

import { ByteMap } from "../base/byte-map.ts";
import { type ByteString, copyOf } from "../base/byte-string.ts";

/**
 * The maximum total size of the distinct scripts that a commit or a query may run. It is limited because a replica may have to
 * compile them all.
 */
export const SCRIPT_BYTES_MAX: number = 1024 * 1024;
/** The maximum number of scripts that a replica keeps compiled. `COMPILED_BYTES_MAX` limits their total size. */
export const COMPILED_MAX = 1000;
export const COMPILED_BYTES_MAX: number = 2 * SCRIPT_BYTES_MAX;

/** The minimum size that a script counts as, because a shorter script takes just as long to compile. */
const SCRIPT_BYTES_MIN = 32;
const TOKEN_BYTES = 4;

const isLetter = (code: number): boolean => ((code | 32) >= 97 && (code | 32) <= 122) || code === 95 || code > 127;
const isDigit = (code: number): boolean => code >= 48 && code <= 57;

/**
 * Computes the size with which a script counts against the limits for scripts: its length, or four bytes per token if that is
 * more. Words in comments and strings count as tokens too, so that no lexer is needed.
 */
function measure(source: ByteString): number {
  let tokens = 0;
  let isInWord = false;
  for (let at = 0; at < source.length; at++) {
    const code = source.charCodeAt(at);
    const isOfWord = isLetter(code) || isDigit(code);
    if (code > 32 && !(isOfWord && isInWord)) tokens++;
    isInWord = isOfWord;
  }
  return Math.max(SCRIPT_BYTES_MIN, source.length, TOKEN_BYTES * tokens);
}

/**
 * Stands for the text of a script. An interpreter uses it as the key of `cached`, and so keeps a compiled script as long as the
 * kernel keeps its handle. No result may depend on whether two handles are the same object, because that differs between replicas.
 */
export interface ScriptHandle {
  readonly source: ByteString;
  /** The length of the source, or four bytes for each word and punctuation character if that is more. */
  readonly size: number;
}

const handles = new ByteMap<ScriptHandle>();
let keptBytes = 0;

/**
 * Returns the handle of a script. The caller pays for reading the whole source. A new handle is kept only after `charge` has
 * returned, because a script that has not paid for a place in the cache must not displace those that have.
 */
export function handleOfScript(source: ByteString, charge?: (script: ScriptHandle) => void): ScriptHandle {
  const known = handles.get(source);
  const handle = known ?? newHandle(source);
  if (charge === undefined) return handle;
  charge(handle);
  // A larger script never runs.
  if (known === undefined && handle.size <= SCRIPT_BYTES_MAX) keep(handle);
  return handle;
}

function newHandle(source: ByteString): ScriptHandle {
  if (source.length > SCRIPT_BYTES_MAX) return { source, size: source.length };
  // The source can be a part of a longer string.
  return { source: copyOf(source), size: measure(source) };
}

function keep(handle: ScriptHandle): void {
  if (handles.size >= COMPILED_MAX || keptBytes + handle.size > COMPILED_BYTES_MAX) {
    handles.clear();
    keptBytes = 0;
  }
  handles.set(handle.source, handle);
  keptBytes += handle.size;
}
