// The `cjson` library.
import { keepOnly, markBytes, TextBuilder } from "@quorate/counters";
import { CODED_STEPS, type Runtime, TABLE_BYTES } from "../runtime.ts";
import { NESTED_VALUE_BYTES } from "../stack.ts";
import { ELEMENT_BYTES, LuaTable } from "../table.ts";
import { type LuaValue, typeName, Userdata } from "../value.ts";
import { library, replaceEach } from "./arguments.ts";

const DEPTH_MAX = 1000;
const NULL = new Userdata("null");

/** The settings of the `cjson` library that a script may change. Each script begins with the defaults. */
interface Settings {
  encodeDepth: number;
  decodeDepth: number;
  precision: number;
  invalidNumbers: boolean | "null";
  sparse: { convert: boolean; ratio: number; safe: number };
}

const defaults = (): Settings => ({
  encodeDepth: DEPTH_MAX,
  decodeDepth: DEPTH_MAX,
  precision: 14,
  invalidNumbers: false,
  sparse: { convert: false, ratio: 2, safe: 10 },
});

export function createCjson(runtime: Runtime): { readonly table: LuaTable; reset(): void } {
  let settings = defaults();
  const table = library(runtime, {
    decode(args) {
      return new Decoder(runtime, runtime.string(args.string(1)), settings.decodeDepth).decode();
    },
    decode_invalid_numbers: () => true,
    decode_max_depth: (args) => (settings.decodeDepth = Math.min(args.integer(1, settings.decodeDepth), DEPTH_MAX)),
    encode(args) {
      if (args.count !== 1) throw args.error(1, "expected 1 argument");
      const result = new TextBuilder();
      encode(runtime, settings, args.values[0], result, 0);
      return result.finish();
    },
    encode_invalid_numbers(args) {
      const value = args.values[0];
      if (value === "null" || typeof value === "boolean") settings.invalidNumbers = value;
      return settings.invalidNumbers;
    },
    encode_keep_buffer: () => true,
    encode_max_depth: (args) => (settings.encodeDepth = Math.min(args.integer(1, settings.encodeDepth), DEPTH_MAX)),
    encode_number_precision: (args) => {
      const precision = args.integer(1, settings.precision);
      if (precision < 1 || precision > 14) throw args.error(1, "expected integer between 1 and 14");
      return (settings.precision = precision);
    },
    encode_sparse_array(args) {
      const { convert, ratio, safe } = settings.sparse;
      settings.sparse = {
        convert: typeof args.values[0] === "boolean" ? args.values[0] : convert,
        ratio: args.integer(2, ratio),
        safe: args.integer(3, safe),
      };
      return [settings.sparse.convert, settings.sparse.ratio, settings.sparse.safe];
    },
    new: () => table,
  });
  table.set("null", NULL);
  table.set("_NAME", "cjson");
  table.set("_VERSION", "2.1.0");
  return {
    table,
    reset: () => {
      settings = defaults();
    },
  };
}

/** Characters that JSON escapes: quotes, slashes, DEL, and everything below the space. */
const ESCAPED = /["\\/\u007f]|[^ -\u00ff]/g;

function quote(runtime: Runtime, text: string): string {
  const body = replaceEach(runtime, text, ESCAPED, (char) => {
    const known = {
      '"': '\\"',
      "\\": "\\\\",
      "/": "\\/",
      "\b": "\\b",
      "\t": "\\t",
      "\n": "\\n",
      "\f": "\\f",
      "\r": "\\r",
    }[char];
    return known ?? `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`;
  });
  return `"${body}"`;
}

function encode(runtime: Runtime, settings: Settings, value: LuaValue, result: TextBuilder, depth: number): void {
  runtime.work(CODED_STEPS);
  const add = (text: string): void => result.append(runtime.string(text));
  if (value === undefined || value === NULL) add("null");
  else if (typeof value === "string") add(quote(runtime, value));
  else if (typeof value === "boolean") add(String(value));
  else if (typeof value === "number") {
    if (Number.isFinite(value)) add(runtime.numberText(value, settings.precision));
    else if (settings.invalidNumbers === "null") add("null");
    else if (settings.invalidNumbers) add(Number.isNaN(value) ? "nan" : value > 0 ? "inf" : "-inf");
    else throw runtime.error("Cannot serialise number: must not be NaN or Inf");
  } else if (value instanceof LuaTable) {
    if (depth >= settings.encodeDepth || !runtime.hasStack(depth, NESTED_VALUE_BYTES))
      throw runtime.error(`Cannot serialise, excessive depth (${depth + 1})`);
    const length = keepOnly(markBytes(), arrayLength(runtime, settings, value));
    if (length > 0) {
      add("[");
      for (let at = 1; at <= length; at++) {
        if (at > 1) add(",");
        encode(runtime, settings, value.get(at), result, depth + 1);
      }
      add("]");
      return;
    }
    add("{");
    let isFirst = true;
    for (let entry = value.next(undefined, runtime.step); entry; entry = value.next(entry[0], runtime.step)) {
      const [key, item] = entry;
      if (typeof key !== "string" && typeof key !== "number")
        throw runtime.error("Cannot serialise table: table key must be a number or string");
      add(
        `${isFirst ? "" : ","}${typeof key === "string" ? quote(runtime, key) : `"${runtime.numberText(key, settings.precision)}"`}:`,
      );
      isFirst = false;
      encode(runtime, settings, item, result, depth + 1);
    }
    add("}");
  } else throw runtime.error(`Cannot serialise ${typeName(value)}: type not supported`);
}

/** Returns the length of a table that is encoded as a JSON array, or 0 for any other table. */
function arrayLength(runtime: Runtime, { sparse }: Settings, table: LuaTable): number {
  let largest = 0;
  let count = 0;
  for (let entry = table.next(undefined, runtime.step); entry; entry = table.next(entry[0], runtime.step)) {
    runtime.step();
    const [key] = entry;
    if (typeof key !== "number" || key < 1 || !Number.isInteger(key)) return 0;
    largest = Math.max(largest, key);
    count++;
  }
  if (sparse.ratio > 0 && largest > count * sparse.ratio && largest > sparse.safe) {
    if (sparse.convert) return 0;
    throw runtime.error("Cannot serialise table: excessively sparse array");
  }
  return largest;
}

const NUMBER = /-?(?:inf(?:inity)?|nan|0[xX][0-9a-fA-F]+|\d+(?:\.\d*)?(?:[eE][-+]?\d+)?)/iy;
const WORDS = [
  ["true", true],
  ["false", false],
  ["null", NULL],
] as const;

/** The names by which a JSON syntax error refers to the token that it found, each with the pattern that recognizes the token. */
const TOKENS: readonly (readonly [pattern: RegExp, name: string])[] = [
  [/^$/, "T_END"],
  [/^{/, "T_OBJ_BEGIN"],
  [/^}/, "T_OBJ_END"],
  [/^\[/, "T_ARR_BEGIN"],
  [/^\]/, "T_ARR_END"],
  [/^"/, "T_STRING"],
  [/^-?\d/, "T_NUMBER"],
  [/^(?:true|false)/, "T_BOOLEAN"],
  [/^null/, "T_NULL"],
  [/^:/, "T_COLON"],
  [/^,/, "T_COMMA"],
];

/** Parses JSON. It avoids temporary objects, because a function that builds tables gets no memory refunded. */
class Decoder {
  readonly #runtime: Runtime;
  readonly #text: string;
  readonly #depthMax: number;
  #at = 0;

  constructor(runtime: Runtime, text: string, depthMax: number) {
    this.#runtime = runtime;
    this.#text = text;
    this.#depthMax = depthMax;
  }

  decode(): LuaValue {
    const value = this.#value(0);
    this.#skip();
    if (this.#at < this.#text.length) throw this.#error("the end");
    return value;
  }

  #value(depth: number): LuaValue {
    this.#runtime.work(CODED_STEPS);
    this.#skip();
    const char = this.#text[this.#at];
    if (char === '"') return this.#string();
    if (char !== "{" && char !== "[") return this.#wordOrNumber();
    if (depth >= this.#depthMax || !this.#runtime.hasStack(depth, NESTED_VALUE_BYTES))
      throw this.#runtime.error(`Found too many nested data structures (${depth + 1}) at character ${this.#at + 1}`);
    return char === "{" ? this.#object(depth + 1) : this.#array(depth + 1);
  }

  /**
   * Parses `true`, `false`, `null` or a number. This is separate from `#value`, whose stack frame must be small enough for
   * `DEPTH_MAX` levels of recursion.
   */
  #wordOrNumber(): LuaValue {
    for (const [word, value] of WORDS)
      if (this.#text.startsWith(word, this.#at)) {
        this.#at += word.length;
        return value;
      }
    NUMBER.lastIndex = this.#at;
    if (!NUMBER.test(this.#text)) throw this.#error("value");
    // The charge for this substring also covers the number, if V8 boxes it.
    const digits = this.#text.slice(this.#at, NUMBER.lastIndex);
    this.#at += digits.length;
    if (/^-?i/i.test(digits)) return digits.startsWith("-") ? -Infinity : Infinity;
    return Number(/^-0x/i.test(digits) ? digits.slice(1) : digits);
  }

  #object(depth: number): LuaTable {
    const table = new LuaTable();
    this.#runtime.allocate(TABLE_BYTES);
    this.#at++;
    this.#skip();
    if (this.#accept("}")) return table;
    for (;;) {
      this.#skip();
      if (this.#text[this.#at] !== '"') throw this.#error("object key string");
      const key = this.#string();
      this.#skip();
      if (!this.#accept(":")) throw this.#error("colon");
      this.#runtime.rawSet(table, key, this.#value(depth));
      this.#skip();
      if (this.#accept("}")) return table;
      if (!this.#accept(",")) throw this.#error("comma or object end");
    }
  }

  #array(depth: number): LuaTable {
    const table = new LuaTable();
    this.#runtime.allocate(TABLE_BYTES);
    this.#at++;
    this.#skip();
    if (this.#accept("]")) return table;
    for (let index = 1; ; index++) {
      this.#runtime.rawSet(table, index, this.#value(depth));
      this.#skip();
      if (this.#accept("]")) return table;
      if (!this.#accept(",")) throw this.#error("comma or array end");
    }
  }

  #string(): string {
    const text = this.#text;
    let result: TextBuilder | undefined;
    let from = ++this.#at;
    for (;;) {
      const char = text[this.#at];
      if (char === '"') break;
      if (char === undefined || char < " ") throw this.#error("string end");
      if (char !== "\\") {
        this.#at++;
        continue;
      }
      result ??= new TextBuilder();
      result.append(text.slice(from, this.#at));
      result.append(this.#escape());
      from = this.#at;
    }
    const rest = text.slice(from, this.#at++);
    if (result === undefined) return rest;
    result.append(rest);
    return result.finish();
  }

  #escape(): string {
    // Each escape adds two parts to its string.
    this.#runtime.allocate(2 * ELEMENT_BYTES);
    const char = this.#text[this.#at + 1] ?? "";
    this.#at += 2;
    if (char !== "u") {
      const known = { b: "\b", f: "\f", n: "\n", r: "\r", t: "\t", '"': '"', "\\": "\\", "/": "/" }[char];
      if (known === undefined) throw this.#error("valid escape code");
      return known;
    }
    const first = this.#codeUnit();
    if (first < 0xd800 || first > 0xdfff) return utf8(first);
    if (first > 0xdbff || !this.#text.startsWith("\\u", this.#at)) throw this.#error("valid unicode escape");
    this.#at += 2;
    const second = this.#codeUnit();
    if (second < 0xdc00 || second > 0xdfff) throw this.#error("valid unicode escape");
    return utf8(0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00));
  }

  #codeUnit(): number {
    const digits = this.#text.slice(this.#at, this.#at + 4);
    if (!/^[0-9a-fA-F]{4}$/.test(digits)) throw this.#error("valid unicode escape");
    this.#at += 4;
    return Number.parseInt(digits, 16);
  }

  #skip(): void {
    for (let code = this.#text.charCodeAt(this.#at); code === 32 || code === 9 || code === 10 || code === 13;)
      code = this.#text.charCodeAt(++this.#at);
  }

  #accept(char: string): boolean {
    if (this.#text[this.#at] !== char) return false;
    this.#at++;
    return true;
  }

  #error(expected: string): Error {
    const rest = this.#text.slice(this.#at, this.#at + 5);
    const found = TOKENS.find(([pattern]) => pattern.test(rest))?.[1] ?? "invalid token";
    return this.#runtime.error(`Expected ${expected} but found ${found} at character ${this.#at + 1}`);
  }
}

/** Encodes a code point as UTF-8. The result has one character per byte. */
function utf8(code: number): string {
  if (code < 0x80) return String.fromCharCode(code);
  if (code < 0x800) return String.fromCharCode(0xc0 | (code >> 6), 0x80 | (code & 63));
  if (code < 0x10000) return String.fromCharCode(0xe0 | (code >> 12), 0x80 | ((code >> 6) & 63), 0x80 | (code & 63));
  return String.fromCharCode(
    0xf0 | (code >> 18),
    0x80 | ((code >> 12) & 63),
    0x80 | ((code >> 6) & 63),
    0x80 | (code & 63),
  );
}
