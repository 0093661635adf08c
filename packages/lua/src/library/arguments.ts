// Arguments of library functions, checked as Lua's C libraries check them.
import { keepOnly, markBytes, releaseBytes, TextBuilder } from "@quorate/counters";
import type { Runtime } from "../runtime.ts";
import { LuaTable } from "../table.ts";
import { type LuaFunction, type LuaResult, type LuaValue, SHORT_LIST_LENGTH, typeName } from "../value.ts";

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

const LIST_BYTES = 48;
/** The memory of one value in a list: a pointer, and possibly a boxed number. */
const LISTED_BYTES = 24;

const listBytes = (result: LuaResult): number =>
  Array.isArray(result) && result.length > SHORT_LIST_LENGTH ? LIST_BYTES + LISTED_BYTES * result.length : 0;

/**
 * Returns a library function as a Lua function. A call that returns gets its temporary memory refunded, and is charged for its
 * results; see `keepOnly`.
 *
 * If `run` leaves a new object anywhere but in its results, it must call `keepAll` afterwards. `Runtime.rawSet` and
 * `Runtime.callback` do that.
 */
export function bind(runtime: Runtime, name: string, run: LibraryFunction): LuaFunction {
  return (...values) => {
    runtime.step();
    // The bytes of this object can be released immediately: no function keeps it, and the stack limits the calls that are in
    // progress.
    const mark = markBytes();
    const args = new Arguments(runtime, name, values);
    releaseBytes(mark);
    const result = run(args, runtime);
    return keepOnly(mark, result, listBytes(result));
  };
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
  pattern.lastIndex = 0;
  let match = pattern.exec(text);
  if (match === null) return text;
  const result = new TextBuilder();
  let at = 0;
  for (; match !== null; match = pattern.exec(text)) {
    const part = replace(match[0]);
    runtime.allocate(REPLACED_BYTES + part.length);
    result.append(text.slice(at, match.index));
    result.append(part);
    at = pattern.lastIndex;
  }
  result.append(text.slice(at));
  return result.finish();
}
