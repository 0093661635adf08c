// Patterns for words and tags.
import { type ByteString, globOf } from "@quorate/machine";
import { searchUnescaped, unescaped } from "../scanner.ts";
import { type Steps, stepNumbers, stepParsing } from "../steps.ts";
import { pointsOf } from "../text/unicode.ts";
import type { Pattern } from "./node.ts";

/** Compiles a wildcard pattern. `*` matches any bytes and `?` matches one byte, unless a backslash precedes the character. */
export function wildcardPattern(text: ByteString, steps: Steps): Pattern {
  stepParsing(steps, text.length);
  const matches = globOf(
    text.replace(/\\.|\[/gs, (found) => (found === "[" ? "\\[" : found)),
    steps,
  );
  const firstWildcard = searchUnescaped(text, /[*?]/);
  return { text, prefix: unescaped(firstWildcard < 0 ? text : text.slice(0, firstWildcard)), matches };
}

/** Escapes a text, so that it matches literally inside a wildcard pattern. */
export const literally = (text: ByteString): ByteString => text.replace(/[*?\\]/g, "\\$&");

/** Returns a pattern for the words that differ from `term` by at most `edits` inserted, removed or replaced characters. */
export function fuzzyPattern(term: ByteString, edits: number, steps: Steps): Pattern {
  const wanted = pointsOf(term);
  const matches = (other: ByteString): boolean => {
    stepNumbers(steps, 2 * other.length);
    const points = pointsOf(other);
    if (Math.abs(points.length - wanted.length) > edits) return false;
    steps.step((points.length * wanted.length) >>> 4);
    let row = Array.from({ length: wanted.length + 1 }, (_, at) => at);
    for (const point of points) {
      const next = [row[0]! + 1];
      for (let at = 0; at < wanted.length; at++)
        next.push(Math.min(next[at]! + 1, row[at + 1]! + 1, row[at]! + Number(wanted[at] !== point)));
      row = next;
    }
    return row.at(-1)! <= edits;
  };
  return { text: "%".repeat(edits) + term + "%".repeat(edits), prefix: "", matches };
}
