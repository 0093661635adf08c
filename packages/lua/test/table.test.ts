import * as fc from "fast-check";
import { expect, it } from "vitest";
import { LuaTable } from "../src/table.ts";

const key = fc.constantFrom<number | string>(1, 2, 3, 4, "a", "b");
const nothing = (): void => {};

it("a traversal that clears each key visits all keys, even if the table held other keys before", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(key, fc.boolean()), { maxLength: 16, size: "max" }), (changes) => {
      const table = new LuaTable();
      const keys = new Set<unknown>();
      const seen = new Set<unknown>();
      for (const [each, isSet] of changes) {
        table.set(each, isSet ? 1 : undefined);
        if (isSet) keys.add(each);
        else keys.delete(each);
      }
      for (let entry = table.next(undefined, nothing); entry; entry = table.next(entry[0], nothing)) {
        seen.add(entry[0]);
        table.set(entry[0], undefined);
      }
      expect(seen).toEqual(keys);
    }),
    { numRuns: 5000 },
  );
});
