import * as fc from "fast-check";
import { expect, it } from "vitest";
import { LuaTable } from "../src/table.ts";
import type { LuaValue } from "../src/value.ts";

const NAMES = [..."abcdefghijklmnop", "", "1", "x".repeat(32), "y".repeat(32)];
/** Most keys fit into the list of a small table, so that it also fills up. */
const key = fc.oneof(
  { weight: 20, arbitrary: fc.constantFrom<LuaValue>(...NAMES) },
  { weight: 3, arbitrary: fc.constantFrom<LuaValue>(1, 1, 2, 3, 0.5, true, "x".repeat(33)) },
);
const value = fc.option(fc.constantFrom<LuaValue>(false, 0, "a", "b"), { nil: undefined, freq: 15 });

function entryAfter(table: LuaTable, from: LuaValue): unknown {
  try {
    return table.next(from, () => undefined);
  } catch {
    return "invalid key";
  }
}

const viewOf = (table: LuaTable) => ({
  size: table.size,
  field: table.field("a"),
  keys: [undefined, 1, 2, 3, 0.5, true, ...NAMES].map((each) => [table.get(each), entryAfter(table, each)]),
});

it("a table that begins as a list has the values, order and size of one that is a map from the start", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(key, value), { maxLength: 40, size: "max" }), (writes) => {
      const list = new LuaTable();
      const map = new LuaTable();
      for (const table of [list, map]) table.set("first", 1);
      map.set("removed", 1);
      map.delete("removed");
      for (const write of writes) {
        expect(list.set(...write)).toBe(map.set(...write));
        expect(viewOf(list)).toEqual(viewOf(map));
      }
    }),
    { numRuns: 60 },
  );
});

it.each([
  { length: 4, most: 8 },
  { length: 13, most: 2 },
  { length: 32, most: 1 },
])("a free search compares at most $most names of $length characters", ({ length, most }) => {
  const table = new LuaTable();
  const names = Array.from({ length: most + 1 }, (_, at) => String(at).padStart(length, "x"));
  for (const name of names) table.set(name, true);
  // Only a map counts the keys that it passes.
  let passed = 0;
  table.next(names.at(-1), () => passed++);
  expect(passed).toBe(most);
});
