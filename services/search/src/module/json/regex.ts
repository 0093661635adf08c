// Regular expressions for the operator `=~` of paths. JavaScript's own regular expressions can take exponential time, and count
// no steps. Here each part of an expression maps the offsets at which it may begin to the offsets at which it can end.
import type { ByteString } from "@quorate/machine";
import { errors } from "../errors.ts";
import { type Grammar, Scanner } from "../scanner.ts";
import { type Steps, stepNumbers } from "../steps.ts";
import { folded, pointAt, pointsOf, widthAt } from "../text/unicode.ts";

type Offsets = readonly number[];
type Part = (points: readonly number[], from: Offsets, steps: Steps) => Offsets;
type Test = (point: number) => boolean;

export type Regex = (text: ByteString, steps: Steps) => boolean;

const GRAMMAR: Grammar = { error: errors.regexSyntax, bytesMax: 1024, depthMax: 8 };

const ascii =
  (pattern: RegExp): Test =>
  (point) =>
    point < 0x80 && pattern.test(String.fromCharCode(point));
const not =
  (test: Test): Test =>
  (point) =>
    !test(point);
const CLASSES = new Map(
  Object.entries({ d: ascii(/\d/), w: ascii(/\w/), s: ascii(/\s/) }).flatMap(([letter, test]) => [
    [`\\${letter}`, test],
    [`\\${letter.toUpperCase()}`, not(test)],
  ]),
);
const CONTROLS = new Map([..."nrt"].map((letter, at) => [letter, "\n\r\t".charCodeAt(at)]));

/**
 * Compiles a pattern into a function that tests whether the pattern occurs anywhere in a text. With `(?i)` at the beginning, the
 * test ignores case.
 */
export function parseRegex(pattern: ByteString): Regex {
  const from = new Scanner(pattern, GRAMMAR);
  const ignoresCase = from.takeHere("(?i)");
  const part = readAlternatives(from, ignoresCase);
  if (from.at < pattern.length) from.fail("<end>");
  return (text, steps) => {
    steps.step(text.length);
    const points = pointsOf(ignoresCase ? folded(text) : text);
    return part(points, [...points.keys(), points.length], steps).length > 0;
  };
}

function readAlternatives(from: Scanner, ignoresCase: boolean): Part {
  const sequences: Part[][] = [[]];
  while (from.at < from.text.length && from.text[from.at] !== ")") {
    if (from.takeHere("|")) sequences.push([]);
    else sequences.at(-1)!.push(readRepetition(from, readAtom(from, ignoresCase)));
  }
  return (points, starts, steps) => {
    const ends = new Set<number>();
    for (const sequence of sequences) {
      let offsets = starts;
      for (const part of sequence) offsets = part(points, offsets, steps);
      steps.step(1 + offsets.length);
      for (const offset of offsets) ends.add(offset);
    }
    return [...ends];
  };
}

function readRepetition(from: Scanner, atom: Part): Part {
  const text = from.match(/[*+?]|\{\d{1,4}(?:,\d{0,4})?\}/y);
  if (text === undefined) return atom;
  from.takeHere("?");
  const [low, high = low] = ({ "*": "0,", "+": "1,", "?": "0,1" }[text] ?? text.slice(1, -1)).split(",");
  const min = Number(low);
  const max = high === "" ? Number.POSITIVE_INFINITY : Number(high);
  return (points, starts, steps) => {
    let offsets = starts;
    for (let count = 0; count < min; count++) offsets = atom(points, offsets, steps);
    const ends = new Set<number>();
    for (let count = min; ; count++) {
      steps.step(1 + offsets.length);
      offsets = offsets.filter((offset) => !ends.has(offset) && ends.add(offset));
      if (count >= max || offsets.length === 0) return [...ends];
      offsets = atom(points, offsets, steps);
    }
  };
}

function readAtom(from: Scanner, ignoresCase: boolean): Part {
  if (from.takeHere("(?:") || from.takeHere("(")) {
    from.enter();
    const group = readAlternatives(from, ignoresCase);
    from.expect(")");
    from.leave();
    return group;
  }
  const anchor = from.match(/[$^]/y);
  if (/[*+?]/.test(from.text[from.at] ?? "") && anchor === undefined) from.fail("<character>");
  const tests = anchor !== undefined ? [] : readTests(from, ignoresCase);
  return (points, starts, steps) => {
    stepNumbers(steps, starts.length * (1 + 2 * tests.length));
    if (anchor !== undefined) return starts.filter((at) => at === (anchor === "^" ? 0 : points.length));
    const isNegated = tests[0] === NEGATION;
    const fits = (at: number) => at < points.length && tests.some((test) => test(points[at]!)) !== isNegated;
    return starts.filter(fits).map((at) => at + 1);
  };
}

/**
 * A marker for a negated character class, such as `[^a-z]`. A class is a list of tests. If this marker is the first of them, a
 * character matches only if all the other tests fail.
 */
const NEGATION: Test = () => false;

function readTests(from: Scanner, ignoresCase: boolean): Test[] {
  if (from.takeHere(".")) return [(point) => point !== 10];
  if (!from.takeHere("[")) return [readRange(from, ignoresCase, false)];
  const tests = from.takeHere("^") ? [NEGATION] : [];
  do tests.push(readRange(from, ignoresCase, true));
  while (!from.takeHere("]"));
  return tests;
}

function readRange(from: Scanner, ignoresCase: boolean, isInClass: boolean): Test {
  const named = CLASSES.get(from.match(/\\[dwsDWS]/y) ?? "");
  if (named !== undefined) return named;
  const first = readPoint(from, ignoresCase);
  const last = isInClass && from.match(/-(?!\])/y) !== undefined ? readPoint(from, ignoresCase) : first;
  return (point) => point >= first && point <= last;
}

function readPoint(from: Scanner, ignoresCase: boolean): number {
  const letter = from.takeHere("\\") ? from.match(/[a-z0-9]/iy) : undefined;
  if (letter !== undefined) return CONTROLS.get(letter) ?? from.fail("<escape>", from.at - 2);
  const { at, text } = from;
  if (at >= text.length) from.fail("<character>");
  const width = widthAt(text, at);
  from.at += width || 1;
  return ignoresCase ? pointsOf(folded(text.slice(at, from.at)))[0]! : pointAt(text, at, width);
}
