import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { UndoLog } from "./undo-log.ts";

const step = fc.oneof(
  fc.constantFrom("save", "release", "rollback"),
  fc.record({ first: fc.nat(20), keys: fc.integer({ min: 1, max: 20 }), writes: fc.constantFrom(1, 30, 700) }),
);

it("an undo log restores the values of each savepoint, and stays short when the same keys are written again", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), (steps) => {
      const values = new Map<number, number>();
      const log = new UndoLog<number, number | undefined>(() => true);
      const restore = (key: number, value: number | undefined) =>
        value === undefined ? values.delete(key) : values.set(key, value);
      const savepoints: { outer: number; at: number; values: Map<number, number> }[] = [];
      let written = 0;
      for (const each of steps) {
        if (each === "save") savepoints.push({ outer: log.floor, at: log.save(), values: new Map(values) });
        else if (typeof each === "string") {
          const savepoint = savepoints.pop();
          if (savepoint === undefined) continue;
          if (each === "rollback") {
            log.rollback(savepoint.at, restore);
            expect(values).toEqual(savepoint.values);
          }
          log.release(savepoint.at, savepoint.outer);
        } else
          for (let count = 0; count < each.writes; count++) {
            const key = each.first + (count % each.keys);
            log.add(key, values.get(key));
            values.set(key, ++written);
          }
        expect(log.length).toBeLessThanOrEqual(1024 + 40 * (1 + savepoints.length));
      }
      log.rollback(0, restore);
      expect(values.size).toBe(0);
    }),
    { numRuns: scaled({ small: 100, all: 700, long: 2000 }) },
  );
});
