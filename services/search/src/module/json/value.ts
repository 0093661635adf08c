// JSON values, and their text. `JSON.parse` would round large integers, reorder numeric names and count no steps.
//
// Nothing here is recursive, because a script leaves a command little stack.
import { TextBuilder } from "@quorate/counters";
import { ByteMap, type ByteString, INT64_MIN, utf8 } from "@quorate/machine";
import { errors } from "../errors.ts";
import { type Grammar, Scanner } from "../scanner.ts";
import { BYTES_PER_STEP, type Steps, stepBytes, stepName } from "../steps.ts";
import { widthAt } from "../text/unicode.ts";

/**
 * A parsed JSON value. A 64-bit integer is a `bigint`, and a number that was written with a fraction or an exponent is a
 * `number`. Strings hold UTF-8 bytes.
 */
export type Json = null | boolean | bigint | number | ByteString | Container;
export type Container = Json[] | ByteMap<Json>;

export const isContainer = (value: Json | undefined): value is Container => typeof value === "object" && value !== null;
export const isObject = (value: Json | undefined): value is ByteMap<Json> => value instanceof ByteMap;
export const isNumber = (value: Json | undefined): value is bigint | number =>
  typeof value === "bigint" || typeof value === "number";
export const fitsInteger = (value: bigint): boolean => value >= INT64_MIN && value < 1n << 64n;

export function typeOf(value: Json): string {
  if (typeof value === "object") return value === null ? "null" : Array.isArray(value) ? "array" : "object";
  return typeof value === "bigint" ? "integer" : typeof value;
}

const DEPTH_MAX = 128;
const GRAMMAR: Grammar = { error: errors.jsonSyntax, bytesMax: Number.POSITIVE_INFINITY, depthMax: DEPTH_MAX };
/**
 * The steps for parsing a JSON object; `ARRAY_STEPS` is the same for an array. They are high so that the step limit also bounds
 * the memory of a parsed document, in which an empty object takes 250 bytes, and a short array 180.
 */
const OBJECT_STEPS = 10;
const ARRAY_STEPS = 7;

export function parseJson(text: ByteString, steps: Steps): Json {
  stepBytes(steps, text.length);
  const from = new Scanner(text, GRAMMAR);
  const root: Json[] = [];
  const outer: Container[] = [];
  for (let open: Container = root; ;) {
    const name = Array.isArray(open) ? "" : readName(from, steps);
    const value = beginValue(from, steps);
    if (Array.isArray(open)) open.push(value);
    else open.set(name, value);
    if (isContainer(value)) {
      from.enter();
      outer.push(open);
      open = value;
      if (from.peek() !== closerOf(open)) continue;
    }
    while (open !== root && !from.take(",")) {
      if (!from.take(closerOf(open))) from.fail(`, | ${closerOf(open)}`);
      from.leave();
      open = outer.pop()!;
    }
    if (open !== root) continue;
    from.expectEnd();
    return root[0]!;
  }
}

const closerOf = (container: Container): string => (Array.isArray(container) ? "]" : "}");

function readName(from: Scanner, steps: Steps): ByteString {
  steps.step();
  if (from.peek() !== '"') from.fail("<string>");
  const name = readString(from, steps);
  from.expect(":");
  return name;
}

/**
 * Reads a JSON scalar, or the opening bracket of an array or an object. After a bracket, it returns an empty array or object for
 * the caller to fill.
 */
function beginValue(from: Scanner, steps: Steps): Json {
  const next = from.peek();
  steps.step(next === "{" ? OBJECT_STEPS : next === "[" ? ARRAY_STEPS : 1);
  if (next === '"') return readString(from, steps);
  if (next !== "{" && next !== "[") return readLiteral(from);
  from.at++;
  return next === "{" ? new ByteMap() : [];
}

const NUMBER = /-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?/y;

export function readLiteral(from: Scanner): Json {
  const start = from.at;
  const text = from.match(NUMBER);
  if (text === undefined)
    return from.take("true") ? true : from.take("false") ? false : from.take("null") ? null : from.fail("<value>");
  const integer = text.length <= 20 && !/[.eE]|^-0/.test(text) ? BigInt(text) : undefined;
  if (integer !== undefined && fitsInteger(integer)) return integer;
  return Number.isFinite(Number(text)) ? Number(text) : from.fail("<finite number>", start);
}

const UNESCAPED = new Map([..."\"\\/'bfnrt"].map((letter, at) => [letter, "\"\\/'\b\f\n\r\t"[at]!]));

/**
 * Reads a quoted string, and resolves its escapes. The next character must be the opening quote, which in a path can also be a
 * single quote.
 */
export function readString(from: Scanner, steps?: Steps): ByteString {
  const { text } = from;
  const quote = text.charCodeAt(from.at);
  let pieces: TextBuilder | undefined;
  for (let start = from.at + 1, at = start; ;) {
    const code = text.charCodeAt(at);
    if (code === quote) {
      from.at = at + 1;
      if (pieces === undefined) return text.slice(start, at);
      pieces.append(text.slice(start, at));
      return pieces.finish();
    }
    if (code === 0x5c) {
      steps?.step();
      from.at = at;
      (pieces ??= new TextBuilder()).append(text.slice(start, at) + readEscape(from, quote));
      start = at = from.at;
    } else if (code >= 0x80) at += widthAt(text, at) || from.fail("<UTF-8>", at);
    else if (code >= 0x20) at++;
    else from.fail(String.fromCharCode(quote), at);
  }
}

const CODE_UNITS = /\\u(?:d[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2}|(?!d[89a-f])[0-9a-f]{4})/iy;

function readEscape(from: Scanner, quote: number): ByteString {
  const letter = from.text[from.at + 1] ?? "";
  const plain = letter === "'" && quote !== 0x27 ? undefined : UNESCAPED.get(letter);
  if (plain !== undefined) {
    from.at += 2;
    return plain;
  }
  const units = from.match(CODE_UNITS)?.split("\\u").slice(1) ?? [];
  if (units.length === 0 || units.some(({ length }) => length !== 4)) from.fail("<escape>");
  return utf8(units.map((unit) => String.fromCharCode(Number.parseInt(unit, 16))).join(""));
}

export interface Format {
  readonly indent: ByteString;
  readonly newline: ByteString;
  readonly space: ByteString;
}

export const COMPACT: Format = { indent: "", newline: "", space: "" };

export interface PrintLimits {
  readonly steps: Steps;
  readonly bytesMax: number;
  /**
   * Whether the JSON text will be stored as a document, so that the limit on the nesting depth applies. Text for a reply has no
   * such limit, because a reply may wrap a document of the maximum depth in a further array or object.
   */
  readonly isStored?: boolean;
}

export function printJson(
  root: Json,
  { steps, bytesMax, isStored }: PrintLimits,
  format: Format = COMPACT,
): ByteString {
  const pieces = new TextBuilder();
  const open: {
    readonly rest: Iterator<readonly [ByteString | number, Json]>;
    readonly closer: string;
    count: number;
  }[] = [];
  let bytes = 0;
  const reserve = (length: number): void => {
    if (bytes + length > bytesMax) throw errors.documentSize(bytesMax);
    stepBytes(steps, (bytes % BYTES_PER_STEP) + length);
    bytes += length;
  };
  const add = (text: ByteString): void => {
    reserve(text.length);
    pieces.append(text);
  };
  const newLine = (): void => {
    if (format === COMPACT) return;
    reserve(format.newline.length + format.indent.length * open.length);
    pieces.append(format.newline + format.indent.repeat(open.length));
  };
  const begin = (value: Json): void => {
    steps.step();
    if (!isContainer(value)) {
      add(printScalar(value, steps));
      return;
    }
    if (isStored === true && open.length === DEPTH_MAX) throw errors.documentDepth(DEPTH_MAX);
    add(Array.isArray(value) ? "[" : "{");
    open.push({ rest: entriesOf(value), closer: closerOf(value), count: 0 });
  };
  begin(root);
  for (let top = open.at(-1); top !== undefined; top = open.at(-1)) {
    const next = top.rest.next();
    if (next.done === true) {
      open.pop();
      if (top.count > 0) newLine();
      add(top.closer);
      continue;
    }
    if (top.count++ > 0) add(",");
    newLine();
    const [name, value] = next.value;
    if (typeof name === "string") add(`${printScalar(name, steps)}:${format.space}`);
    begin(value);
  }
  return pieces.finish();
}

export const entriesOf = (container: Container): IterableIterator<readonly [ByteString | number, Json]> =>
  Array.isArray(container) ? container.entries() : container[Symbol.iterator]();

/**
 * Returns the JSON text of a scalar. A string holds one UTF-8 byte per character. Its bytes stay intact, because `JSON.stringify`
 * does not escape the characters from 0x7f to 0xff.
 */
function printScalar(value: Exclude<Json, Container>, steps: Steps): ByteString {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value !== "number") return String(value);
  steps.step();
  const text = Object.is(value, -0) ? "-0" : String(value).replace("e+", "e");
  return /[.e]/.test(text) ? text : `${text}.0`;
}

/** Whether two JSON values are deeply equal. The order of an object's members does not matter. 3 and 3.0 differ, as in Redis. */
export function isEqual(one: Json, other: Json, steps: Steps): boolean {
  const waiting: (readonly [Json, Json | undefined])[] = [[one, other]];
  for (let pair = waiting.pop(); pair !== undefined; pair = waiting.pop()) {
    const [left, right] = pair;
    steps.step(1 + (typeof left === "string" ? left.length >>> 8 : 0));
    if (Array.isArray(left) && Array.isArray(right) && left.length === right.length) {
      steps.step(left.length);
      for (const [at, item] of left.entries()) waiting.push([item, right[at]]);
    } else if (isObject(left) && isObject(right) && left.size === right.size) {
      steps.step(left.size);
      for (const [name, item] of left) {
        stepName(steps, name);
        waiting.push([item, right.get(name)]);
      }
    } else if (left !== right) return false;
  }
  return true;
}
