import * as fc from "fast-check";
import { expect, it } from "vitest";
import { contains, isCovered, isEmpty, type KeyRange, prefixOf, rangeOf } from "../../src/module/key-range.ts";

const BYTES = ["\0", "a", "b", "\xff"];
const longer = (keys: readonly string[]): string[] => keys.flatMap((key) => BYTES.map((byte) => key + byte));
/**
 * The sample keys with which the tests check whether a range contains a key. The bounds of the test ranges have at most three
 * bytes, and these keys have up to four, so there is a sample key in each gap between two bounds.
 */
const KEYS = [1, 2, 3].reduce((keys) => [...new Set([...keys, ...longer(keys)])], BYTES);

const bound = fc.string({ unit: fc.constantFrom(...BYTES), minLength: 1, maxLength: 3 });
const ranges = fc
  .tuple(bound, fc.option(bound, { nil: "" }))
  .map(([key, end]) => rangeOf(key, end))
  .filter((range) => !isEmpty(range));
const keysOf = (range: KeyRange): string[] => KEYS.filter((key) => contains(range, key));

it("each key of a range begins with the prefix of the range", async () => {
  await fc.assert(
    fc.property(ranges, (range) => keysOf(range).every((key) => key.startsWith(prefixOf(range)))),
    { numRuns: 2000 },
  );
});

it.each([
  ["/app/", "/app0", "/app/"],
  ["/app/b", "/app0", "/app/"],
  ["a\xff\xff", "b", "a\xff\xff"],
  ["a", "", "a"],
  ["a", "\0", ""],
])("the range from %j to %j has the prefix %j", (key, end, prefix) => {
  expect(prefixOf(rangeOf(key, end))).toBe(prefix);
});

it("ranges cover a range exactly if each of its keys is in one of them", async () => {
  await fc.assert(
    fc.property(ranges, fc.array(ranges, { maxLength: 6 }), (wanted, given) => {
      const sorted = given.toSorted((one, other) => (one.from < other.from ? -1 : 1));
      expect(isCovered(wanted, sorted)).toBe(keysOf(wanted).every((key) => given.some((each) => contains(each, key))));
    }),
    { numRuns: 1000 },
  );
});
