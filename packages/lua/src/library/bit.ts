// The `bit` library: operations on signed 32-bit integers.
import type { Runtime } from "../runtime.ts";
import type { LuaTable } from "../table.ts";
import { type Arguments, type LibraryFunction, library } from "./arguments.ts";

/** Returns the argument at `position`, rounded to an integer and reduced to its lowest 32 bits. */
function bits(args: Arguments, position: number): number {
  const value = args.number(position);
  const rounded = Math.round(value);
  // Ties go to even, as in the library that Redis uses.
  return (rounded - value === 0.5 && rounded % 2 !== 0 ? rounded - 1 : rounded) | 0;
}

const fold =
  (combine: (a: number, b: number) => number): LibraryFunction =>
  (args) =>
    args.values.slice(1).reduce<number>((value, _, at) => combine(value, bits(args, at + 2)), bits(args, 1));

const shift =
  (compute: (value: number, count: number) => number): LibraryFunction =>
  (args) =>
    compute(bits(args, 1), bits(args, 2) & 31) | 0;

export function createBit(runtime: Runtime): LuaTable {
  return library(runtime, {
    arshift: shift((value, count) => value >> count),
    band: fold((a, b) => a & b),
    bnot: (args) => ~bits(args, 1),
    bor: fold((a, b) => a | b),
    bswap(args) {
      const value = bits(args, 1);
      return (value << 24) | ((value & 0xff00) << 8) | ((value >>> 8) & 0xff00) | (value >>> 24);
    },
    bxor: fold((a, b) => a ^ b),
    lshift: shift((value, count) => value << count),
    rol: shift((value, count) => (value << count) | (count === 0 ? 0 : value >>> (32 - count))),
    ror: shift((value, count) => (value >>> count) | (count === 0 ? 0 : value << (32 - count))),
    rshift: shift((value, count) => value >>> count),
    tobit: (args) => bits(args, 1),
    tohex(args) {
      const digits = args.integer(2, 8);
      const text = (bits(args, 1) >>> 0).toString(16).padStart(8, "0");
      const kept = Math.min(Math.abs(digits), 8);
      return (digits < 0 ? text.toUpperCase() : text).slice(8 - kept);
    },
  });
}
