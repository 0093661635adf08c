// Parses the requests of a client: arrays of bulk strings, or lines that people type. The result does not depend on how the
// bytes are split into pieces.
//
// The parser allocates no memory for announced lengths, and checks every limit as soon as a length is announced. After an
// error it accepts nothing more. Words are views of the received bytes where possible.

import { WORDS_MAX } from "@quorate/core";
import { detached } from "@quorate/server";

export interface RequestLimits {
  /** The maximum number of words in one request. */
  readonly wordsMax: number;
  /** The maximum total size of the words of one request. */
  readonly requestBytesMax: number;
  /** The maximum size of an inline request: a line that is not a RESP array. */
  readonly inlineBytesMax: number;
}

export const DEFAULT_REQUEST_LIMITS: RequestLimits = {
  wordsMax: WORDS_MAX,
  requestBytesMax: 16 * 1024 * 1024,
  inlineBytesMax: 64 * 1024,
};

/**
 * The maximum number of words in a request of a client that has not signed in. This limit and `UNTRUSTED_BULK_BYTES_MAX` are
 * those of Redis.
 */
const UNTRUSTED_WORDS_MAX = 10;
const UNTRUSTED_BULK_BYTES_MAX = 16_384;

/** The estimated memory overhead, in bytes, of each parsed word. */
const WORD_BYTES = 128;
/**
 * The length above which a bulk string that arrives in several pieces is collected in a buffer of its own. Otherwise the parser
 * would copy all earlier bytes of the string again for every piece.
 */
const OWN_BUFFER_BYTES = 16_384;
/** The maximum number of digits in a length. Redis reads lengths as 64-bit numbers. */
const DIGITS_MAX = 18;

const CR = 0x0d;
const LF = 0x0a;
const STAR = 0x2a;
const DOLLAR = 0x24;
const MINUS = 0x2d;

const NO_BYTES: Uint8Array = new Uint8Array();

/**
 * The value that the parser of a RESP length returns for any negative length, because Redis treats them all alike. It returns
 * `INCOMPLETE` if the line has not arrived completely, and `INVALID` if the line is malformed.
 */
const NEGATIVE = -1;
const INCOMPLETE = -2;
const INVALID = -3;

/** Estimates the memory of a parsed request. */
export const bytesOfRequest = (words: readonly Uint8Array[]): number =>
  words.reduce((sum, { length }) => sum + WORD_BYTES + length, 0);

export class RequestParser {
  /** Whether the client may send large requests. That is the case if it has signed in, or if the server does not require that. */
  isTrusted = true;
  /** The text of the protocol error that has stopped the parser, worded as in Redis. Undefined while the input is valid. */
  error: string | undefined;
  readonly #limits: RequestLimits;
  #bytes: Uint8Array = NO_BYTES;
  #at = 0;
  /** The number of words that the current request still lacks; 0 between requests. */
  #left = 0;
  #words: Uint8Array[] = [];
  #requestBytes = 0;
  /** The announced length of the next word; negative if it is not known yet. */
  #bulk = -1;
  /**
   * The buffer that collects a long bulk string, including its CRLF, while the string arrives in pieces. Undefined at other
   * times.
   */
  #long: Uint8Array | undefined;
  #longFilled = 0;
  /**
   * Whether the parser returns copies of the words, instead of views of the received buffers. It is set once the client has sent
   * an inline request or an empty array. Such input can contain many bytes that belong to no word. No memory limit counts those
   * bytes, but a view would keep them in memory with the rest of its buffer.
   */
  #copiesWords = false;
  /** Whether words of the current request have waited for further input. */
  #hasWaited = false;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
  }

  /** Memory used by an incomplete request. */
  get heldBytes(): number {
    if (this.error !== undefined) return 0;
    const begun = this.#left > 0 ? this.#requestBytes - Math.max(this.#bulk, 0) + WORD_BYTES * this.#words.length : 0;
    return begun + this.#bytes.length - this.#at + (this.#long?.length ?? 0);
  }

  /** Adds received bytes to the parser's input. The caller must not change the bytes afterwards. */
  push(piece: Uint8Array): void {
    if (this.error !== undefined) return;
    const rest = this.#long === undefined ? piece : piece.subarray(this.#fill(piece));
    const kept = this.#bytes.length - this.#at;
    this.#bytes = kept === 0 ? rest : concatenated([this.#bytes.subarray(this.#at), rest]);
    this.#at = 0;
  }

  /** Returns the words of the next complete request, or undefined if there is none. A returned request is never empty. */
  next(): Uint8Array[] | undefined {
    while (this.error === undefined) {
      if (this.#left === 0 && !this.#begin()) return this.#wait();
      this.#copiesWords ||= this.#left === 0;
      while (this.#left > 0) {
        const word = this.#word();
        if (word === undefined) return this.#wait();
        this.#words.push(word);
        this.#left--;
      }
      const words = this.#words;
      if (words.length > 0) {
        this.#words = [];
        return this.#copiesWords ? copiesOf(words) : words;
      }
    }
    return undefined;
  }

  /** Lets go of a piece that also has earlier requests. Later pieces of an unfinished request count in full. */
  #wait(): undefined {
    this.#bytes = this.#at === this.#bytes.length ? NO_BYTES : detached(this.#bytes.subarray(this.#at));
    this.#at = 0;
    if (this.#hasWaited || this.#words.length === 0) return;
    this.#words = this.#words.map(detached);
    this.#hasWaited = true;
  }

  /** Parses the header of an array, or a whole inline request. Returns whether it found a complete and valid one. */
  #begin(): boolean {
    if (this.#at >= this.#bytes.length) return false;
    this.#requestBytes = 0;
    this.#hasWaited = false;
    if (this.#bytes[this.#at] !== STAR) return this.#line();
    const count = this.#length();
    if (count === INCOMPLETE) return false;
    if (count === INVALID || count > this.#limits.wordsMax) return this.#fail("invalid multibulk length");
    if (count > UNTRUSTED_WORDS_MAX && !this.isTrusted) return this.#fail("unauthenticated multibulk length");
    this.#left = Math.max(count, 0);
    return true;
  }

  #word(): Uint8Array | undefined {
    if (this.#bulk < 0 && !this.#bulkHead()) return undefined;
    const length = this.#bulk;
    let word: Uint8Array;
    if (this.#long !== undefined) {
      if (this.#longFilled < length + 2) return undefined;
      if (this.#long[length] !== CR || this.#long[length + 1] !== LF) return this.#failUnterminated();
      word = this.#long.subarray(0, length);
      this.#long = undefined;
    } else {
      const start = this.#at;
      const end = start + length;
      if (end + 2 > this.#bytes.length) {
        if (length > OWN_BUFFER_BYTES) this.#startLong(length);
        return undefined;
      }
      if (this.#bytes[end] !== CR || this.#bytes[end + 1] !== LF) return this.#failUnterminated();
      word = this.#bytes.subarray(start, end);
      this.#at = end + 2;
    }
    this.#bulk = -1;
    return word;
  }

  #bulkHead(): boolean {
    if (this.#at >= this.#bytes.length) return false;
    const first = this.#bytes[this.#at]!;
    if (first !== DOLLAR) return this.#fail(`expected '$', got '${String.fromCharCode(first)}'`);
    const length = this.#length();
    if (length === INCOMPLETE) return false;
    if (length < 0 || length > this.#limits.requestBytesMax) return this.#fail("invalid bulk length");
    if (length > UNTRUSTED_BULK_BYTES_MAX && !this.isTrusted) return this.#fail("unauthenticated bulk length");
    this.#requestBytes += length;
    if (this.#requestBytes > this.#limits.requestBytesMax)
      return this.#fail(`a request may have at most ${this.#limits.requestBytesMax} bytes`);
    this.#bulk = length;
    return true;
  }

  /**
   * Parses the decimal length that follows the `*` or `$` at the current position. Returns the length, or `NEGATIVE`,
   * `INCOMPLETE` or `INVALID`. It advances the position only if the line is complete and valid.
   */
  #length(): number {
    const bytes = this.#bytes;
    let at = this.#at + 1;
    const isNegative = bytes[at] === MINUS;
    if (isNegative) at++;
    const first = at;
    let value = 0;
    for (; at < bytes.length && bytes[at] !== CR; at++) {
      const digit = bytes[at]! - 0x30;
      // Redis accepts no plus sign and no leading zeros.
      if (digit < 0 || digit > 9 || at - first >= DIGITS_MAX || (at > first && value === 0)) return INVALID;
      value = value * 10 + digit;
    }
    if (at + 1 >= bytes.length) return INCOMPLETE;
    if (at === first || bytes[at + 1] !== LF || (isNegative && value === 0)) return INVALID;
    this.#at = at + 2;
    return isNegative ? NEGATIVE : value;
  }

  #line(): boolean {
    const { inlineBytesMax } = this.#limits;
    const end = this.#bytes.indexOf(LF, this.#at);
    if ((end < 0 ? this.#bytes.length : end) - this.#at > inlineBytesMax) return this.#fail("too big inline request");
    if (end < 0) return false;
    const words = splitLine(this.#bytes.subarray(this.#at, end));
    if (words === undefined) return this.#fail("unbalanced quotes in request");
    this.#at = end + 1;
    this.#words = words;
    return true;
  }

  /** Moves the received part of a long word to its own buffer. */
  #startLong(length: number): void {
    const here = this.#bytes.subarray(this.#at);
    this.#long = Buffer.allocUnsafe(Math.min(length + 2, Math.max(2 * here.length, OWN_BUFFER_BYTES)));
    this.#long.set(here);
    this.#longFilled = here.length;
    this.#bytes = NO_BYTES;
    this.#at = 0;
  }

  /**
   * Appends received bytes to the buffer of the long bulk string that is arriving, and returns how many bytes of `piece` it has
   * taken. The buffer grows with the received bytes, not with the length that the client has announced.
   */
  #fill(piece: Uint8Array): number {
    const end = this.#bulk + 2;
    const taken = Math.min(end - this.#longFilled, piece.length);
    const filled = this.#longFilled + taken;
    let long = this.#long!;
    if (filled > long.length) {
      const larger = Buffer.allocUnsafe(Math.min(end, 2 * filled));
      larger.set(long.subarray(0, this.#longFilled));
      long = larger;
    }
    long.set(piece.subarray(0, taken), this.#longFilled);
    this.#long = long;
    this.#longFilled = filled;
    return taken;
  }

  #failUnterminated(): undefined {
    this.#fail("expected a line end after a bulk string");
  }

  #fail(message: string): false {
    this.error = `Protocol error: ${message}`;
    this.#bytes = NO_BYTES;
    this.#at = 0;
    this.#words = [];
    this.#long = undefined;
    return false;
  }
}

/**
 * Concatenates byte arrays into a new buffer. Unlike `Buffer.concat`, it does not allocate from Node.js's shared buffer pool,
 * because a view of one short word would keep a whole pool buffer in memory.
 */
function concatenated(parts: readonly Uint8Array[]): Uint8Array {
  const whole = Buffer.allocUnsafeSlow(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

function copiesOf(words: readonly Uint8Array[]): Uint8Array[] {
  const whole = concatenated(words);
  let at = 0;
  return words.map(({ length }) => whole.subarray(at, (at += length)));
}

const BLANKS: ReadonlySet<number> = new Set([0x20, 0x09, 0x0a, 0x0b, 0x0c, 0x0d]);
const ESCAPES: ReadonlyMap<number, number> = new Map(
  Object.entries({ n: 0x0a, r: 0x0d, t: 0x09, b: 0x08, a: 0x07 }).map(([letter, byte]) => [letter.charCodeAt(0), byte]),
);
const DOUBLE_QUOTE = 0x22;
const SINGLE_QUOTE = 0x27;
const BACKSLASH = 0x5c;
const LETTER_X = 0x78;

/**
 * Splits an inline request into words, in the notation of Redis: separated by blanks, optionally quoted, with escapes in double
 * quotes. Returns undefined if the quotes do not match. As in Redis, a zero byte ends the line.
 */
function splitLine(line: Uint8Array): Uint8Array[] | undefined {
  const zero = line.indexOf(0);
  const text = zero < 0 ? line : line.subarray(0, zero);
  const words: Uint8Array[] = [];
  let at = 0;
  for (;;) {
    while (BLANKS.has(text[at] ?? -1)) at++;
    if (at >= text.length) return words;
    const start = at;
    while (at < text.length && !BLANKS.has(text[at]!) && text[at] !== DOUBLE_QUOTE && text[at] !== SINGLE_QUOTE) at++;
    if (at >= text.length || BLANKS.has(text[at]!)) words.push(text.subarray(start, at));
    else {
      const quoted = readQuoted(text, start);
      if (quoted === undefined) return undefined;
      words.push(quoted.word);
      at = quoted.end;
    }
  }
}

/** Reads a word of an inline request that contains quotes. Returns undefined unless a closing quote ends the word. */
function readQuoted(text: Uint8Array, start: number): { readonly word: Uint8Array; readonly end: number } | undefined {
  const word: number[] = [];
  let quote = 0;
  let at = start;
  for (; at < text.length; at++) {
    const byte = text[at]!;
    if (quote === 0) {
      if (BLANKS.has(byte)) break;
      if (byte === DOUBLE_QUOTE || byte === SINGLE_QUOTE) quote = byte;
      else word.push(byte);
    } else if (byte === quote) {
      const after = text[at + 1];
      return after === undefined || BLANKS.has(after) ? { word: Uint8Array.from(word), end: at + 1 } : undefined;
    } else if (byte === BACKSLASH && quote === DOUBLE_QUOTE && at + 1 < text.length) {
      const escaped = text[++at]!;
      const code = escaped === LETTER_X ? hexByte(text, at + 1) : undefined;
      if (code === undefined) word.push(ESCAPES.get(escaped) ?? escaped);
      else {
        word.push(code);
        at += 2;
      }
    } else if (byte === BACKSLASH && quote === SINGLE_QUOTE && text[at + 1] === SINGLE_QUOTE) {
      word.push(SINGLE_QUOTE);
      at++;
    } else word.push(byte);
  }
  return quote === 0 ? { word: Uint8Array.from(word), end: at } : undefined;
}

function hexByte(text: Uint8Array, at: number): number | undefined {
  const digits = String.fromCharCode(text[at] ?? 0, text[at + 1] ?? 0);
  return /^[0-9a-f]{2}$/i.test(digits) ? Number.parseInt(digits, 16) : undefined;
}
