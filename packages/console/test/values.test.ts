import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { failuresLeft } from "../src/cluster/tolerance.ts";
import { asText, formatJson, hexDump } from "../src/data/text.ts";
import { endOf, parseKey, printKey } from "../src/etcd/bytes.ts";

describe("formatJson", () => {
  it("changes nothing but white space", async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.array(fc.json()), fc.json()), fc.nat(4), (value, indent) => {
        const text = JSON.stringify(value, undefined, indent);
        const found = formatJson(text);
        if (found !== undefined) expect(JSON.parse(found.formatted)).toEqual(JSON.parse(text));
      }),
    );
    expect(formatJson('{"a":[1,"x  y"]}')?.formatted).toBe('{\n  "a": [\n    1,\n    "x  y"\n  ]\n}');
  });

  it.each(['{"id":12345678901234567890}', '{"a":1.0}', '{"a":1,"a":2}', "text", "12", "[1"])(
    "leaves %s alone",
    (text) => {
      expect(formatJson(text)).toBeUndefined();
    },
  );
});

describe("bytes", () => {
  it("are text if they are UTF-8, even if a part ends within a character", () => {
    const bytes = new TextEncoder().encode("né");
    expect(asText(bytes, true)).toBe("né");
    expect(asText(bytes.subarray(0, 2), false)).toBe("n");
    expect(asText(bytes.subarray(0, 2), true)).toBeUndefined();
  });

  it("have a dump with offsets", () => {
    expect(hexDump(new Uint8Array([65, 0, 255]))).toBe(`00000000  41 00 ff${" ".repeat(41)}A··`);
  });
});

describe("failuresLeft", () => {
  it("is the largest number of members that may fail in every combination", async () => {
    const stakes = fc.array(fc.integer({ min: 1, max: 5 }), { minLength: 1, maxLength: 7 });
    await fc.assert(
      fc.property(stakes, fc.integer({ min: 1, max: 20 }), (all, needed) => {
        const total = all.reduce((sum, stake) => sum + stake, 0);
        const survives = (failed: number) => total - sumOfLargest(all, failed) >= needed;
        const expected = [...all.keys(), all.length].filter(survives).at(-1) ?? -1;
        expect(failuresLeft(all, needed)).toBe(expected);
      }),
    );
  });
});

function sumOfLargest(stakes: readonly number[], count: number): number {
  return stakes
    .toSorted((a, b) => b - a)
    .slice(0, count)
    .reduce((sum, stake) => sum + stake, 0);
}

describe("an etcd key", () => {
  it("keeps its bytes when it is printed and parsed", async () => {
    const texts = fc.array(fc.constantFrom("\\", "x", "5c", "é", "\ufeff", "\0", "\u{e0001}", "/"));
    const keys = fc.oneof(
      fc.uint8Array(),
      texts.map((parts) => new TextEncoder().encode(parts.join(""))),
    );
    await fc.assert(fc.property(keys, (key) => void expect(parseKey(printKey(key))).toEqual(key)));
  });

  it.each([
    ["/a/", "/a0"],
    ["a\\xff\\xff", "b"],
    ["\\xff", undefined],
    ["", undefined],
  ])("with the prefix %j is before %j", (prefix, end) => {
    expect(endOf(parseKey(prefix))).toEqual(end && parseKey(end));
  });
});
