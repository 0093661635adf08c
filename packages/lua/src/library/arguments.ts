// Arguments of library functions, checked as Lua's C libraries check them.
import { allocate, markBytes, releaseBytes } from "@quorate/counters";
import type { Runtime } from "../runtime.ts";
import { LuaTable } from "../table.ts";
import { type LuaFunction, type LuaResult, type LuaValue, typeName } from "../value.ts";

/** Reads the arguments of one call. Positions count from 1. */
export class Arguments {
  readonly #runtime: Runtime;
  readonly #name: string;
  readonly values: readonly LuaValue[];

  constructor(runtime: Runtime, name: string, values: readonly LuaValue[]) {
    this.#runtime = runtime;
    this.#name = name;
    this.values = values;
  }

  get count(): number {
    return this.values.length;
  }

  any(position: number): LuaValue {
    if (position > this.count) throw this.error(position, "value expected");
    return this.values[position - 1];
  }

  table(position: number): LuaTable {
    const value = this.values[position - 1];
    if (value instanceof LuaTable) return value;
    throw this.#expected(position, "table");
  }

  function(position: number): LuaFunction {
    const value = this.values[position - 1];
    if (typeof value === "function") return value;
    throw this.#expected(position, "function");
  }

  number(position: number, fallback?: number): number {
    const value = this.values[position - 1];
    if (value === undefined && fallback !== undefined) return fallback;
    const number = this.#runtime.toNumber(value);
    if (number === undefined) throw this.#expected(position, "number");
    return number;
  }

  /**
   * Returns an argument as an integer, truncated towards zero. A value outside of the safe integers becomes the nearest safe
   * integer.
   */
  integer(position: number, fallback?: number): number {
    const number = Math.trunc(this.number(position, fallback));
    if (Number.isNaN(number)) return 0;
    return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, number)) + 0;
  }

  string(position: number, fallback?: string): string {
    const value = this.values[position - 1];
    if (value === undefined && fallback !== undefined) return fallback;
    const text = this.#runtime.toText(value);
    if (text === undefined) throw this.#expected(position, "string");
    return text;
  }

  error(position: number, message: string): Error {
    return this.#runtime.error(`bad argument #${position} to '${this.#name}' (${message})`);
  }

  #expected(position: number, type: string): Error {
    const found = position > this.count ? "no value" : typeName(this.values[position - 1]);
    return this.error(position, `${type} expected, got ${found}`);
  }
}

export type LibraryFunction = (args: Arguments, runtime: Runtime) => LuaResult;

/** A table of library functions. Scripts cannot change it. */
export function library(runtime: Runtime, functions: Readonly<Record<string, LibraryFunction>>): LuaTable {
  const table = new LuaTable();
  for (const [name, run] of Object.entries(functions)) table.set(name, bind(runtime, name, run));
  table.isReadonly = true;
  return table;
}

export function bind(runtime: Runtime, name: string, run: LibraryFunction): LuaFunction {
  return (...values) => {
    runtime.tick();
    // The bytes of this object can be released immediately: no function keeps it, and the stack limits the calls that are in
    // progress.
    const mark = markBytes();
    const args = new Arguments(runtime, name, values);
    releaseBytes(mark);
    return run(args, runtime);
  };
}

/**
 * The length below which V8 always stores a string as a separate copy of its characters. A longer string may only reference the
 * strings from which it was concatenated, or the string of which it is a substring, and then keeps those in memory.
 */
const FLAT_LENGTH = 13;
const FLAT_STRING_BYTES = 32;
const RESULTS_BYTES = 48;

const isSmall = (value: LuaResult): boolean =>
  typeof value === "string" ? value.length < FLAT_LENGTH : typeof value !== "object" && typeof value !== "function";

/**
 * Returns a table of library functions, as `library` does, for functions that change no Lua table.
 *
 * These functions get their memory refunded, so that a long loop of calls does not reach the allocation limit. If a call has not
 * called back into the script, and returns only numbers, booleans, nil or short strings, then everything else that it has
 * allocated is garbage. Such a call is charged only for the memory of its results.
 */
export function pureLibrary(runtime: Runtime, functions: Readonly<Record<string, LibraryFunction>>): LuaTable {
  const releasing =
    (run: LibraryFunction): LibraryFunction =>
    (args) => {
      const { callbacks } = runtime;
      const mark = markBytes();
      const result = run(args, runtime);
      if (runtime.callbacks !== callbacks || !(Array.isArray(result) ? result.every(isSmall) : isSmall(result)))
        return result;
      releaseBytes(mark);
      if (typeof result === "string") allocate(FLAT_STRING_BYTES);
      else if (Array.isArray(result)) allocate(RESULTS_BYTES + FLAT_STRING_BYTES * result.length);
      return result;
    };
  return library(runtime, Object.fromEntries(Object.entries(functions).map(([name, run]) => [name, releasing(run)])));
}

/**
 * The bytes that are charged to a script's memory limit for each match that a string replacement replaces, in addition to the
 * length of the new text.
 */
const REPLACED_BYTES = 32;

/**
 * Replaces all matches like `String.replace`, and charges each replacement to the script's memory limit before it searches for
 * the next match. The pattern must be global, and must not match an empty text.
 */
export function replaceEach(
  runtime: Runtime,
  text: string,
  pattern: RegExp,
  replace: (found: string) => string,
): string {
  let result = "";
  let at = 0;
  pattern.lastIndex = 0;
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
    const part = replace(match[0]);
    runtime.allocate(REPLACED_BYTES + part.length);
    result += text.slice(at, match.index) + part;
    at = pattern.lastIndex;
  }
  return result + text.slice(at);
}
