// The expressions of APPLY and FILTER. A missing value is null; arithmetic with null gives null.
import { exp, log, power } from "@quorate/lua";
import type { ByteString } from "@quorate/machine";
import { errors, excerpt } from "../errors.ts";
import { metersBetween, numberIn, placeIn, printNumber } from "../indexes/numbers.ts";
import { holdsFor } from "../json/select.ts";
import { type Grammar, Scanner, unescaped } from "../scanner.ts";
import type { Steps } from "../steps.ts";
import { folded } from "../text/unicode.ts";

type Scalar = null | number | ByteString;
export type Value = Scalar | readonly Scalar[];

type Evaluate = (read: (name: ByteString) => Value, steps: Steps) => Value;

export interface Expression {
  readonly text: ByteString;
  /** The names of the properties that the expression reads, in the order of their occurrence. */
  readonly names: readonly ByteString[];
  readonly evaluate: Evaluate;
}

const GRAMMAR: Grammar = { error: errors.expressionSyntax, bytesMax: 16 * 1024, depthMax: 32 };
const TEXT_BYTES_MAX = 1024 * 1024;

export const isList = (value: Value): value is readonly Scalar[] => Array.isArray(value);
export const isTrue = (value: Value): boolean => (isList(value) ? value.length > 0 : Boolean(value));

export function textOf(value: Value): ByteString {
  if (isList(value)) return value.map(textOf).join();
  return typeof value === "number" ? printNumber(value) : (value ?? "");
}

export const asNumber = (value: Value): number | undefined =>
  typeof value === "number" ? value : typeof value === "string" ? numberIn(value) : undefined;

function numberOf(value: Value): number {
  const number = asNumber(value);
  if (number === undefined) throw errors.notANumber(excerpt(textOf(value)));
  return number;
}

/** Returns the cost, in steps, of processing a value once. It grows with the length of a text and with the items of a list. */
export function sizeOf(value: Value): number {
  if (isList(value)) return value.reduce((sum: number, item) => sum + 1 + sizeOf(item), 0);
  return typeof value === "string" ? value.length >>> 3 : 0;
}

/** Returns the function for a comparison operator. A number and a text that contains a number are compared as numbers. */
function compare(operator: Parameters<typeof holdsFor>[0]): Operator {
  return (left, right) => {
    if (left === null || right === null) return Number(left === right ? holdsFor(operator, 0) : operator === "!=");
    const [one, other] = typeof left === "number" || typeof right === "number" ? [asNumber(left), asNumber(right)] : [];
    if (Number.isNaN(one) || Number.isNaN(other)) return Number(operator === "!=");
    const [a, b] = one !== undefined && other !== undefined ? [one, other] : [textOf(left), textOf(right)];
    return Number(holdsFor(operator, a < b ? -1 : a > b ? 1 : 0));
  };
}

type Operator = (...values: Value[]) => Value;

const arithmetic =
  (compute: (left: number, right: number) => number): Operator =>
  (left, right = 0) =>
    left === null || right === null ? null : compute(numberOf(left!), numberOf(right));

/**
 * The binary operators, each with its precedence and its function. An operator such as `<=` must be listed before its prefix `<`,
 * because the parser takes the first match.
 */
const OPERATORS = new Map<string, readonly [number, Operator]>([
  ["||", [1, (left, right) => Number(isTrue(left!) || isTrue(right!))]],
  ["&&", [2, (left, right) => Number(isTrue(left!) && isTrue(right!))]],
  ...(["==", "!=", "<=", ">=", "<", ">"] as const).map((name) => [name, [3, compare(name)]] as const),
  ["+", [4, arithmetic((left, right) => left + right)]],
  ["-", [4, arithmetic((left, right) => left - right)]],
  ["*", [5, arithmetic((left, right) => left * right)]],
  ["/", [5, arithmetic((left, right) => left / right)]],
  ["%", [5, arithmetic((left, right) => left % right)]],
  ["^", [6, arithmetic(power)]],
]);

function textual(compute: (...texts: ByteString[]) => Value): Operator {
  return (...values) => {
    const texts = values.map(textOf);
    if (texts.reduce((bytes, { length }) => bytes + length, 0) > TEXT_BYTES_MAX)
      throw errors.valueTooLong(TEXT_BYTES_MAX);
    return values[0] === null ? null : compute(...texts);
  };
}

const roundedTo = (seconds: number): Operator => arithmetic((time) => Math.floor(time / seconds) * seconds);

function substring(text: ByteString, offset: ByteString, length: ByteString): ByteString {
  const rest = text.slice(numberOf(offset));
  return numberOf(length) < 0 ? rest : rest.slice(0, numberOf(length));
}

function format(pattern: ByteString, ...texts: ByteString[]): ByteString {
  let next = 0;
  return pattern.replace(/%[s%]/g, (found) => (found === "%%" ? "%" : (texts[next++] ?? "")));
}

function geodistance(...parts: ByteString[]): Value {
  const numbers = parts.join().slice(0, 200).split(",");
  const one = placeIn(numbers.slice(0, 2).join());
  const other = placeIn(numbers.slice(2).join());
  return one === undefined || other === undefined ? null : Math.round(100 * metersBetween(one, other)) / 100;
}

/** The functions of expressions by name, each with its minimum and maximum number of arguments. */
const FUNCTIONS = new Map<string, readonly [number, number, Operator]>([
  ["exists", [1, 1, (value) => Number(value !== null)]],
  ["case", [3, 3, (condition, then, otherwise) => (isTrue(condition!) ? then! : otherwise!)]],
  ["abs", [1, 1, arithmetic(Math.abs)]],
  ["ceil", [1, 1, arithmetic(Math.ceil)]],
  ["floor", [1, 1, arithmetic(Math.floor)]],
  ["sqrt", [1, 1, arithmetic(Math.sqrt)]],
  ["exp", [1, 1, arithmetic(exp)]],
  ["log", [1, 1, arithmetic(log)]],
  ["log2", [1, 1, arithmetic((value) => log(value) / Math.LN2)]],
  ["minute", [1, 1, roundedTo(60)]],
  ["hour", [1, 1, roundedTo(3600)]],
  ["day", [1, 1, roundedTo(86_400)]],
  ["to_number", [1, 1, arithmetic((value) => value)]],
  ["to_str", [1, 1, textual((text) => text!)]],
  ["lower", [1, 1, textual(folded)]],
  ["upper", [1, 1, textual((text) => text!.replace(/[a-z]+/g, (letters) => letters.toUpperCase()))]],
  ["strlen", [1, 1, textual((text) => text!.length)]],
  ["substr", [3, 3, textual(substring)]],
  ["startswith", [2, 2, textual((text, prefix) => Number(text!.startsWith(prefix!)))]],
  ["contains", [2, 2, textual((text, part) => (part!.length > 256 ? null : text!.split(part!).length - 1))]],
  [
    "split",
    [
      1,
      2,
      textual((text, separator = ",") => text!.split(separator[0] ?? ",").map((part) => part.replace(/^ | $/g, ""))),
    ],
  ],
  ["format", [1, 16, textual(format)]],
  ["geodistance", [2, 4, textual(geodistance)]],
]);

export function parseExpression(text: ByteString): Expression {
  const from = new Scanner(text, GRAMMAR);
  const names: ByteString[] = [];
  const evaluate = readOperation(from, names, 1);
  from.expectEnd();
  return { text, names, evaluate };
}

function apply(operator: Operator, values: Value[], steps: Steps): Value {
  steps.step(values.reduce((sum: number, value) => sum + sizeOf(value), 2 * values.length));
  const result = operator(...values);
  steps.step(sizeOf(result));
  return result;
}

/**
 * Parses a sequence of operands and binary operators, and returns a function that evaluates it. It stops at the first operator
 * whose precedence is below `lowest`.
 */
function readOperation(from: Scanner, names: ByteString[], lowest: number): Evaluate {
  from.enter();
  const first = readOperand(from, names);
  const rest: (readonly [string, Operator, Evaluate])[] = [];
  for (;;) {
    const name = [...OPERATORS.keys()].find((each) => from.sees(each));
    const [precedence = 0, operator] = OPERATORS.get(name ?? "") ?? [];
    if (precedence < lowest) break;
    from.expect(name!);
    rest.push([name!, operator!, readOperation(from, names, precedence + 1)]);
  }
  from.leave();
  if (rest.length === 0) return first;
  return (read, steps) => {
    let value = first(read, steps);
    for (const [name, operator, operand] of rest) {
      const isDecided = name === (isTrue(value) ? "||" : "&&");
      value = apply(operator, [value, isDecided ? value : operand(read, steps)], steps);
    }
    return value;
  };
}

function readOperand(from: Scanner, names: ByteString[]): Evaluate {
  const sign = from.takeOne(["!", "-", "("]);
  if (sign !== undefined) {
    const inner = readOperation(from, names, sign === "(" ? 1 : 6);
    if (sign === "(") from.expect(")");
    const negate = sign === "!" ? (value: Value) => Number(!isTrue(value)) : arithmetic((value) => -value);
    return sign === "(" ? inner : (read, steps) => apply(negate, [inner(read, steps)], steps);
  }
  if (from.take("@")) {
    const name = from.need(/[\w\x80-\xff]+/y, "<property>");
    names.push(name);
    return (read) => read(name);
  }
  const text = from.quoted();
  const number = text ?? from.match(/[0-9]+(?:\.[0-9]*)?(?:e[+-]?[0-9]+)?|inf\b/iy);
  if (number === undefined) return from.match(/null\b/iy) === undefined ? readCall(from, names) : () => null;
  const value =
    text === undefined ? (numberIn(number) ?? from.fail("<number>", from.at - number.length)) : unescaped(text);
  return () => value;
}

function readCall(from: Scanner, names: ByteString[]): Evaluate {
  const start = from.at;
  const [least, most, operator] =
    FUNCTIONS.get(from.match(/\w+/y)?.toLowerCase() ?? "") ?? from.fail("<value> | @<property> | <function>", start);
  const operands: Evaluate[] = [];
  from.expect("(");
  do operands.push(readOperation(from, names, 1));
  while (operands.length < most && from.take(","));
  from.expect(operands.length < least ? "," : ")");
  return (read, steps) =>
    apply(
      operator,
      operands.map((operand) => operand(read, steps)),
      steps,
    );
}
