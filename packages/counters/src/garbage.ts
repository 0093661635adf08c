// Refunds the temporary memory of a function, and charges for its result instead.
//
// The code between `markBytes` and `keepOnly` may leave objects in use in two ways. It can return them, and `keepOnly` then charges
// for the result. Or it can store them elsewhere, and must call `keepAll` afterwards. Everything else counts as garbage.
//
// The length of a string does not bound its memory. A substring keeps its whole source alive, and a concatenation keeps its parts. So
// `keepOnly` returns copies. Each decision depends only on counts and lengths, which are equal on all replicas.
import { join } from "./prices.ts";
import { PUSHED_BYTES, STRING_BYTES, textBytes } from "./sizes.ts";
import { charge, markBytes, runningTally } from "./tally.ts";

/** The length from which a string of V8 can reference other strings. A shorter string always has its own characters. */
const SHARING_LENGTH_MIN = 13;
const COPIED_BYTES_PER_OP = 32;

/** Returns the memory of `copyOf(value)`. It is infinite for an object, which may reference anything. */
function bytesOf(value: unknown): number {
  switch (typeof value) {
    case "string":
      // A copy is a substring of a new string, and each of the two has a header.
      return value.length < SHARING_LENGTH_MIN ? STRING_BYTES : 2 * STRING_BYTES + textBytes(value.length);
    case "undefined":
    case "boolean":
    case "number":
      return 0;
    default:
      return Number.POSITIVE_INFINITY;
  }
}

const copyOf = (value: unknown): unknown =>
  typeof value === "string" && value.length >= SHARING_LENGTH_MIN ? ` ${value}`.slice(1) : value;

/**
 * Refunds the memory that was allocated since `markBytes` returned `mark`, or since the last `keepAll` if that was later. Returns a
 * copy of `result`, and charges for the copy. The caller must use the copy instead of `result`. If `result` is an array, `arrayBytes`
 * is the price of the array without its strings.
 *
 * If the copy would take more than half of the refund, the function returns `result` itself and refunds nothing. So a long string
 * that existed before the mark is neither copied nor charged again. The same applies if `result` is or contains an object.
 */
export function keepOnly<Result>(mark: number, result: Result, arrayBytes = 0): Result {
  const tally = runningTally();
  if (tally === undefined) return result;
  const from = Math.min(mark, tally.keptMark);
  const refund = from - tally.mark();
  const isArray = Array.isArray(result);
  let bytes = isArray ? arrayBytes : bytesOf(result);
  if (isArray) for (let at = 0; at < result.length && 2 * bytes <= refund; at++) bytes += bytesOf(result[at]);
  if (2 * bytes > refund) return result;
  // The original and the copy exist together for a moment.
  charge(Math.floor(bytes / COPIED_BYTES_PER_OP), bytes);
  const copy = isArray ? result.map(copyOf) : copyOf(result);
  tally.release(from - bytes);
  return copy as Result;
}

/** Declares that any object allocated so far may stay in use, so that no `keepOnly` refunds it. */
export function keepAll(): void {
  const tally = runningTally();
  if (tally !== undefined) tally.keptMark = tally.mark();
}

const PIECES_MAX = 512;
const APPEND_OPS = 2;

/**
 * Builds a text from many pieces, and calls `keepOnly` for each batch of them. The charge then stays near the length of the text,
 * however much garbage the pieces have caused. While a builder is in use, its caller must follow the rule at the top of this file
 * for all but a small, bounded amount of memory.
 */
export class TextBuilder {
  readonly #start = markBytes();
  #mark = this.#start;
  readonly #batches: string[] = [];
  #pieces: string[] = [];

  append(piece: string): void {
    charge(APPEND_OPS, PUSHED_BYTES);
    if (this.#pieces.push(piece) === PIECES_MAX) this.#endBatch();
  }

  /** Returns the text. The builder must not be used afterwards. */
  finish(): string {
    if (this.#batches.length === 0) return keepOnly(this.#start, join(this.#pieces, ""));
    this.#endBatch();
    return keepOnly(this.#start, join(this.#batches, ""));
  }

  #endBatch(): void {
    this.#batches.push(keepOnly(this.#mark, join(this.#pieces, "")));
    charge(0, PUSHED_BYTES);
    this.#pieces = [];
    this.#mark = markBytes();
  }
}
