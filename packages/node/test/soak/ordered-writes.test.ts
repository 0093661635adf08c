import { expect, it } from "vitest";
import { checkElements, checkSums, type Written } from "./ordered-writes.ts";

it("the checks accept both outcomes of an unknown write or pop", () => {
  expect(() => checkSums("k", [1, "info", 3, "info", "fail", 4, "info"], 5)).not.toThrow();
  expect(() => checkElements("k", [1, "info", "info", "fail", 3], [0, 2, 4])).not.toThrow();
  expect(() => checkElements("k", [1, 2], [1], 1)).not.toThrow();
});

it.each<[string, Written[], number[]]>([
  ["a lost write", [1, 2], [0]],
  ["a repeated write", [1, 3], [0, 1, 1]],
  ["writes in the wrong order", [2, 1], [1, 0]],
  ["a refused write that is applied", [1, "fail"], [0, 1]],
  ["an unknown write that is applied after a later one", ["info", 1], [1, 0]],
])("the checks refuse %s", (_, writes, list) => {
  expect(() => checkSums("k", writes, list.length)).toThrow(/^k was/);
  expect(() => checkElements("k", writes, list)).toThrow(/^k (has|lacks)/);
});
