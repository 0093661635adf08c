// Parses JSONPath as Redis accepts it. A path without `$` is a legacy path: commands return one value for it, not a list.

import type { ByteString } from "@quorate/machine";
import { errors } from "../errors.ts";
import { type Grammar, Scanner } from "../scanner.ts";
import { widthAt } from "../text/unicode.ts";
import { parseRegex, type Regex } from "./regex.ts";
import { type Json, readLiteral, readString } from "./value.ts";

export interface Path {
  readonly text: ByteString;
  readonly isLegacy: boolean;
  readonly segments: readonly Segment[];
}

export interface Segment {
  /** Whether the segment begins with `..`, so that its selectors also apply to all nested values. */
  readonly isRecursive: boolean;
  readonly selectors: readonly Selector[];
}

export type Selector =
  | { readonly kind: "name"; readonly name: ByteString }
  | { readonly kind: "index"; readonly index: number }
  | {
      readonly kind: "slice";
      readonly start: number | undefined;
      readonly end: number | undefined;
      readonly stride: number;
    }
  | { readonly kind: "all" }
  | { readonly kind: "filter"; readonly condition: Condition };

const COMPARISONS = ["==", "!=", "<=", ">=", "<", ">"] as const;
export type Comparison = (typeof COMPARISONS)[number];

export type Condition =
  | { readonly kind: "or" | "and"; readonly parts: readonly Condition[] }
  | { readonly kind: "not"; readonly part: Condition }
  | { readonly kind: "exists"; readonly operand: Operand }
  /** A test with the operator `=~`. `regex` is the parsed pattern, if the pattern is a literal. */
  | { readonly kind: "matches"; readonly left: Operand; readonly right: Operand; readonly regex: Regex | undefined }
  | { readonly kind: "compares"; readonly left: Operand; readonly right: Operand; readonly operator: Comparison };

export type Operand =
  | { readonly kind: "literal"; readonly value: Json }
  | { readonly kind: "$" | "@"; readonly segments: readonly Segment[] };

const GRAMMAR: Grammar = { error: errors.pathSyntax, bytesMax: 16 * 1024, depthMax: 8 };
const NAME = /[^.[\]()*\t\n\r ]+/y;
const NAME_IN_FILTER = /[^.[\]()*\t\n\r =!<>&|,]+/y;
const INTEGER = /-?[0-9]{1,19}/y;

export function parsePath(text: ByteString): Path {
  const from = new Scanner(text, GRAMMAR);
  const isLegacy = from.match(/\$(?=[.[]|$)/y) === undefined;
  if (text === ".") return { text, isLegacy, segments: [] };
  const first = isLegacy && !/^[.[]/.test(text) ? [{ isRecursive: false, selectors: [readMember(from, NAME)] }] : [];
  const segments = [...first, ...readSegments(from, NAME)];
  if (from.at < text.length) from.fail(". | [");
  return { text, isLegacy, segments };
}

function readSegments(from: Scanner, name: RegExp): Segment[] {
  const segments: Segment[] = [];
  for (;;) {
    const dots = from.match(/\.\.?/y);
    const isRecursive = dots === "..";
    if (from.takeHere("[")) segments.push({ isRecursive, selectors: readSelectors(from) });
    else if (dots !== undefined) segments.push({ isRecursive, selectors: [readMember(from, name)] });
    else return segments;
  }
}

function readMember(from: Scanner, pattern: RegExp): Selector {
  if (from.takeHere("*")) return { kind: "all" };
  const start = from.at;
  const name = from.match(pattern) ?? from.fail("<name>");
  // JSON.SET stores the name, and a document must be UTF-8.
  for (let at = 0; at < name.length;) at += widthAt(name, at) || from.fail("<UTF-8>", start + at);
  return { kind: "name", name };
}

function readSelectors(from: Scanner): Selector[] {
  const selectors: Selector[] = [];
  do {
    if (from.take("*")) selectors.push({ kind: "all" });
    else if (from.take("?")) selectors.push({ kind: "filter", condition: readCondition(from) });
    else selectors.push(isQuote(from) ? { kind: "name", name: readString(from) } : readPositions(from));
  } while (from.take(","));
  from.expect("]");
  return selectors;
}

const isQuote = (from: Scanner): boolean => from.peek() === '"' || from.peek() === "'";

function readPositions(from: Scanner): Selector {
  const integer = (): number | undefined => {
    from.peek();
    const text = from.match(INTEGER);
    return text === undefined ? undefined : Number(text);
  };
  const start = integer();
  if (!from.take(":")) return { kind: "index", index: start ?? from.fail("<index> | <string> | * | ?") };
  const end = integer();
  const stride = (from.take(":") ? integer() : undefined) ?? 1;
  return stride > 0 ? { kind: "slice", start, end, stride } : from.fail("<positive step>");
}

function readCondition(from: Scanner): Condition {
  from.enter();
  const alternatives: Condition[] = [];
  do {
    const parts: Condition[] = [];
    do parts.push(from.take("!") ? { kind: "not", part: readTest(from) } : readTest(from));
    while (from.take("&&"));
    alternatives.push(parts.length === 1 ? parts[0]! : { kind: "and", parts });
  } while (from.take("||"));
  from.leave();
  return alternatives.length === 1 ? alternatives[0]! : { kind: "or", parts: alternatives };
}

function readTest(from: Scanner): Condition {
  if (from.take("(")) {
    const condition = readCondition(from);
    from.expect(")");
    return condition;
  }
  const left = readOperand(from);
  if (from.take("=~")) {
    const right = readOperand(from);
    const regex = right.kind === "literal" && typeof right.value === "string" ? parseRegex(right.value) : undefined;
    return { kind: "matches", left, right, regex };
  }
  const operator = from.takeOne(COMPARISONS);
  return operator === undefined
    ? { kind: "exists", operand: left }
    : { kind: "compares", left, right: readOperand(from), operator };
}

function readOperand(from: Scanner): Operand {
  const kind = from.takeOne(["$", "@"]);
  if (kind !== undefined) return { kind, segments: readSegments(from, NAME_IN_FILTER) };
  return { kind: "literal", value: isQuote(from) ? readString(from) : readLiteral(from) };
}
