import { expect, it } from "vitest";
import { jsonBytes } from "./json-bytes.ts";

it("jsonBytes writes the same text as JSON.stringify", () => {
  const value = { a: [1, -0.5, null, undefined, true, [], {}], b: undefined, 'c"': "\0€\n".repeat(50_000) };
  expect(jsonBytes(value, Infinity)!.toString()).toBe(JSON.stringify(value));
});

it("jsonBytes keeps a surrogate pair that two pieces divide", () => {
  const text = `x${"😀".repeat(50_000)}`;
  expect(JSON.parse(jsonBytes(text, Infinity)!.toString())).toBe(text);
});

it("jsonBytes builds no further part after its limit", () => {
  let built = 0;
  const part = {
    get text(): string {
      return "\0".repeat(100_000 + built++);
    },
  };
  expect(jsonBytes([part, part, part], 700_000)).toBeUndefined();
  expect(built).toBe(2);
  expect([jsonBytes("€", 5)?.length, jsonBytes("€", 4)]).toEqual([5, undefined]);
});
