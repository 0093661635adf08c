import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { LuaTable } from "./table.ts";
import type { LuaValue } from "./value.ts";

const long = (length: number, end: string): string => "k".repeat(length - end.length) + end;

/**
 * The keys that the tests put into Lua tables. There are no small positive integers, because a table moves such keys into its
 * array part, which it iterates in a different order than its other keys.
 */
const KEYS: readonly LuaValue[] = [
  ...[0, -0, -1, 0.5, 1000, 2 ** 31, 2 ** 53, 5e-324, Infinity, -Infinity],
  ...["", "0", "1000", "1000.0", "1".repeat(16), "1".repeat(17), "a", "\xff"],
  ...[16_383, 16_384, 16_385, 32_766, 32_767].flatMap((length) => [long(length, "1"), long(length, "2")]),
  ...[true, false, new LuaTable()],
];

it("a table returns keys of every type as a Map does, in order of insertion", async () => {
  const key = fc.nat(KEYS.length - 1);
  await fc.assert(
    fc.property(fc.array(key, { maxLength: 40 }), fc.array(key), (added, removed) => {
      const table = new LuaTable();
      const model = new Map<LuaValue, LuaValue>();
      for (const [value, at] of added.entries()) {
        table.set(KEYS[at], value);
        model.set(KEYS[at], value);
      }
      for (const at of removed) {
        table.set(KEYS[at], undefined);
        model.delete(KEYS[at]);
      }
      expect(KEYS.map((each) => table.get(each))).toEqual(KEYS.map((each) => model.get(each)));
      const entries = [...model];
      // Backwards, so that each call has to find its key.
      for (let at = entries.length; at >= 0; at--)
        expect(table.next(entries[at - 1]?.[0], () => {})).toEqual(entries[at]);
    }),
    { numRuns: scaled({ small: 50, all: 1000 }) },
  );
});

it("a key that moves to the array again and again is not deleted from the map, where V8 would keep each copy", () => {
  const table = new LuaTable();
  table.set("first", 1);
  const deletes = vi.spyOn(Map.prototype, "delete");
  for (const value of [1, undefined, 1, undefined, 1]) for (const key of [2, 1]) table.set(key, value);
  const { length } = deletes.mock.calls;
  deletes.mockRestore();
  expect([length, table.length, table.size]).toEqual([0, 2, 3]);
  const cleared: LuaValue[] = [];
  for (let entry = table.next(undefined, () => {}); entry !== undefined; entry = table.next(entry[0], () => {})) {
    table.set(entry[0], undefined);
    cleared.push(entry[0]);
  }
  expect([cleared, table.size, table.get(2)]).toEqual([[1, 2, "first"], 0, undefined]);
});

it("a traversal continues after a fractional key that lies between two keys of the array", () => {
  const table = new LuaTable();
  for (const key of [1, 2, 1.5, "last"]) table.set(key, true);
  expect(table.next(1.5, () => {})).toEqual(["last", true]);
});
