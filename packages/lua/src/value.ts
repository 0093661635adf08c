// Lua values as JavaScript values: nil is undefined, and strings hold one byte per character (0 to 255).
//
// A function returns one value, or an array of any other number of values. No Lua value is itself an array.
import { markBytes, releaseBytes } from "@quorate/counters";
import type { LuaTable } from "./table.ts";

export type LuaValue = undefined | boolean | number | string | LuaTable | LuaFunction | Userdata;
export type LuaResult = LuaValue | readonly LuaValue[];
export type LuaFunction = (...args: LuaValue[]) => LuaResult;

/** An opaque constant, such as `cjson.null`. */
export class Userdata {
  readonly label: string;

  constructor(label: string) {
    this.label = label;
  }
}

export const NO_VALUES: readonly LuaValue[] = [];

/**
 * The length up to which a list of arguments or results is not charged. A list is not a Lua value, so only a stack frame can keep
 * it. The stack limit allows 30,000 variables, whose short lists take at most 5 MB.
 */
export const SHORT_LIST_LENGTH = 4;

export function isTrue(value: LuaValue): boolean {
  return value !== undefined && value !== false;
}

export function typeName(value: LuaValue): string {
  switch (typeof value) {
    case "undefined":
      return "nil";
    case "boolean":
    case "number":
    case "string":
    case "function":
      return typeof value;
    default:
      return value instanceof Userdata ? "userdata" : "table";
  }
}

/** Returns the first value of a function's result, or nil if the result has no values. */
export function one(result: LuaResult): LuaValue {
  return Array.isArray(result) ? result[0] : (result as LuaValue);
}

export function many(result: LuaResult): readonly LuaValue[] {
  if (Array.isArray(result)) return result;
  // A short list is not charged.
  const mark = markBytes();
  const values = [result as LuaValue];
  releaseBytes(mark);
  return values;
}
