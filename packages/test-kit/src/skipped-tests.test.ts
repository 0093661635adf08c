import { expect, it } from "vitest";
import { checkSkips, skippedNames } from "./skipped-tests.ts";

const TESTS = [
  { names: ["a.test.ts", "runs"], isSkipped: false },
  { names: ["a.test.ts", "mounts"], isSkipped: true },
  { names: ["b.test.ts", "Kafka", "reads"], isSkipped: true },
  { names: ["b.test.ts", "Kafka", "writes"], isSkipped: true },
];
const LIST = "# A comment\n\na.test.ts > mounts | needs root\nb.test.ts > Kafka | needs Kafka\n";

it("the list of skipped tests names a suite in which no test ran only once", () => {
  expect(skippedNames(TESTS)).toEqual(["a.test.ts > mounts", "b.test.ts > Kafka"]);
});

it("an entry allows the skips of a test, a suite or a file, and may name a test that ran", () => {
  expect(checkSkips(TESTS, `${LIST}a.test.ts > runs | needs root`)).toEqual([]);
  expect(checkSkips(TESTS, "a.test.ts | needs root\nb.test.ts | needs Kafka")).toEqual([]);
});

it("a skipped test without an entry is a problem", () => {
  expect(checkSkips(TESTS, "b.test.ts | needs Kafka")).toEqual([
    expect.stringContaining('"a.test.ts > mounts" was skipped'),
  ]);
});

it.each([
  ["a.test.ts > mount | needs root", "names no test"],
  ["c.test.ts | needs root", "names no test"],
  ["a.test.ts > runs", "has no reason"],
])("the entry %j is a problem: it %s", (entry, problem) => {
  expect(checkSkips(TESTS, LIST + entry)).toEqual([expect.stringContaining(problem)]);
});
