// Redis's forms for small collections, inside of dumps: listpacks, ziplists (before version 7.0) and integer sets.
import type { ByteString } from "@quorate/machine";
import { errors } from "../errors.ts";
import { ByteReader, type DumpReader } from "./reader.ts";

const LISTPACK_HEADER_BYTES = 6;
const END = 0xff;

/** Reads the elements of a listpack. Integers become decimal text. */
export function readListpack(dump: DumpReader): readonly ByteString[] {
  const bytes = dump.string();
  const reader = new ByteReader(bytes);
  if (reader.unsigned(4) !== bytes.length) throw errors.badFormat();
  const count = reader.unsigned(2);
  const elements: ByteString[] = [];
  for (let first = reader.byte(); first !== END; first = reader.byte()) {
    dump.count();
    const { element, size } = listpackElement(reader, first);
    elements.push(element);
    reader.take(backLengthBytes(size));
  }
  // The highest count stands for an unknown one.
  if (!reader.done || (count !== elements.length && count !== 0xffff)) throw errors.badFormat();
  return elements;
}

interface Element {
  readonly element: ByteString;
  /** The encoded size of the element in bytes, including its encoding prefix. */
  readonly size: number;
}

function listpackElement(reader: ByteReader, first: number): Element {
  const text = (codeBytes: number, length: number): Element => ({
    element: reader.take(length),
    size: codeBytes + length,
  });
  if (first < 0x80) return { element: String(first), size: 1 };
  if (first < 0xc0) return text(1, first & 63);
  if (first < 0xe0) {
    const value = (first & 31) * 256 + reader.byte();
    return { element: String(value < 4096 ? value : value - 8192), size: 2 };
  }
  if (first < 0xf0) return text(2, (first & 15) * 256 + reader.byte());
  if (first === 0xf0) return text(5, reader.unsigned(4));
  const integer = [2, 3, 4, 8][first - 0xf1];
  if (integer === undefined) throw errors.badFormat();
  return { element: reader.signed(integer), size: 1 + integer };
}

/**
 * Returns the number of bytes of the back-length field for an element of `size` bytes. In a listpack, this field follows each
 * element, so that the list can be read backwards.
 */
function backLengthBytes(size: number): number {
  if (size < 128) return 1;
  if (size < 16_383) return 2;
  if (size < 2_097_151) return 3;
  return size < 268_435_455 ? 4 : 5;
}

function backLength(size: number): ByteString {
  let text = String.fromCharCode(size % 128);
  let rest = Math.floor(size / 128);
  for (let left = backLengthBytes(size) - 1; left > 0; left--) {
    // All bytes but the first have their high bit set.
    text = String.fromCharCode(rest % 128) + String.fromCharCode(text.charCodeAt(0) | 128) + text.slice(1);
    rest = Math.floor(rest / 128);
  }
  return text;
}

/** Encodes strings and integers as a listpack. Redis requires integers in some places of a stream. */
export function writeListpack(elements: readonly (ByteString | bigint)[]): ByteString {
  const parts = elements.map((element) => {
    const code = typeof element === "bigint" ? integerCode(element) : textCode(element.length) + element;
    return code + backLength(code.length);
  });
  const content = parts.join("");
  const count = Math.min(elements.length, 0xffff);
  const size = LISTPACK_HEADER_BYTES + content.length + 1;
  return `${littleEndian(size, 4)}${littleEndian(count, 2)}${content}\xff`;
}

/**
 * Encodes an integer. A small one must have the short form: XTRIM of Redis rewrites the flags of an entry in that form, and crashes
 * if the size of the listpack changes.
 */
const integerCode = (value: bigint): ByteString =>
  value >= 0n && value < 128n ? String.fromCharCode(Number(value)) : `\xf4${littleEndian(value, 8)}`;

function textCode(length: number): ByteString {
  if (length < 64) return String.fromCharCode(0x80 | length);
  if (length < 4096) return String.fromCharCode(0xe0 | (length >>> 8), length & 0xff);
  return `\xf0${littleEndian(length, 4)}`;
}

export function littleEndian(value: number | bigint, length: number): ByteString {
  let text = "";
  for (let rest = BigInt(value), at = 0; at < length; at++, rest >>= 8n)
    text += String.fromCharCode(Number(rest & 0xffn));
  return text;
}

const ZIPLIST_HEADER_BYTES = 10;

/** Reads the elements of a ziplist. Integers become decimal text. */
export function readZiplist(dump: DumpReader): readonly ByteString[] {
  const bytes = dump.string();
  const reader = new ByteReader(bytes);
  if (reader.unsigned(4) !== bytes.length) throw errors.badFormat();
  reader.take(ZIPLIST_HEADER_BYTES - 4);
  const elements: ByteString[] = [];
  // Each element starts with the size of the previous one.
  for (let before = reader.byte(); before !== END; before = reader.byte()) {
    dump.count();
    if (before === 0xfe) reader.take(4);
    elements.push(ziplistElement(reader));
  }
  if (!reader.done) throw errors.badFormat();
  return elements;
}

const ZIPLIST_INTEGERS: ReadonlyMap<number, number> = new Map([
  [0xc0, 2],
  [0xd0, 4],
  [0xe0, 8],
  [0xf0, 3],
  [0xfe, 1],
]);

function ziplistElement(reader: ByteReader): ByteString {
  const first = reader.byte();
  if (first < 0x40) return reader.take(first);
  if (first < 0x80) return reader.take((first & 63) * 256 + reader.byte());
  if (first === 0x80) return reader.take(reader.bigEndian(4));
  const integer = ZIPLIST_INTEGERS.get(first);
  if (integer !== undefined) return reader.signed(integer);
  if (first < 0xf1 || first > 0xfd) throw errors.badFormat();
  return String((first & 15) - 1);
}

/** Reads the members of an integer set. */
export function readIntegerSet(dump: DumpReader): readonly ByteString[] {
  const bytes = dump.string();
  const reader = new ByteReader(bytes);
  const width = reader.unsigned(4);
  const count = reader.unsigned(4);
  if (![2, 4, 8].includes(width) || bytes.length !== 8 + width * count) throw errors.badFormat();
  dump.count(count);
  return Array.from({ length: count }, () => reader.signed(width));
}
