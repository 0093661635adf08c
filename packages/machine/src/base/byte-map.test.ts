import { serialize } from "node:v8";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { ByteMap } from "./byte-map.ts";

const LONG = "k".repeat(16_383);
const KEYS = ["", "0", "65536", "12345678901", "a", "\xff1", LONG, `${LONG}a`, `${LONG}b`, `1${LONG}`];

it("a text that is built from a key of ByteMap takes one byte for each character", () => {
  const map = new ByteMap<number>();
  map.set("1234567890", 1);
  expect(serialize([...map.keys()][0]!.repeat(100)).length).toBeLessThan(1100);
});

it("ByteMap has the entries of a Map, in the same order", async () => {
  const step = fc.tuple(fc.constantFrom("set", "set", "set", "delete", "delete", "clear"), fc.nat(KEYS.length - 1));
  const numbered = (entries: Iterable<[string, number]>): unknown =>
    Array.from(entries, ([key, value]) => [KEYS.indexOf(key), value]);
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), (steps) => {
      const map = new ByteMap<number>();
      const model = new Map<string, number>();
      for (const [at, [action, number]] of steps.entries()) {
        const key = KEYS[number]!;
        expect([map.has(key), map.get(key), map.size]).toEqual([model.has(key), model.get(key), model.size]);
        if (action === "delete") expect(map.delete(key)).toBe(model.delete(key));
        else for (const each of [map, model]) action === "set" ? each.set(key, at) : each.clear();
      }
      expect(numbered(map)).toEqual(numbered(model));
    }),
    { numRuns: 30 },
  );
});
