// Commands for the bits of strings. Bit 0 is the highest bit of the first byte.
import {
  type Arguments,
  type ByteString,
  byteString,
  bytesOf,
  type CommandFamily,
  FIRST_KEY,
  int64,
  integer,
  integerArgument,
  positionRange,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { bitfieldCommands, bitOffset } from "./bitfield.ts";

const BITS_IN_BYTE = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll("0", "").length);

interface BitRange {
  readonly first: number;
  readonly count: number;
}

/** Parses `start [end [BYTE | BIT]]` for a string of `length` bytes. */
function bitRange([from = "0", to, unitWord]: Arguments, length: number): BitRange {
  const start = integerArgument(from);
  const unit = word(unitWord ?? "byte");
  if (unit !== "bit" && unit !== "byte") throw syntaxError();
  const end = to === undefined ? -1 : integerArgument(to);
  const size = unit === "bit" ? 8 * length : length;
  const scale = unit === "bit" ? 1 : 8;
  // An end before the start of the string counts as its first position.
  const { first, count } = positionRange(start, end < -size ? 0 : end, size);
  return { first: scale * first, count: scale * count };
}

/**
 * Throws if the range arguments of a command such as BITCOUNT are invalid. It does not need the key's value, so a command can
 * call it before it reads the key, which is the order in which Redis reports errors.
 */
function checkRange(args: Arguments): void {
  if (args.length > 3) throw syntaxError();
  bitRange(args, 0);
}

/** The byte at a position, with the bits outside of the range replaced by `filler` (0 or 1). */
function byteWithin(value: ByteString, at: number, { first, count }: BitRange, filler: number): number {
  const before = Math.max(0, first - 8 * at);
  const after = Math.max(0, 8 * (at + 1) - first - count);
  const outside = ~((0xff >>> before) & (0xff << after)) & 0xff;
  const byte = value.charCodeAt(at);
  return filler === 0 ? byte & ~outside : byte | outside;
}

/**
 * The bytes that a plain loop over a string processes in one step. `COMBINED_BYTES_PER_STEP` applies to a loop that also calls a
 * function for each byte.
 */
const LOOP_BYTES_PER_STEP = 64;
const COMBINED_BYTES_PER_STEP = 32;

function countBits(value: ByteString, range: BitRange): number {
  if (range.count === 0) return 0;
  const first = Math.floor(range.first / 8);
  const last = Math.floor((range.first + range.count - 1) / 8);
  let bits = BITS_IN_BYTE[byteWithin(value, first, range, 0)]!;
  for (let at = first + 1; at < last; at++) bits += BITS_IN_BYTE[value.charCodeAt(at)]!;
  return last > first ? bits + BITS_IN_BYTE[byteWithin(value, last, range, 0)]! : bits;
}

/** The position of the first bit with this value in a range, or undefined. */
function findBit(value: ByteString, range: BitRange, bit: number): number | undefined {
  const without = bit === 1 ? 0 : 0xff;
  const end = range.first + range.count;
  for (let at = Math.floor(range.first / 8); 8 * at < end; at++) {
    if (value.charCodeAt(at) === without) continue;
    const byte = byteWithin(value, at, range, 1 - bit);
    if (byte !== without) return 8 * at + Math.clz32(byte ^ without) - 24;
  }
  return undefined;
}

type Combine = (left: number, right: number) => number;

const and: Combine = (left, right) => left & right;
const or: Combine = (left, right) => left | right;
const xor: Combine = (left, right) => left ^ right;
const andNot: Combine = (left, right) => left & ~right;

/** Combines strings byte by byte with a commutative operation. Shorter strings are padded with zeros. */
function combineStrings(values: readonly ByteString[], combine: Combine): ByteString {
  const [longest = "", ...others] = values.toSorted((left, right) => right.length - left.length);
  const result = bytesOf(longest);
  for (const other of others) {
    for (let at = 0; at < other.length; at++) result[at] = combine(result[at]!, other.charCodeAt(at));
  }
  if (combine === and) result.fill(0, (others.at(-1) ?? longest).length);
  return byteString(result);
}

/** Combines the first string with the union of the other ones. */
function againstOthers([first = "", ...others]: readonly ByteString[], combine: Combine): ByteString {
  const result = bytesOf(combineStrings(others, or).padEnd(first.length, "\0"));
  for (let at = 0; at < result.length; at++)
    result[at] = combine(at < first.length ? first.charCodeAt(at) : 0, result[at]!);
  return byteString(result);
}

/** Returns the bits that are set in exactly one of the strings. */
function inOneString(values: readonly ByteString[]): ByteString {
  const length = values.reduce((max, value) => Math.max(max, value.length), 0);
  const once = new Uint8Array(length);
  const twice = new Uint8Array(length);
  for (const value of values)
    for (let at = 0; at < value.length; at++) {
      twice[at] = twice[at]! | (once[at]! & value.charCodeAt(at));
      once[at] = (once[at]! | value.charCodeAt(at)) & ~twice[at]!;
    }
  return byteString(once);
}

const OPERATIONS = new Map<string, (values: readonly ByteString[]) => ByteString>([
  ["and", (values) => combineStrings(values, and)],
  ["or", (values) => combineStrings(values, or)],
  ["xor", (values) => combineStrings(values, xor)],
  ["not", ([value]) => byteString(bytesOf(value!).map((byte) => ~byte))],
  ["diff", (values) => againstOthers(values, andNot)],
  ["diff1", (values) => againstOthers(values, (first, others) => andNot(others, first))],
  ["andor", (values) => againstOthers(values, and)],
  ["one", inOneString],
]);
const WITH_TWO_SOURCES = ["diff", "diff1", "andor"];

export const bitCommands: CommandFamily = {
  name: "bitmap",
  title: "Bits",
  commands: [
    ...bitfieldCommands,
    {
      name: "BITCOUNT",
      arity: -2,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary:
        "Returns the number of bits that are 1. A range counts bytes, or bits with BIT, and includes both positions.",
      syntax: "BITCOUNT key [start end [BYTE | BIT]]",
      examples: [
        { run: "SET word foobar", reply: "OK" },
        { run: "BITCOUNT word", reply: "(integer) 26" },
        { run: "BITCOUNT word 1 1", reply: "(integer) 6" },
        { run: "BITCOUNT word 5 30 BIT", reply: "(integer) 17" },
      ],
      run({ meter, keys }, [key, ...range]) {
        if (range.length === 1 || range.length > 3) throw syntaxError();
        const [start = 0, end = -1] = range.slice(0, 2).map((arg) => integerArgument(arg));
        checkRange(range);
        const value = keys.readString(key!);
        if (value === undefined) return integer(0);
        meter.chargeScan(value.length, LOOP_BYTES_PER_STEP);
        if (start < 0 && end < 0 && start > end) return integer(0);
        return integer(countBits(value, bitRange(range, value.length)));
      },
    },
    {
      name: "BITOP",
      arity: -4,
      flags: ["write", "grows"],
      keys: { first: 2, last: -1, step: 1 },
      summary:
        "Combines strings bit by bit, stores the result in `destkey` and returns its length. Shorter strings continue with zeros. NOT takes one string. DIFF keeps the bits of the first string that no other has, DIFF1 those of the others that the first lacks, ANDOR those of the first that another has too, and ONE those that exactly one string has.",
      syntax: "BITOP <AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key [key ...]",
      examples: [
        { run: "MSET a abc b ab", reply: "OK" },
        { run: "BITOP AND both a b", reply: "(integer) 3" },
        { run: "GET both", reply: '"ab\\x00"' },
      ],
      run({ meter, keys }, [operation, target, ...sources]) {
        const name = word(operation);
        const combine = OPERATIONS.get(name);
        if (combine === undefined) throw syntaxError();
        if (WITH_TWO_SOURCES.includes(name) && sources.length < 2) throw errors.bitopTwoSources(name.toUpperCase());
        if (name === "not" && sources.length !== 1) throw errors.bitopNotSources();
        const values = sources.map((source) => keys.readString(source) ?? "");
        meter.chargeScan(
          values.reduce((bytes, { length }) => bytes + length, 0),
          COMBINED_BYTES_PER_STEP,
        );
        const result = combine(values);
        if (result !== "") keys.writeString(target!, result, "set");
        else if (keys.read(target!) !== undefined) keys.remove(target!, "del");
        return integer(result.length);
      },
    },
    {
      name: "BITPOS",
      arity: -3,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary:
        "Returns the position of the first bit that is 0 or 1; -1 if there is none. Without an end, the string continues with zeros.",
      syntax: "BITPOS key bit [start [end [BYTE | BIT]]]",
      examples: [
        { run: 'SET flags "\\xff\\xf0"', reply: "OK" },
        { run: "BITPOS flags 0", reply: "(integer) 12" },
        { run: "BITPOS flags 0 0 0", reply: "(integer) -1" },
        { run: "BITPOS flags 1 13 -1 BIT", reply: "(integer) -1" },
      ],
      run({ meter, keys }, [key, wanted, ...range]) {
        const bit = integerArgument(wanted!);
        if (bit !== 0 && bit !== 1) throw errors.bitArgument();
        checkRange(range);
        const value = keys.readString(key!);
        if (value === undefined) return integer(bit === 1 ? -1 : 0);
        meter.chargeScan(value.length, LOOP_BYTES_PER_STEP);
        const within = bitRange(range, value.length);
        const found = findBit(value, within, bit);
        const isOpen = bit === 0 && range.length < 2 && within.count > 0;
        return integer(found ?? (isOpen ? 8 * value.length : -1));
      },
    },
    {
      name: "GETBIT",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary: "Returns a bit of a string; 0 beyond its end.",
      syntax: "GETBIT key offset",
      examples: [
        { run: "SETBIT seen 7 1", reply: "(integer) 0" },
        { run: "GETBIT seen 7", reply: "(integer) 1" },
        { run: "GETBIT seen 1000", reply: "(integer) 0" },
      ],
      run(context, [key, position]) {
        const offset = bitOffset(context, position!);
        return integer(bitAt(context.keys.readString(key!) ?? "", offset));
      },
    },
    {
      name: "SETBIT",
      arity: 4,
      flags: ["write", "grows"],
      keys: FIRST_KEY,
      summary: "Sets a bit of a string and returns its previous value. A short string is extended with zeros.",
      syntax: "SETBIT key offset value",
      examples: [
        { run: "SETBIT seen 7 1", reply: "(integer) 0" },
        { run: "SETBIT seen 7 0", reply: "(integer) 1" },
        { run: "STRLEN seen", reply: "(integer) 1" },
      ],
      run(context, [key, position, bitWord]) {
        const { keys } = context;
        const offset = bitOffset(context, position!);
        const bit = int64(bitWord!, errors.notABit);
        if (bit !== 0n && bit !== 1n) throw errors.notABit();
        const entry = keys.readAs(key!, "string");
        const value = entry?.body ?? "";
        const at = Math.floor(offset / 8);
        const before = bitAt(value, offset);
        if (at < value.length && before === Number(bit)) return integer(before);
        const mask = 0x80 >>> (offset % 8);
        const byte = at < value.length ? value.charCodeAt(at) : 0;
        const changed = String.fromCharCode(bit === 1n ? byte | mask : byte & ~mask);
        const after = value.slice(0, at).padEnd(at, "\0") + changed + value.slice(at + 1);
        keys.writeString(key!, after, "setbit", entry?.expireAt);
        return integer(before);
      },
    },
  ],
};

function bitAt(value: ByteString, offset: number): number {
  const at = Math.floor(offset / 8);
  return at < value.length ? (value.charCodeAt(at) >>> (7 - (offset % 8))) & 1 : 0;
}
