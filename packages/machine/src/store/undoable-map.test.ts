import * as fc from "fast-check";
import { expect, it, onTestFinished, vi } from "vitest";
import { Batch } from "./batch.ts";
import { MemoryStore } from "./memory-store.ts";
import { UndoableMap } from "./undoable-map.ts";

it("has the entries of a Map after any sets and deletions", async () => {
  const step = fc.record({ isSet: fc.boolean(), from: fc.nat(3000), count: fc.nat(2000) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
      const map = new UndoableMap<number, number>();
      const model = new Map<number, number>();
      for (const { count, from, isSet } of steps)
        for (let key = from; key < from + count; key++)
          for (const each of [map, model]) isSet ? each.set(key, from) : each.delete(key);
      expect(map.size).toBe(model.size);
      expect(
        map
          .entries()
          .sort(([one], [other]) => one - other)
          .join(),
      ).toBe([...model].sort(([one], [other]) => one - other).join());
    }),
    { numRuns: 30 },
  );
});

it("a batch deletes no entry of a Map when it undoes a write beside many others", () => {
  const batch = new Batch(new MemoryStore());
  for (let at = 0; at < 2000; at++) batch.put(`k${at}`, "");
  const deletion = vi.spyOn(Map.prototype, "delete");
  onTestFinished(() => deletion.mockRestore());
  const savepoint = batch.save();
  batch.put("again", "");
  batch.rollback(savepoint);
  expect([deletion.mock.calls.length, batch.size, batch.get("again")]).toEqual([0, 2000, undefined]);
});
