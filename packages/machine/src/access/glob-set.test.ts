import { expect, it } from "vitest";
import { globOf } from "../base/glob.ts";
import { GlobSet } from "./glob-set.ts";

/** Returns all strings that consist of at most `most` of the given parts. */
const textsOf = (parts: readonly string[], most: number): string[] =>
  most === 0 ? [""] : ["", ...textsOf(parts, most - 1).flatMap((text) => parts.map((part) => text + part))];

it("a set of patterns matches as each of them does alone, wherever its bits lie", () => {
  const patterns = textsOf(["a", "\xff", "*", "?", "[^a]", "[a-b", "\\"], 4);
  const set = new GlobSet(patterns);
  const globs = patterns.map((pattern) => globOf(pattern));
  for (const name of textsOf(["a", "\xff", "*", "\\"], 4)) {
    const matching: number[] = [];
    set.some(name, (index) => matching.push(index) < 0);
    expect(matching.join(), name).toBe(globs.flatMap((matches, index) => (matches(name) ? [index] : [])).join());
  }
});
