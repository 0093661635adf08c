// The `string` library. Strings are bytes.
import { allocate, TextBuilder } from "@quorate/counters";
import type { Runtime } from "../runtime.ts";
import { LuaTable } from "../table.ts";
import { isTrue, type LuaValue, one, typeName } from "../value.ts";
import { type Arguments, bind, type LibraryFunction, library, replaceEach } from "./arguments.ts";
import { format } from "./format.ts";
import { Matcher } from "./patterns.ts";

/**
 * The bytes that are charged to a script's memory limit for each replacement of `string.gsub`, in addition to
 * its length.
 */
const PART_BYTES = 16;
/** The bytes that are charged to a script's memory limit for the iterator that `string.gmatch` returns. */
const ITERATOR_BYTES = 384;
/** V8 repeats a string with two concatenations for each bit of the count, and keeps them until the string is read. */
const REPEAT_BYTES_PER_BIT = 64;
const REVERSED_BYTES = 4096;
const SPECIALS = /[\^$*+?.([%-]/;

export function createString(runtime: Runtime, toDisplay: (value: LuaValue) => string): LuaTable {
  const found = (args: Arguments, isFind: boolean) => {
    const source = args.string(1);
    const pattern = args.string(2);
    const from = Math.min(Math.max(position(args.integer(3, 1), source.length) - 1, 0), source.length);
    if (isFind && (isTrue(args.values[3]) || !SPECIALS.test(runtime.scanned(pattern)))) {
      // In the worst case, the search compares most of the pattern at each place.
      runtime.work(((source.length - from) >> 4) * (1 + (pattern.length >> 6)));
      const at = source.indexOf(pattern, from);
      return at < 0 ? undefined : [at + 1, at + pattern.length];
    }
    const matcher = new Matcher(runtime, source, pattern);
    for (let at = from; at <= source.length; at++) {
      const end = matcher.matchAt(at);
      if (end >= 0) {
        if (!isFind) return matcher.captures(at, end);
        return [at + 1, end, ...(matcher.hasCaptures ? matcher.captures(at, end) : [])];
      }
      if (pattern.startsWith("^")) break;
    }
    return undefined;
  };
  const gmatch: LibraryFunction = (args) => {
    const source = args.string(1);
    const pattern = args.string(2);
    runtime.allocate(ITERATOR_BYTES);
    let next = 0;
    return bind(runtime, "gmatch", () => {
      // The iterator must not keep a matcher, because the memory of its captures is refunded after each call.
      const matcher = new Matcher(runtime, source, pattern);
      for (let at = next; at <= source.length; at++) {
        const end = matcher.matchAt(at);
        if (end < 0) continue;
        next = end === at ? end + 1 : end;
        return matcher.captures(at, end);
      }
      next = source.length + 1;
      return undefined;
    });
  };
  const table = library(runtime, {
    byte(args) {
      const text = args.string(1);
      const first = position(args.integer(2, 1), text.length);
      const last = Math.min(position(args.integer(3, first), text.length), text.length);
      if (last - first >= 8000) throw runtime.error("string slice too long");
      if (first === last && first >= 1) {
        runtime.step();
        return text.charCodeAt(first - 1);
      }
      const codes: number[] = [];
      for (let at = Math.max(first, 1); at <= last; at++) codes.push(text.charCodeAt(at - 1));
      return runtime.copied(codes);
    },
    char: (args) =>
      args.values
        .map((_, at) => {
          const code = args.integer(at + 1);
          if (code < 0 || code > 255) throw args.error(at + 1, "invalid value");
          return String.fromCharCode(code);
        })
        .join(""),
    // Binary code cannot be loaded, as in Redis.
    dump: () => "\x1bLua",
    find: (args) => found(args, true),
    format: (args) => format(runtime, args, (at) => toDisplay(args.any(at))),
    gfind: gmatch,
    gmatch,
    gsub: (args) => substitute(runtime, args),
    len: (args) => args.string(1).length,
    lower: (args) => runtime.string(replaceEach(runtime, args.string(1), /[A-Z]+/g, (text) => text.toLowerCase())),
    match: (args) => found(args, false),
    rep(args) {
      const text = args.string(1);
      const count = args.integer(2);
      runtime.allocate(text.length * Math.max(count, 0));
      allocate(REPEAT_BYTES_PER_BIT * (32 - Math.clz32(count)));
      return text.repeat(Math.max(count, 0));
    },
    reverse: (args) => reversed(runtime.string(runtime.scanned(args.string(1)))),
    sub(args) {
      const text = args.string(1);
      const first = Math.max(position(args.integer(2), text.length), 1);
      const last = Math.min(position(args.integer(3, -1), text.length), text.length);
      return runtime.string(text.slice(first - 1, Math.max(last, first - 1)));
    },
    upper: (args) => runtime.string(replaceEach(runtime, args.string(1), /[a-z]+/g, (text) => text.toUpperCase())),
  });
  runtime.strings.set("__index", table);
  runtime.strings.isReadonly = true;
  return table;
}

/** Reverses a string. It works in chunks, because an array of all characters would take eight times the memory of the string. */
function reversed(text: string): string {
  let result = "";
  for (let at = 0; at < text.length; at += REVERSED_BYTES)
    result =
      text
        .slice(at, at + REVERSED_BYTES)
        .split("")
        .reverse()
        .join("") + result;
  return result;
}

/** Converts a Lua string index to a position from the start. Negative indexes count from the end. */
function position(at: number, length: number): number {
  if (at >= 0) return at;
  return -at > length ? 0 : length + at + 1;
}

function substitute(runtime: Runtime, args: Arguments): [string, number] {
  const source = args.string(1);
  const pattern = args.string(2);
  const replacement = args.values[2];
  const limit = args.integer(4, source.length + 1);
  const text = runtime.toText(replacement);
  if (text === undefined && typeof replacement !== "function" && !(replacement instanceof LuaTable))
    throw args.error(3, "string/function/table expected");
  const matcher = new Matcher(runtime, source, pattern);
  const isAnchored = pattern.startsWith("^");
  const isLiteral = text !== undefined && !runtime.scanned(text).includes("%");
  const result = new TextBuilder();
  /** The offset up to which the result has the source or its replacements. */
  let copied = 0;
  let at = 0;
  let count = 0;
  while (count < limit) {
    const end = matcher.matchAt(at);
    if (end >= 0) {
      count++;
      const whole = source.slice(at, end);
      let value: LuaValue;
      if (text !== undefined) value = isLiteral ? text : expand(runtime, matcher, text, whole);
      else if (typeof replacement === "function") value = one(runtime.callback(replacement, matcher.captures(at, end)));
      else value = runtime.index(replacement, matcher.captures(at, end)[0], runtime.site);
      const part = value === undefined || value === false ? whole : runtime.toText(value);
      if (part === undefined) throw runtime.error(`invalid replacement value (a ${typeName(value)})`);
      runtime.allocate(PART_BYTES + part.length);
      if (at > copied) result.append(source.slice(copied, at));
      result.append(part);
      copied = end;
    }
    if (end > at) at = end;
    else if (at < source.length) at++;
    else break;
    if (isAnchored) break;
  }
  result.append(source.slice(copied));
  return [runtime.string(result.finish()), count];
}

/** Substitutes the captures for `%0` to `%9` in a replacement string of `gsub`. */
function expand(runtime: Runtime, matcher: Matcher, text: string, whole: string): string {
  return replaceEach(runtime, runtime.scanned(text), /%.?/gs, (found) => {
    const digit = found.slice(1);
    if (digit === "0" || (digit === "1" && !matcher.hasCaptures)) return whole;
    return digit < "1" || digit > "9" ? digit : runtime.toText(matcher.capture(Number(digit) - 1))!;
  });
}
