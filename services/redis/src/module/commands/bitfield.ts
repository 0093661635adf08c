// BITFIELD: integers of 1 to 64 bits at any bit offset of a string.
import {
  type Arguments,
  array,
  type ByteString,
  byteString,
  bytesOf,
  type CommandContext,
  type CommandDefinition,
  FIRST_KEY,
  int64,
  integer,
  kernelErrors,
  NULL,
  parseInt64,
  type Reply,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";

/**
 * Parses a bit offset, which must be within the longest allowed string. If `width` is given, `#n` is the offset of the n-th field
 * of that width.
 */
export function bitOffset({ config }: CommandContext, arg: ByteString, width?: number): number {
  const counted = width !== undefined && arg.startsWith("#");
  const position = parseInt64(counted ? arg.slice(1) : arg);
  const offset = Number(position ?? -1n) * (counted ? width : 1);
  if (offset < 0 || offset >= 8 * config.valueBytesMax) throw errors.bitOffset();
  return offset;
}

interface Field {
  readonly offset: number;
  readonly width: number;
  readonly signed: boolean;
}

type Overflow = "wrap" | "sat" | "fail";

interface Operation extends Field {
  readonly name: "get" | "set" | "incrby";
  readonly amount: bigint;
  readonly overflow: Overflow;
}

function parseOperations(context: CommandContext, args: Arguments): readonly Operation[] {
  const operations: Operation[] = [];
  let overflow: Overflow = "wrap";
  for (let at = 0; at < args.length;) {
    const name = word(args[at]);
    const left = args.length - at - 1;
    if (name === "overflow" && left >= 1) {
      overflow = overflowArgument(args[at + 1]!);
      at += 2;
    } else if ((name === "get" && left >= 2) || ((name === "set" || name === "incrby") && left >= 3)) {
      const type = fieldType(args[at + 1]!);
      const offset = bitOffset(context, args[at + 2]!, type.width);
      const amount = name === "get" ? 0n : int64(args[at + 3]!);
      operations.push({ name, ...type, offset, amount, overflow });
      at += name === "get" ? 3 : 4;
    } else throw syntaxError();
  }
  return operations;
}

function overflowArgument(arg: ByteString): Overflow {
  const overflow = word(arg);
  if (overflow === "wrap" || overflow === "sat" || overflow === "fail") return overflow;
  throw errors.overflowType();
}

/**
 * Parses the type of a BITFIELD field: `i` (signed) or `u` (unsigned), followed by the width in bits. An unsigned field has at
 * most 63 bits, because integer replies are signed 64-bit numbers.
 */
function fieldType(arg: ByteString): { readonly signed: boolean; readonly width: number } {
  const signed = arg.startsWith("i");
  const width = Number(parseInt64(arg.slice(1)) ?? 0);
  if ((!signed && !arg.startsWith("u")) || width < 1 || width > (signed ? 64 : 63)) throw errors.bitfieldType();
  return { signed, width };
}

/**
 * A copy of the part of a string value that a BITFIELD command reads and changes. Bit offsets count from the start of the whole
 * string, not of this part.
 */
class Window {
  readonly #bytes: Uint8Array;
  readonly #start: number;

  /** Wraps `bytes`, whose first byte is at position `start` of the string. */
  constructor(bytes: Uint8Array, start: number) {
    this.#bytes = bytes;
    this.#start = start;
  }

  read({ offset, width, signed }: Field): bigint {
    const { first, last } = this.#span(offset, width);
    const value = this.#word(first, last) >> BigInt(8 * (last + 1) - offset - width);
    return signed ? BigInt.asIntN(width, value) : BigInt.asUintN(width, value);
  }

  write({ offset, width }: Field, value: bigint): void {
    const { first, last } = this.#span(offset, width);
    const shift = BigInt(8 * (last + 1) - offset - width);
    const mask = BigInt.asUintN(width, -1n) << shift;
    let rest = (this.#word(first, last) & ~mask) | (BigInt.asUintN(width, value) << shift);
    for (let at = last; at >= first; at--) {
      this.#bytes[at - this.#start] = Number(rest & 0xffn);
      rest >>= 8n;
    }
  }

  #span(offset: number, width: number): { readonly first: number; readonly last: number } {
    return { first: Math.floor(offset / 8), last: Math.floor((offset + width - 1) / 8) };
  }

  /**
   * Returns the string's bytes from `first` to `last`, inclusive, as a big-endian number. Bytes outside the part that this object
   * holds are read as 0.
   */
  #word(first: number, last: number): bigint {
    let value = 0n;
    for (let at = first; at <= last; at++) value = (value << 8n) | BigInt(this.#bytes[at - this.#start] ?? 0);
    return value;
  }
}

/**
 * Applies the operation's OVERFLOW mode to a value. Returns the value to store, or undefined if it does not fit and the mode is
 * FAIL.
 */
function fitted({ signed, width, overflow }: Operation, value: bigint): bigint | undefined {
  const max = (1n << BigInt(signed ? width - 1 : width)) - 1n;
  const min = signed ? -max - 1n : 0n;
  if (value >= min && value <= max) return value;
  if (overflow === "fail") return undefined;
  if (overflow === "sat") return value > max ? max : min;
  return signed ? BigInt.asIntN(width, value) : BigInt.asUintN(width, value);
}

/**
 * Executes one GET, SET or INCRBY operation of BITFIELD, and returns its reply. The reply is null if the new value does not fit
 * and the OVERFLOW mode is FAIL.
 */
function execute(window: Window, operation: Operation): Reply {
  const before = window.read(operation);
  if (operation.name === "get") return integer(before);
  const { name, signed, amount } = operation;
  // SET converts a negative number for an unsigned field to a large one, so SAT stores the maximum.
  const wanted = name === "incrby" ? before + amount : signed ? amount : BigInt.asUintN(64, amount);
  const after = fitted(operation, wanted);
  if (after === undefined) return NULL;
  window.write(operation, after);
  return integer(name === "set" ? before : after);
}

const OPERATION_STEPS = 12;

function bitfield(context: CommandContext, key: ByteString, operations: readonly Operation[]): Reply {
  const { keys, config } = context;
  const entry = keys.readAs(key, "string");
  const value = entry?.body ?? "";
  const written = operations.filter(({ name }) => name !== "get");
  const length = Math.max(value.length, ...bytesNeeded(written));
  if (length > config.valueBytesMax) throw kernelErrors.stringTooLong();
  const start = operations.reduce((least, { offset }) => Math.min(least, Math.floor(offset / 8)), length);
  const end = Math.min(length, Math.max(start, ...bytesNeeded(operations)));
  context.meter.chargeScan(end - start);
  context.meter.step(OPERATION_STEPS * operations.length);
  const before = value.slice(start, end).padEnd(end - start, "\0");
  const bytes = bytesOf(before);
  const window = new Window(bytes, start);
  const replies = operations.map((operation) => execute(window, operation));
  const after = byteString(bytes);
  if (length > value.length || after !== before)
    keys.writeString(
      key,
      value.slice(0, start).padEnd(start, "\0") + after + value.slice(end),
      "setbit",
      entry?.expireAt,
    );
  return array(replies);
}

/**
 * Returns the length in bytes that a string must have to contain all these BITFIELD fields. The result is a list with that one
 * number, or an empty list if there are no fields.
 */
function bytesNeeded(fields: readonly Field[]): readonly number[] {
  let last = -1;
  for (const { offset, width } of fields) last = Math.max(last, offset + width - 1);
  return last < 0 ? [] : [Math.floor(last / 8) + 1];
}

export const bitfieldCommands: readonly CommandDefinition[] = [
  {
    name: "BITFIELD",
    arity: -2,
    flags: ["write", "grows"],
    keys: FIRST_KEY,
    summary:
      "Reads and changes integers inside a string. A type is `i` or `u` and the number of bits. The offset `#n` is the n-th field of that type. OVERFLOW applies to the operations after it; with FAIL, an operation that overflows returns null.",
    syntax:
      "BITFIELD key [GET type offset | [OVERFLOW <WRAP | SAT | FAIL>] <SET type offset value | INCRBY type offset increment> ...]",
    examples: [
      { run: "BITFIELD stats SET u8 #0 200 INCRBY u8 #1 5", reply: "1) (integer) 0\n2) (integer) 5" },
      { run: "BITFIELD stats OVERFLOW SAT INCRBY u8 #0 100 GET u4 0", reply: "1) (integer) 255\n2) (integer) 15" },
      { run: "BITFIELD stats OVERFLOW FAIL INCRBY u8 #0 1", reply: "1) (nil)" },
    ],
    run: (context, [key, ...args]) => bitfield(context, key!, parseOperations(context, args)),
  },
  {
    name: "BITFIELD_RO",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: FIRST_KEY,
    summary: "Returns integers inside a string. Same as BITFIELD with GET.",
    syntax: "BITFIELD_RO key [GET type offset [GET type offset ...]]",
    examples: [
      { run: "SET word foobar", reply: "OK" },
      { run: "BITFIELD_RO word GET u8 0 GET i8 #1", reply: "1) (integer) 102\n2) (integer) 111" },
    ],
    run(context, [key, ...args]) {
      const operations = parseOperations(context, args);
      if (operations.some(({ name }) => name !== "get")) throw errors.bitfieldReadonly();
      return bitfield(context, key!, operations);
    },
  },
];
