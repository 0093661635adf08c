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

  /** Cut off towards zero; what does not fit into 52 bits becomes the nearest such integer. */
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
    // No function keeps this object, and the stack limits the calls that are under way.
    const mark = markBytes();
    const args = new Arguments(runtime, name, values);
    releaseBytes(mark);
    return run(args, runtime);
  };
}

/** V8 copies the characters of a shorter string. A longer one can keep its parts in memory, or the string of which it is a part. */
const FLAT_LENGTH = 13;
const FLAT_STRING_BYTES = 32;
const RESULTS_BYTES = 48;

const isSmall = (value: LuaResult): boolean =>
  typeof value === "string" ? value.length < FLAT_LENGTH : typeof value !== "object" && typeof value !== "function";

/**
 * As `library`, for functions that change no table. If such a function has called no function of the script, only its results can keep
 * its objects in memory. So a call with small results gets its bytes back, and a long loop does not reach the limit of allocation.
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

/** Memory of a replaced part, besides its text. */
const REPLACED_BYTES = 32;

/** As `String.replace` with a global pattern that matches no empty text. Counts each match before it searches the next one. */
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
