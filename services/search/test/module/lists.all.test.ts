import { Batch, type DerivedIndexRecords, MemoryStore, type Range } from "@quorate/machine";
import { SEED } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../../../redis/test/module/compare/chance.ts";
import { Cursor, Lists } from "../../src/module/indexes/lists.ts";

it("a list equals a map while its chunks are sealed, split and emptied, and leaves no record", () => {
  const chance = new Chance(SEED);
  const batch = new Batch(new MemoryStore());
  const model = new Map<number, string>();
  const records = {
    get: (key: string) => batch.get(key),
    range: (range: Range) => batch.range(range),
    set: (key: string, value: string | undefined) => batch.set(key, value),
  };
  const lists = new Lists(records as DerivedIndexRecords, { step: () => undefined });
  const set = (id: number, payload: string | undefined): void => {
    lists.set("name", id, payload);
    if (payload === undefined) model.delete(id);
    else model.set(id, payload);
  };
  const ascending = (ids: Iterable<number>): number[] => [...new Set(ids)].sort((one, other) => one - other);
  for (let round = 1; round <= 60; round++) {
    const randomId = (): number => 1 + chance.below(10 * round);
    for (let left = 40; left > 0; left--)
      set(
        randomId(),
        chance.once(round % 20 < 15 ? 5 : 1) ? undefined : "x".repeat(chance.pick([0, 3, 60, 200, 2000])),
      );
    for (const within of [
      undefined,
      ascending(chance.some(0, 4, randomId)),
      ascending(chance.some(50, 99, randomId)),
    ]) {
      const found: unknown[] = [];
      lists.visit("name", within, ({ id, payload }) => void found.push([id, payload]));
      expect(found).toEqual(
        (within ?? ascending(model.keys())).filter((id) => model.has(id)).map((id) => [id, model.get(id)]),
      );
    }
  }
  const shared = batch.range({ from: "c", to: "d", limit: 1e9 }).filter(([, chunk]) => {
    const cursor = new Cursor(chunk);
    return chunk.length > 1536 && cursor.next() && cursor.next();
  });
  expect(shared, "the removal of a short entry would read a long one").toEqual([]);

  let reads = 0;
  let found = 0;
  const ids = Array.from({ length: 100_000 }, (_, at) => at);
  lists.set("short", 99_990, "");
  lists.visit("short", new Proxy(ids, { get: (all, at) => ++reads && all[at as never] }), ({ id }) => (found = id));
  expect([found, reads < 1000], "a short list skips many ids at once").toEqual([99_990, true]);
  lists.set("short", 99_990, undefined);

  for (const id of [...model.keys()]) set(id, undefined);
  expect(batch.range({ from: "", limit: 1 })).toEqual([]);
});
