import { setFlagsFromString } from "node:v8";
import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { parseJson } from "./prices.ts";
import { parseUntrustedJson } from "./untrusted-json.ts";

// A key of only a backslash would make `JSON.parse` misread later keys.
const STRINGS = ['"7"', '"07"', '"\\u00317"', '"\\u003a"', '"\\"1"', '"a\\\\"', '"__proto__"', '"],"', '"12345678901"'];
const string = fc.constantFrom(...STRINGS);
const { valid } = fc.letrec<{ valid: string }>((tie) => ({
  valid: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(...STRINGS, "-0 ", "1e999", "\ttrue", "null\r\n"),
    fc.json({ maxDepth: 1 }),
    fc.array(tie("valid"), { maxLength: 3 }).map((items) => `[ ${items}]`),
    fc
      .array(fc.tuple(string, tie("valid")), { maxLength: 3 })
      .map((pairs) => `{${pairs.map((pair) => pair.join(" :"))}}`),
  ),
}));
const damaged = fc
  .tuple(valid, fc.nat(20), fc.constantFrom("", ...'"\\01,:[]{}-+.eu \n\0\u00a0'))
  .map(([text, at, character]) => text.slice(0, at) + character + text.slice(at + 1));

function outcomeOf(parse: (text: string) => unknown, text: string): unknown {
  try {
    // The printed text shows the order of the keys.
    return [parse(text), JSON.stringify(parse(text))];
  } catch (error) {
    return (error as Error).name;
  }
}

it("parseUntrustedJson agrees with JSON.parse on valid and damaged texts", async () => {
  await fc.assert(
    fc.property(fc.oneof(valid, damaged), (text) => {
      expect(outcomeOf(parseUntrustedJson, text)).toEqual(outcomeOf(JSON.parse, text));
    }),
    { numRuns: 2000 },
  );
});

it("parseUntrustedJson lets JSON.parse create no string of digits", () => {
  const spy = vi.spyOn(JSON, "parse");
  parseUntrustedJson('["7",{"8":"\\u00319"},"\\n"]');
  const parsed = spy.mock.results.map(({ value }) => value);
  spy.mockRestore();
  expect(parsed).toEqual(["\n"]);
});

it.for(["\\n", '\\"', "\\\\", "\\u0041b"])("JSON.parse creates no object of the result if a key has %s", (key) => {
  for (const reviver of [undefined, (_: string, value: unknown) => value]) {
    const spy = vi.spyOn(JSON, "parse");
    const object = parseJson(`{"first":1,"${key}"\n:2}`, reviver);
    const parsed = spy.mock.results.map(({ value }) => value);
    spy.mockRestore();
    expect(parsed).not.toContain(object);
    expect(object).toEqual({ first: 1, [JSON.parse(`"${key}"`)]: 2 });
  }
});

it("a reviver has the same effect as in JSON.parse", () => {
  const [own, native] = [parseJson, JSON.parse].map((parse) => {
    let calls = 0;
    return parse('{"b":[1,null,{}],"__proto__":2,"7":3,"c":null}', function (this: object, key, value) {
      return value === null ? undefined : [calls++, Object.keys(this), key, value];
    } satisfies Parameters<typeof JSON.parse>[1]);
  });
  expect(own).toStrictEqual(native);
});

it("parseUntrustedJson gives a large object no shapes, which repeated keys would rebuild", () => {
  setFlagsFromString("--allow-natives-syntax");
  const hasShape = new Function("object", "return %HasFastProperties(object)");
  const text = `{${[0, 0.5].flatMap((value) => STRINGS.map((key) => `${key}:${value}`))}}`;
  const object = parseUntrustedJson(text);
  expect(hasShape(object)).toBe(false);
  expect(Object.getPrototypeOf(object)).toBe(Object.prototype);
  expect(outcomeOf(parseUntrustedJson, text)).toEqual(outcomeOf(JSON.parse, text));
});

it("parseUntrustedJson accepts any depth", () => {
  expect(Array.isArray(parseUntrustedJson(`${"[".repeat(100_000)}"1"${"]".repeat(100_000)}`))).toBe(true);
});

it("parseUntrustedJson allocates no array for a numeric key", () => {
  const before = process.memoryUsage().heapUsed;
  const objects = parseUntrustedJson(`[${Array(20_000).fill('{"1000":1}')}]`) as object[];
  expect((process.memoryUsage().heapUsed - before) / objects.length).toBeLessThan(4000);
});

it.for([
  ["", "a value at position 0"],
  ["[1,]", "a value at position 3"],
  ["[nul]", "a value at position 1"],
  ["[1}", '"]" at position 2'],
  ['{"a":1,}', "a string at position 7"],
  ['{"a" 1}', '":" at position 5'],
  [' "\\x"', "a valid string at position 1"],
  ['"a\\"', "a complete string at position 0"],
  ["01", "the end at position 1"],
] as const)("the error for '%s' does not depend on the version of Node.js", ([text, what]) => {
  expect(() => parseUntrustedJson(text)).toThrow(new SyntaxError(`expected ${what} of the JSON text`));
});
