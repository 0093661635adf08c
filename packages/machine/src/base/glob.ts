// The patterns of Redis: `*`, `?`, `[a-z]`, `[^x]`, and `\` to escape a character. Incomplete patterns match as in
// Redis.
//
// Matching does not use recursion, because stack overflows differ between replicas. Only the last `*` is retried: once
// the part between two stars has matched, a later match cannot help. The time is at most the length of the text
// multiplied by the length of the pattern, so pattern lengths are limited.
import type { ByteString } from "./byte-string.ts";
import { errors } from "./errors.ts";

export const PATTERN_BYTES_MAX = 1024;
const COMPARISONS_PER_STEP = 64;

type StepCounter = { step(count?: number): void };

/**
 * One element of a glob pattern. `star` matches any number of characters. The others match one character: `any` matches all, a
 * number matches that character code, and a table matches the codes whose entry is 1.
 */
type Symbol = "star" | "any" | number | Uint8Array;

const accepts = (symbol: Exclude<Symbol, "star"> | undefined, code: number): boolean =>
  typeof symbol === "object" ? symbol[code] === 1 : symbol === code || symbol === "any";

/**
 * Compiles a glob pattern into a function that tests whether a whole text matches. In the state machine, a command must pass its
 * meter, so that the work is charged: either here as `budget`, or to each call of the returned function.
 */
export function globOf(pattern: ByteString, budget?: StepCounter): (text: ByteString, steps?: StepCounter) => boolean {
  if (pattern.length > PATTERN_BYTES_MAX) throw errors.patternTooLong(PATTERN_BYTES_MAX);
  budget?.step(pattern.length);
  const symbols = symbolsOf(pattern);
  return (text, steps = budget) => matches(symbols, text, steps);
}

function matches(symbols: readonly Symbol[], text: ByteString, budget: StepCounter | undefined): boolean {
  let at = 0;
  let position = 0;
  let afterStar = -1;
  let starEnd = 0;
  for (let count = 1; position < text.length; count++) {
    if (count % COMPARISONS_PER_STEP === 0) budget?.step();
    const symbol = symbols[at];
    if (symbol === "star") {
      afterStar = ++at;
      starEnd = position;
    } else if (accepts(symbol, text.charCodeAt(position))) {
      at++;
      position++;
    } else if (afterStar >= 0) {
      at = afterStar;
      position = ++starEnd;
    } else return false;
  }
  while (symbols[at] === "star") at++;
  return at === symbols.length;
}

export function symbolsOf(pattern: ByteString): Symbol[] {
  const symbols: Symbol[] = [];
  for (let at = 0; at < pattern.length; at++) {
    if (pattern[at] === "*") symbols.push("star");
    else if (pattern[at] === "?") symbols.push("any");
    else if (pattern[at] === "[") {
      const { symbol, end } = classAt(pattern, at + 1);
      symbols.push(symbol);
      at = end;
    } else {
      if (pattern[at] === "\\" && at + 1 < pattern.length) at++;
      symbols.push(pattern.charCodeAt(at));
    }
  }
  return symbols;
}

/** Parses a character class after its bracket. An unclosed class extends to the end of the pattern. */
function classAt(pattern: ByteString, start: number): { readonly symbol: Symbol; readonly end: number } {
  const negated = pattern[start] === "^";
  const member = negated ? 0 : 1;
  const members = new Uint8Array(256).fill(1 - member);
  let at = negated ? start + 1 : start;
  for (; at < pattern.length && pattern[at] !== "]"; at++) {
    if (pattern[at] === "\\" && at + 1 < pattern.length) members[pattern.charCodeAt(++at)] = member;
    else if (pattern[at + 1] === "-" && at + 2 < pattern.length) {
      const [low, high] = [pattern.charCodeAt(at), pattern.charCodeAt(at + 2)].sort((left, right) => left - right);
      members.fill(member, low, high! + 1);
      at += 2;
    } else members[pattern.charCodeAt(at)] = member;
  }
  return { symbol: members, end: at };
}
