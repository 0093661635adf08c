import * as fc from "fast-check";
import { assert, it } from "vitest";
import { Batch } from "../store/batch.ts";
import { MemoryStore } from "../store/memory-store.ts";
import { Deadlines } from "./deadlines.ts";
import { unpackMeta } from "./meta.ts";

/**
 * Returns the test deadline with this number. Five consecutive numbers are due at the same time. Consecutive numbers alternate
 * between two owners, so that the deadlines go into two queues.
 */
const deadlineOf = (number: number) => ({
  tenant: 0,
  owner: number % 2,
  kind: "key",
  at: 1 + Math.floor(number / 5),
  id: String(number),
});

const change = fc.record({
  isAdded: fc.boolean(),
  from: fc.nat(200),
  count: fc.nat(200),
  isUndone: fc.nat(7).map((n) => n === 0),
});

it("the next deadline is the earliest one after any additions, removals and rollbacks", async () => {
  await fc.assert(
    fc.property(fc.array(change), (changes) => {
      const batch = new Batch(new MemoryStore());
      const deadlines = new Deadlines(batch, unpackMeta(undefined), { remove() {} });
      let model = new Set<number>();
      const check = (): void =>
        assert.equal(
          Math.min(...Array.from(deadlines.timerQueues, ({ next }) => next)),
          deadlineOf(Math.min(...model)).at,
        );
      const apply = (number: number, isAdded: boolean): void => {
        deadlines[isAdded ? "add" : "remove"](deadlineOf(number));
        model[isAdded ? "add" : "delete"](number);
        check();
      };
      for (const { count, from, isAdded, isUndone } of changes) {
        const before = new Set(model);
        batch.mark();
        for (let number = from; number < from + count; number++) apply(number, isAdded);
        if (!isUndone) continue;
        batch.rollback();
        deadlines.rollback();
        model = before;
        check();
      }
      for (const number of [...model].sort((a, b) => a - b)) apply(number, false);
    }),
    { numRuns: 40 },
  );
});
