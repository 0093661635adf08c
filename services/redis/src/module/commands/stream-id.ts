// IDs of stream entries: milliseconds and a sequence number, each with 64 bits. They are kept as 16 bytes, so that IDs
// sort as bytes.
import { type ByteString, readU48, U48_MAX, u48, untilZero } from "@quorate/machine";
import { errors } from "../errors.ts";

/** The ID of a stream entry as 16 big-endian bytes: the milliseconds, then the sequence number. */
export type StreamId = ByteString;

const HALF_BYTES = 8;
const U64_MAX = 2n ** 64n - 1n;
/** The maximum length of an ID's text that Redis parses. */
const TEXT_MAX = 127;

export const LOWEST_ID: StreamId = "\0".repeat(2 * HALF_BYTES);
export const HIGHEST_ID: StreamId = "\xff".repeat(2 * HALF_BYTES);
const LOWEST_SEQUENCE = LOWEST_ID.slice(HALF_BYTES);
const HIGHEST_SEQUENCE = HIGHEST_ID.slice(HALF_BYTES);

/** The lowest ID with this time. */
export function idAt(ms: number): StreamId {
  return packHalf(ms) + LOWEST_SEQUENCE;
}

export const idOf = (ms: number, sequence: number): StreamId => packHalf(ms) + packHalf(sequence);

export function formatId(id: StreamId): ByteString {
  return `${readHalf(id, 0)}-${readHalf(id, HALF_BYTES)}`;
}

/** The next ID, or undefined after the highest one. */
export function nextId(id: StreamId): StreamId | undefined {
  return shifted(id, 0xff, 1, "\0");
}

/** The previous ID, or undefined before the lowest one. */
export function previousId(id: StreamId): StreamId | undefined {
  return shifted(id, 0, -1, "\xff");
}

/** Returns the ID that results from adding `ms` to the time and `sequence` to the sequence number. */
export function movedId(id: StreamId, ms: bigint, sequence: bigint): StreamId {
  return packHalf(readU64(id, 0) + ms) + packHalf(readU64(id, HALF_BYTES) + sequence);
}

/** The differences of time and sequence number between two IDs. */
export function idDistance(from: StreamId, to: StreamId): readonly [ms: bigint, sequence: bigint] {
  return [readU64(to, 0) - readU64(from, 0), readU64(to, HALF_BYTES) - readU64(from, HALF_BYTES)];
}

export function isSameTime(left: StreamId, right: StreamId): boolean {
  return left.slice(0, HALF_BYTES) === right.slice(0, HALF_BYTES);
}

/**
 * Parses a stream ID of the form `ms` or `ms-sequence`. `missing` says whether an omitted sequence number is the lowest or the
 * highest one.
 */
export function parseId(arg: ByteString, missing: "lowest" | "highest" = "lowest"): StreamId {
  const id = findId(arg, missing);
  if (id === undefined) throw errors.invalidStreamId();
  return id;
}

/** Parses an ID like `parseId`, but returns undefined if the text is not an ID. */
export function findId(arg: ByteString, missing: "lowest" | "highest" = "lowest"): StreamId | undefined {
  if (arg.length > TEXT_MAX) return undefined;
  const text = untilZero(arg);
  const dash = text.indexOf("-");
  const time = parseHalf(dash < 0 ? text : text.slice(0, dash));
  const rest = missing === "lowest" ? LOWEST_SEQUENCE : HIGHEST_SEQUENCE;
  const sequence = dash < 0 ? rest : parseHalf(text.slice(dash + 1));
  return time === undefined || sequence === undefined ? undefined : time + sequence;
}

/**
 * Parses the ID that XADD is given for a new entry. For the form `ms-*`, `isComplete` is false, which means that the stream must
 * choose the sequence number.
 */
export function parseNewId(arg: ByteString): { readonly id: StreamId; readonly isComplete: boolean } {
  return arg.endsWith("-*")
    ? { id: parseId(arg.slice(0, -2)), isComplete: false }
    : { id: parseId(arg), isComplete: true };
}

/**
 * Parses the start or the end of a range of stream entries, and returns it as an inclusive ID. The argument is an ID, `-` or `+`,
 * and the prefix `(` excludes the ID. For an ID without a sequence number, the range includes all entries of that millisecond.
 */
export function parseBound(arg: ByteString, end: "start" | "end"): StreamId {
  const missing = end === "start" ? "lowest" : "highest";
  if (arg.startsWith("(") && arg.length > 1) {
    const id = parseId(arg.slice(1), missing);
    const inside = end === "start" ? nextId(id) : previousId(id);
    if (inside === undefined) throw errors.intervalId(end);
    return inside;
  }
  return parseIdOrEdge(arg, missing);
}

/** Parses a stream ID, or `-` or `+`, which stand for the lowest and the highest possible ID. */
export function parseIdOrEdge(arg: ByteString, missing: "lowest" | "highest" = "lowest"): StreamId {
  const text = untilZero(arg);
  return text === "-" ? LOWEST_ID : text === "+" ? HIGHEST_ID : parseId(arg, missing);
}

function shifted(id: StreamId, carry: number, by: 1 | -1, filler: ByteString): StreamId | undefined {
  for (let last = id.length - 1; last >= 0; last--) {
    const byte = id.charCodeAt(last);
    if (byte !== carry) return id.slice(0, last) + String.fromCharCode(byte + by) + filler.repeat(id.length - 1 - last);
  }
  return undefined;
}

function parseHalf(text: ByteString): ByteString | undefined {
  if (!/^\+?[0-9]+$/.test(text)) return undefined;
  if (text.length <= 14) return packHalf(Number(text));
  const digits = text.replace(/^\+?0*/, "");
  if (digits.length > 20) return undefined;
  const value = BigInt(digits);
  return value > U64_MAX ? undefined : packHalf(value);
}

function packHalf(value: number | bigint): ByteString {
  if (value >= 0 && value <= U48_MAX) return `\0\0${u48(Number(value))}`;
  const high = Number(BigInt.asUintN(64, BigInt(value)) >> 48n);
  return String.fromCharCode(high >>> 8, high & 0xff) + u48(Number(BigInt.asUintN(48, BigInt(value))));
}

const readU64 = (id: StreamId, offset: number): bigint => BigInt(readHalf(id, offset));

function readHalf(id: StreamId, offset: number): number | bigint {
  const high = (id.charCodeAt(offset) << 8) | id.charCodeAt(offset + 1);
  const low = readU48(id, offset + 2);
  return high === 0 ? low : (BigInt(high) << 48n) + BigInt(low);
}
