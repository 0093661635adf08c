// What compiled scripts call: operators, table access, function calls and limits.
//
// Steps and memory are counted at fixed places in the code, so every replica stops a script at the same point. The depth of
// calls is counted in bytes of stack for the same reason; see `stack.ts`.
import { allocate, markBytes, releaseBytes } from "@quorate/counters";
import { LimitError, LuaError } from "./errors.ts";
import { isPrintedWhole, numberText, parseNumber } from "./numbers.ts";
import { HASHED_LENGTH_MAX } from "./slots.ts";
import { ARGUMENT_BYTES, CALL_BYTES, CALLBACK_BYTES, STACK_BYTES } from "./stack.ts";
import { ELEMENT_BYTES, type Entry, LuaTable } from "./table.ts";
import { isTrue, type LuaFunction, type LuaResult, type LuaValue, many, one, typeName } from "./value.ts";

export interface Limits {
  /** Function calls, loop passes, a few tokens of executed source, and comparable work of library functions. */
  readonly steps: number;
  /** Called once if the script uses many steps in a row. */
  readonly onLong?: () => void;
  /** Bytes of strings and tables that the script creates in total. */
  readonly memoryBytes: number;
}

/** A place in the source that may fail: its line, and the name of the value that it uses, if it has one. */
export interface Site {
  readonly line: number;
  readonly name?: string;
}

/** Errors of functions that a library function calls have no position. */
const NOWHERE: Site = { line: 0 };
/** Largest number of arguments and results. */
const VALUES_MAX = 8100;
/** The steps of a call's tokens cover fewer arguments than this. */
const FREE_ARGUMENTS = 16;
/** A table, with the room that V8 reserves at its first entry. */
export const TABLE_BYTES = 256;
const FUNCTION_BYTES = 128;
/** The captured locals of a block, and each of them. */
const CAPTURES_BYTES = 32;
const CAPTURED_BYTES = 16;
/** New objects take time too: first to make them, then to find those that are still in use. */
const BYTES_PER_STEP_LOG2 = 3;
/** Strings of a few hundred bytes are compared in a step. */
const COMPARED_PER_STEP_LOG2 = 8;
/** About 50 ms. */
const LONG_STEPS = 1_000_000;
const PARSE_STEPS = 3;
const FAILURE_STEPS = 80;
/** A value that a library encodes or decodes. */
export const CODED_STEPS = 8;
/** An error that ends many calls takes longer. */
const UNWOUND_BYTES_PER_STEP_LOG2 = 5;

/** Bytes that a loop or a regular expression reads in a step. */
const SCANNED_PER_STEP_LOG2 = 2;
/** To print a fraction with the rounding of C. */
export const FRACTION_STEPS = 64;
/** A power, a logarithm or a trigonometric function. */
export const SERIES_STEPS = 8;

type Arithmetic = (left: number, right: number) => number;

export const OPERATIONS: Readonly<Record<string, Arithmetic>> = {
  __add: (a, b) => a + b,
  __sub: (a, b) => a - b,
  __mul: (a, b) => a * b,
  __div: (a, b) => a / b,
  __mod: (a, b) => a - Math.floor(a / b) * b,
};

export class Runtime {
  steps = 0;
  /** With fewer steps left, the runtime calls `onLong`. From then on 0. */
  #longAt = 0;
  #onLong: Limits["onLong"];
  memory = 0;
  /** The number of times that a library function or an operator has called a function of the script. */
  callbacks = 0;
  /** Bytes of stack that no call uses. */
  stack: number = STACK_BYTES;
  /** The part of `stack` that calls must leave free. */
  #reserved = 0;
  /** Where the script called the function that runs now. */
  site: Site = NOWHERE;
  chunk = "";
  /** Metatable of all strings. */
  readonly strings: LuaTable = new LuaTable();
  readonly globals: LuaTable = new LuaTable();
  readonly #power: Arithmetic;

  constructor(power: Arithmetic) {
    this.#power = power;
  }

  begin(limits: Limits): void {
    this.grant(limits.steps);
    this.#onLong = limits.onLong;
    this.memory = limits.memoryBytes;
    this.callbacks = 0;
    this.stack = STACK_BYTES;
    this.#reserved = 0;
    this.site = NOWHERE;
  }

  // Limits

  /** Sets the steps that are left. */
  grant(steps: number): void {
    this.steps = steps;
    this.#longAt = Math.max(0, steps - LONG_STEPS);
  }

  #passed(): void {
    if (this.steps < 0) throw new LimitError("steps");
    this.#longAt = 0;
    this.#onLong?.();
  }

  readonly tick = (): void => {
    if (--this.steps < this.#longAt) this.#passed();
  };

  work(steps: number): void {
    if ((this.steps -= steps) < this.#longAt) this.#passed();
  }

  allocate(bytes: number): void {
    if ((this.memory -= bytes) < 0) throw new LimitError("memory");
    this.work(bytes >> BYTES_PER_STEP_LOG2);
  }

  /** Counts locals that functions capture. V8 keeps all of a block's captured locals while one such function exists. */
  capture(locals: number): void {
    const bytes = CAPTURES_BYTES + CAPTURED_BYTES * locals;
    if ((this.memory -= bytes) < 0) throw new LimitError("memory");
    allocate(bytes);
  }

  /** Counts a new function of the script, and returns it. */
  readonly made = (created: LuaFunction): LuaFunction => {
    this.allocate(FUNCTION_BYTES);
    // The build does not see the generated code, which has made the closure.
    allocate(FUNCTION_BYTES);
    return created;
  };

  countComparison(a: LuaValue, b: LuaValue): void {
    if (typeof a === "string" && typeof b === "string")
      this.work(Math.min(a.length, b.length) >> COMPARED_PER_STEP_LOG2);
  }

  /** Counts the search for a key in a table. A long key is hashed again in each search. */
  countKey(key: LuaValue): void {
    if (typeof key === "string")
      this.work(key.length > HASHED_LENGTH_MAX ? key.length : key.length >> COMPARED_PER_STEP_LOG2);
  }

  /** Counts a pass over the bytes of a string, and returns it. */
  scanned(text: string): string {
    this.work(text.length >> SCANNED_PER_STEP_LOG2);
    return text;
  }

  /** Counts values that are copied, and returns them. Each takes a step, as its memory does: a frame can keep the copy. */
  copied<Values extends readonly LuaValue[]>(values: Values): Values {
    this.work(values.length);
    return values;
  }

  toNumber(value: LuaValue): number | undefined {
    if (typeof value !== "string") return typeof value === "number" ? value : undefined;
    this.work(PARSE_STEPS);
    const mark = markBytes();
    const number = parseNumber(this.scanned(value));
    releaseBytes(mark);
    return number;
  }

  toText(value: LuaValue): string | undefined {
    if (typeof value === "string") return value;
    return typeof value === "number" ? this.numberText(value) : undefined;
  }

  numberText(value: number, precision?: number): string {
    this.work(isPrintedWhole(value) ? 1 : FRACTION_STEPS);
    return numberText(value, precision);
  }

  /** Counts a new string, and returns it. */
  string(text: string): string {
    this.allocate(text.length);
    return text;
  }

  /** Enters a function of the script. Returns what `stack` must be again when it ends. */
  readonly enter = (bytes: number): number => {
    if (--this.steps < this.#longAt) this.#passed();
    return this.#descend(bytes);
  };

  #descend(bytes: number): number {
    const before = this.stack;
    if (before - bytes < this.#reserved) throw this.error("stack overflow");
    this.stack = before - bytes;
    return before;
  }

  /** Keeps stack free for the rest of the script. V8 needs it to compile and begin a function, before `enter` can count. */
  reserve(bytes: number): void {
    this.#reserved = Math.max(this.#reserved, bytes);
  }

  /** Whether a library function may recurse to this depth. It must not call a function of the script from there. */
  hasStack(levels: number, levelBytes: number): boolean {
    return levels * levelBytes <= this.stack;
  }

  // Errors

  /** An error at the place that the script executes now. */
  error(message: string, site: Site = this.site): LuaError {
    return new LuaError(`${this.where(site)}${message}`);
  }

  where(site: Site): string {
    return site.line === 0 ? "" : `${this.chunk}:${site.line}: `;
  }

  #misuse(action: string, value: LuaValue, site: Site): LuaError {
    const what = site.name === undefined ? `a ${typeName(value)} value` : `${site.name} (a ${typeName(value)} value)`;
    return this.error(`attempt to ${action} ${what}`, site);
  }

  // Metatables

  metamethod(value: LuaValue, event: string): LuaValue {
    if (value instanceof LuaTable) return value.metatable?.get(event);
    return typeof value === "string" ? this.strings.get(event) : undefined;
  }

  // Tables

  readonly index = (object: LuaValue, key: LuaValue, site: Site): LuaValue => {
    if (object instanceof LuaTable) {
      this.countKey(key);
      const value = object.get(key);
      if (value !== undefined || object.metatable === undefined) return value;
    }
    return this.#indexSlowly(object, key, site);
  };

  #indexSlowly(object: LuaValue, key: LuaValue, site: Site): LuaValue {
    for (let depth = 0; depth < 100; depth++) {
      this.tick();
      this.countKey(key);
      if (object instanceof LuaTable) {
        const value = object.get(key);
        if (value !== undefined) return value;
        if (object.isStrict) throw this.#missingGlobal(key, site);
        if (object.metatable === undefined) return undefined;
      }
      const handler = this.metamethod(object, "__index");
      if (handler === undefined) {
        if (object instanceof LuaTable) return undefined;
        throw this.#misuse("index", object, site);
      }
      if (typeof handler === "function") return one(this.callback(handler, [object, key]));
      object = handler;
    }
    throw this.error("loop in gettable", site);
  }

  #missingGlobal(key: LuaValue, site: Site): LuaError {
    const name = this.toText(key);
    return name === undefined
      ? this.error("Second argument to luaProtectedTableError must be a string or number", site)
      : this.error(`Script attempted to access nonexistent global variable '${name}'`, site);
  }

  readonly assign = (object: LuaValue, key: LuaValue, value: LuaValue, site: Site): void => {
    if (object instanceof LuaTable && object.metatable === undefined) this.rawSet(object, key, value, site);
    else this.#assignSlowly(object, key, value, site);
  };

  #assignSlowly(object: LuaValue, key: LuaValue, value: LuaValue, site: Site): void {
    for (let depth = 0; depth < 100; depth++) {
      this.tick();
      this.countKey(key);
      const handler = this.metamethod(object, "__newindex");
      if (object instanceof LuaTable && (handler === undefined || object.get(key) !== undefined)) {
        this.rawSet(object, key, value, site);
        return;
      }
      if (handler === undefined) throw this.#misuse("index", object, site);
      if (typeof handler === "function") {
        this.callback(handler, [object, key, value]);
        return;
      }
      object = handler;
    }
    throw this.error("loop in settable", site);
  }

  rawSet(table: LuaTable, key: LuaValue, value: LuaValue, site: Site = this.site): void {
    if (table.isReadonly) throw this.error("Attempt to modify a readonly table", site);
    if (key === undefined) throw this.error("table index is nil", site);
    if (Number.isNaN(key)) throw this.error("table index is NaN", site);
    this.countKey(key);
    this.allocate(table.set(key, value));
  }

  /** The entry after a key; undefined at the end. */
  next(table: LuaTable, key: LuaValue): Entry | undefined {
    this.countKey(key);
    return table.next(key, this.tick);
  }

  /** A new table from a constructor: pairs of keys and values, then the values without keys. */
  readonly table = (pairs: readonly LuaValue[], list: readonly LuaValue[], site: Site): LuaTable => {
    const table = new LuaTable();
    this.allocate(TABLE_BYTES + ELEMENT_BYTES * list.length);
    // From the end, so that a list with gaps keeps its length.
    let length = list.length;
    while (length > 0 && list[length - 1] === undefined) length--;
    for (let at = 0; at < length; at++) table.array.push(list[at]);
    for (let at = 0; at < pairs.length; at += 2) {
      const key = pairs[at];
      if (typeof key === "number" && key >= 1 && key <= length && Number.isInteger(key)) continue;
      this.rawSet(table, key, pairs[at + 1], site);
    }
    return table;
  };

  // Calls

  readonly call = (callee: LuaValue, site: Site, args: readonly LuaValue[]): LuaResult => {
    if (args.length > VALUES_MAX) throw this.error("too many arguments", site);
    this.site = site;
    if (typeof callee !== "function") return this.#callTable(callee, site, args);
    if (args.length >= FREE_ARGUMENTS) this.copied(args);
    const before = this.#descend(CALL_BYTES + ARGUMENT_BYTES * args.length);
    const result = callee(...args);
    this.stack = before;
    return result;
  };

  readonly call0 = (callee: LuaValue, site: Site): LuaResult => {
    if (typeof callee !== "function") return this.#callTable(callee, site, []);
    this.site = site;
    return callee();
  };

  readonly call1 = (callee: LuaValue, site: Site, a: LuaValue): LuaResult => {
    if (typeof callee !== "function") return this.#callTable(callee, site, [a]);
    this.site = site;
    return callee(a);
  };

  readonly call2 = (callee: LuaValue, site: Site, a: LuaValue, b: LuaValue): LuaResult => {
    if (typeof callee !== "function") return this.#callTable(callee, site, [a, b]);
    this.site = site;
    return callee(a, b);
  };

  readonly call3 = (callee: LuaValue, site: Site, a: LuaValue, b: LuaValue, c: LuaValue): LuaResult => {
    if (typeof callee !== "function") return this.#callTable(callee, site, [a, b, c]);
    this.site = site;
    return callee(a, b, c);
  };

  #callTable(callee: LuaValue, site: Site, args: readonly LuaValue[]): LuaResult {
    const handler = this.metamethod(callee, "__call");
    if (typeof handler !== "function") throw this.#misuse("call", callee, site);
    const before = this.#descend(CALL_BYTES);
    const result = this.call(handler, site, [callee, ...args]);
    this.stack = before;
    return result;
  }

  readonly method = (object: LuaValue, name: string, site: Site, args: readonly LuaValue[]): LuaResult => {
    const callee = this.index(object, name, site);
    // The list is garbage after the call, and `call` counts it as stack until then.
    const mark = markBytes();
    const values = [object, ...args];
    releaseBytes(mark);
    return this.call(callee, site, values);
  };

  /** Calls a function of the script from a library function. */
  callback(callee: LuaValue, args: readonly LuaValue[]): LuaResult {
    const { site } = this;
    this.callbacks++;
    const before = this.enter(CALLBACK_BYTES);
    const result = this.call(callee, NOWHERE, args);
    this.stack = before;
    this.site = site;
    return result;
  }

  /** Arguments of which the last expression may give several values. */
  readonly spread = (values: readonly LuaValue[], last: LuaResult): readonly LuaValue[] => {
    const rest = many(last);
    if (values.length === 0) return rest;
    return [...values, ...this.copied(rest)];
  };

  // Operators

  readonly add = (a: LuaValue, b: LuaValue, site: Site): LuaValue =>
    typeof a === "number" && typeof b === "number" ? a + b : this.arithmetic("__add", a, b, site);

  readonly sub = (a: LuaValue, b: LuaValue, site: Site): LuaValue =>
    typeof a === "number" && typeof b === "number" ? a - b : this.arithmetic("__sub", a, b, site);

  readonly mul = (a: LuaValue, b: LuaValue, site: Site): LuaValue =>
    typeof a === "number" && typeof b === "number" ? a * b : this.arithmetic("__mul", a, b, site);

  readonly div = (a: LuaValue, b: LuaValue, site: Site): LuaValue =>
    typeof a === "number" && typeof b === "number" ? a / b : this.arithmetic("__div", a, b, site);

  readonly mod = (a: LuaValue, b: LuaValue, site: Site): LuaValue => this.arithmetic("__mod", a, b, site);

  readonly pow = (a: LuaValue, b: LuaValue, site: Site): LuaValue => {
    this.work(SERIES_STEPS);
    return this.arithmetic("__pow", a, b, site);
  };

  readonly neg = (a: LuaValue, site: Site): LuaValue => {
    const value = this.toNumber(a);
    if (value !== undefined) return -value;
    const handler = this.metamethod(a, "__unm");
    if (handler === undefined) throw this.#misuse("perform arithmetic on", a, site);
    return one(this.callback(handler, [a, a]));
  };

  arithmetic(event: string, a: LuaValue, b: LuaValue, site: Site): LuaValue {
    const [left, right] = [this.toNumber(a), this.toNumber(b)];
    if (left !== undefined && right !== undefined) {
      if (event !== "__pow") return OPERATIONS[event]!(left, right);
      const mark = markBytes();
      const result = this.#power(left, right);
      releaseBytes(mark);
      return result;
    }
    const handler = this.metamethod(a, event) ?? this.metamethod(b, event);
    if (handler !== undefined) return one(this.callback(handler, [a, b]));
    const wrong = left === undefined ? a : b;
    throw this.#misuse("perform arithmetic on", wrong, {
      line: site.line,
      ...nameOf(site, left === undefined ? 0 : 1),
    });
  }

  readonly concat = (a: LuaValue, b: LuaValue, site: Site): LuaValue => {
    const [left, right] = [this.toText(a), this.toText(b)];
    if (left !== undefined && right !== undefined) {
      this.allocate(left.length + right.length);
      return left + right;
    }
    const handler = this.metamethod(a, "__concat") ?? this.metamethod(b, "__concat");
    if (handler !== undefined) return one(this.callback(handler, [a, b]));
    const isLeft = left === undefined;
    throw this.#misuse("concatenate", isLeft ? a : b, { line: site.line, ...nameOf(site, isLeft ? 0 : 1) });
  };

  readonly len = (value: LuaValue, site: Site): LuaValue => {
    if (typeof value === "string") return value.length;
    if (value instanceof LuaTable) return value.length;
    throw this.#misuse("get length of", value, site);
  };

  readonly eq = (a: LuaValue, b: LuaValue): boolean => {
    if (typeof a === "string" && typeof b === "string" && a.length === b.length) this.countComparison(a, b);
    return a === b || (a instanceof LuaTable && b instanceof LuaTable && this.#haveEqual(a, b));
  };

  #haveEqual(a: LuaTable, b: LuaTable): boolean {
    const handler = a.metatable?.get("__eq");
    if (handler === undefined || handler !== b.metatable?.get("__eq")) return false;
    return isTrue(one(this.callback(handler, [a, b])));
  }

  readonly lt = (a: LuaValue, b: LuaValue, site: Site): boolean =>
    typeof a === "number" && typeof b === "number" ? a < b : this.#compare("__lt", a, b, site);

  readonly le = (a: LuaValue, b: LuaValue, site: Site): boolean =>
    typeof a === "number" && typeof b === "number" ? a <= b : this.#compare("__le", a, b, site);

  // The left operand is evaluated first, so these cannot be written as lt and le with exchanged operands.
  readonly gt = (a: LuaValue, b: LuaValue, site: Site): boolean => this.lt(b, a, site);
  readonly ge = (a: LuaValue, b: LuaValue, site: Site): boolean => this.le(b, a, site);

  #compare(event: "__lt" | "__le", a: LuaValue, b: LuaValue, site: Site): boolean {
    if (typeof a === "string" && typeof b === "string") {
      this.countComparison(a, b);
      return event === "__lt" ? a < b : a <= b;
    }
    const handler = this.#sharedHandler(event, a, b);
    if (handler !== undefined) return isTrue(one(this.callback(handler, [a, b])));
    const reversed = event === "__le" ? this.#sharedHandler("__lt", b, a) : undefined;
    if (reversed !== undefined) return !isTrue(one(this.callback(reversed, [b, a])));
    const [left, right] = [typeName(a), typeName(b)];
    const what = left === right ? `two ${left} values` : `${left} with ${right}`;
    throw this.error(`attempt to compare ${what}`, site);
  }

  #sharedHandler(event: string, a: LuaValue, b: LuaValue): LuaValue {
    if (!(a instanceof LuaTable) || !(b instanceof LuaTable)) return undefined;
    const handler = a.metatable?.get(event);
    return handler === b.metatable?.get(event) ? handler : undefined;
  }

  /** Start, limit or step of a numeric loop. */
  readonly loopNumber = (value: LuaValue, what: string, site: Site): number => {
    const number = this.toNumber(value);
    if (number === undefined) throw this.error(`'for' ${what} must be a number`, site);
    return number;
  };

  /** Runs a function. Returns its results, or the error that it raised. */
  attempt(run: () => LuaResult): { readonly results: readonly LuaValue[] } | { readonly error: LuaValue } {
    const { site, stack } = this;
    try {
      return { results: many(run()) };
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      this.work(FAILURE_STEPS + ((stack - this.stack) >> UNWOUND_BYTES_PER_STEP_LOG2));
      return { error: typeof error.value === "string" ? this.string(error.value) : error.value };
    } finally {
      this.stack = stack;
      this.site = site;
    }
  }
}

/** Binary operators name both operands, separated by a line break. */
function nameOf({ name }: Site, operand: 0 | 1): { name: string } | undefined {
  const found = name?.split("\n")[operand];
  return found ? { name: found } : undefined;
}
