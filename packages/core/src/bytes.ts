// Byte strings as hexadecimal and as UTF-8 text. Uses neither Buffer nor TextEncoder, so that core runs without a host.

const DIGITS = Array.from("0123456789abcdef", (digit) => digit.charCodeAt(0));
const HIGH: Uint8Array = Uint8Array.from({ length: 256 }, (_, byte) => DIGITS[byte >> 4]!);
const LOW: Uint8Array = Uint8Array.from({ length: 256 }, (_, byte) => DIGITS[byte & 15]!);

/**
 * The number of bytes that `toHex` converts with one call of `String.fromCharCode`. With this size, the hex text of a 32-byte
 * digest takes a single call, so V8 stores it as one flat string instead of a concatenation of parts.
 */
const CHUNK_BYTES = 32;

/** Encodes bytes as lower-case hex. */
export function toHex(bytes: Uint8Array): string {
  let text = "";
  for (let start = 0; start < bytes.length; start += CHUNK_BYTES) {
    const end = Math.min(bytes.length, start + CHUNK_BYTES);
    const codes = new Array<number>(2 * (end - start));
    let next = 0;
    for (let at = start; at < end; at++) {
      codes[next++] = HIGH[bytes[at]!]!;
      codes[next++] = LOW[bytes[at]!]!;
    }
    text += String.fromCharCode.apply(undefined, codes);
  }
  return text;
}

/** Decodes lower- or upper-case hex. Does not validate: never pass text from a peer. */
export function fromHex(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length >> 1);
  for (let index = 0; index < bytes.length; index++)
    bytes[index] = (digitOf(text.charCodeAt(2 * index)) << 4) | digitOf(text.charCodeAt(2 * index + 1));
  return bytes;
}

/**
 * Returns the value of a hex digit, given its character code. The low four bits of a letter, in either case, are its value minus
 * nine.
 */
function digitOf(code: number): number {
  return (code & 15) + (code > 57 ? 9 : 0);
}

const POOL_BYTES = 8192;
let pool = new ArrayBuffer(POOL_BYTES);
let poolUsed = 0;

/**
 * Allocates zero-filled bytes. Short arrays share an `ArrayBuffer`, because allocating and freeing a buffer takes longer than
 * encoding a short message. The shared buffer stays in memory as long as any of its arrays does.
 */
export function allocateBytes(length: number): Uint8Array {
  if (length > POOL_BYTES / 4) return new Uint8Array(length);
  if (poolUsed + length > POOL_BYTES) {
    pool = new ArrayBuffer(POOL_BYTES);
    poolUsed = 0;
  }
  poolUsed += length;
  return new Uint8Array(pool, poolUsed - length, length);
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = allocateBytes(length);
  let offset = 0;
  for (const part of parts) {
    joined.set(part, offset);
    offset += part.length;
  }
  return joined;
}

export function equalBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false;
  for (let index = 0; index < left.length; index++) if (left[index] !== right[index]) return false;
  return true;
}

/** Encodes text as UTF-8. A lone surrogate becomes U+FFFD, as with TextEncoder. */
export function encodeUtf8(text: string): Uint8Array {
  const bytes: number[] = [];
  for (const character of text) {
    let point = character.codePointAt(0)!;
    if (point >= 0xd800 && point <= 0xdfff) point = 0xfffd;
    if (point < 0x80) bytes.push(point);
    else if (point < 0x800) bytes.push(0xc0 | (point >> 6), continuation(point));
    else if (point < 0x10000) bytes.push(0xe0 | (point >> 12), continuation(point >> 6), continuation(point));
    else {
      bytes.push(0xf0 | (point >> 18), continuation(point >> 12), continuation(point >> 6), continuation(point));
    }
  }
  return Uint8Array.from(bytes);
}

/** Decodes UTF-8. Returns undefined unless the bytes are well-formed and in shortest form. */
export function decodeUtf8(bytes: Uint8Array): string | undefined {
  let text = "";
  const points: number[] = [];
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at]!;
    const length =
      first < 0x80 ? 1 : first >> 5 === 0b110 ? 2 : first >> 4 === 0b1110 ? 3 : first >> 3 === 0b11110 ? 4 : 0;
    if (length === 0 || at + length > bytes.length) return undefined;
    let point = length === 1 ? first : first & (0x7f >> length);
    for (let next = 1; next < length; next++) {
      const byte = bytes[at + next]!;
      if (byte >> 6 !== 0b10) return undefined;
      point = (point << 6) | (byte & 0x3f);
    }
    if (point < CODE_POINT_MIN[length]! || point > 0x10ffff || (point >= 0xd800 && point <= 0xdfff)) return undefined;
    if (points.push(point) === POINTS_AT_ONCE) text += String.fromCodePoint(...points.splice(0));
    at += length;
  }
  return text + String.fromCodePoint(...points);
}

/**
 * The number of code points that are appended to the decoded string in one batch. Batching saves memory, because V8 keeps 32
 * bytes for each append to a string.
 */
const POINTS_AT_ONCE = 4096;

/** The smallest code point that needs each length of UTF-8 sequence, indexed by that length in bytes. */
const CODE_POINT_MIN: readonly number[] = [0, 0, 0x80, 0x800, 0x10000];

function continuation(point: number): number {
  return 0x80 | (point & 0x3f);
}
