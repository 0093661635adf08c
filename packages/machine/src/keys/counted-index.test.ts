import assert from "node:assert/strict";
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { checkTree } from "../../test/check-tree.ts";
import { byteString } from "../base/byte-string.ts";
import { Batch } from "../store/batch.ts";
import { MemoryStore } from "../store/memory-store.ts";
import { CountedIndex, type NodeStore } from "./counted-index.ts";
import { firstTreeOf, nodeKey, prefixOfTree } from "./node-keys.ts";
import { ENTRIES_MAX, packEntry, packInner, packLeaf } from "./tree-node.ts";

const TREE = firstTreeOf(1);
const PREFIX = prefixOfTree(TREE);

function nodesOver(batch: Batch): NodeStore {
  return {
    get: (key) => batch.get(key),
    put: (key, value) => batch.put(key, value),
    delete: (key) => batch.delete(key),
    visit: () => undefined,
    search: () => undefined,
    sort: () => undefined,
    isLimited: () => true,
    // Deletes immediately instead of using the garbage list.
    drop: (prefix, node, height) => {
      for (const key of checkTree(batch, prefix, { root: node, height }).records) batch.delete(key);
    },
  };
}

const newTree = (): { tree: CountedIndex; batch: Batch } => {
  const batch = new Batch(new MemoryStore());
  return { tree: new CountedIndex(nodesOver(batch), TREE), batch };
};

const check = (tree: CountedIndex, batch: Batch): void => {
  const { records, entries } = checkTree(batch, PREFIX, tree.save());
  assert.equal(entries, tree.size);
  const kept = batch.range({ from: PREFIX, limit: 1e9 }).map(([key]) => key);
  assert.deepEqual(kept, records.toSorted());
};

const bytes = (maxLength: number): fc.Arbitrary<string> => fc.uint8Array({ maxLength }).map(byteString);

const key = fc.oneof(
  fc.nat(3000).map((n) => `k${n}`),
  fc.nat(300).map((n) => "shared/prefix/of/some/length/".repeat(4) + n),
  bytes(3),
  fc.nat(40).map((n) => "x".repeat(n * 200)),
);

const keyedStep = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ op: fc.constant("put"), key, value: fc.constantFrom("", "v", "w".repeat(900)) }),
  },
  { weight: 4, arbitrary: fc.record({ op: fc.constant("delete"), key, value: fc.constant("") }) },
  { weight: 1, arbitrary: fc.record({ op: fc.constant("fill"), key, value: fc.constant("") }) },
  { weight: 1, arbitrary: fc.record({ op: fc.constant("cut"), key, value: fc.constant("") }) },
  { weight: 1, arbitrary: fc.record({ op: fc.constant("thin"), key, value: fc.constant("") }) },
);

describe("a counted index ordered by key", () => {
  it("has the same content as a sorted map after any operations", async () => {
    await fc.assert(
      fc.property(fc.array(keyedStep, { maxLength: 120 }), fc.nat(), (steps, salt) => {
        const { tree, batch } = newTree();
        const model = new Map<string, string>();
        for (const { op, key, value } of steps) {
          if (salt % 2 === 0) tree.save();
          if (op === "put") {
            expect(tree.put(key, value)).toBe(!model.has(key));
            model.set(key, value);
          } else if (op === "delete") {
            expect(tree.delete(key)).toBe(model.delete(key));
          } else if (op === "fill") {
            for (let n = 0; n < 150; n++) {
              const filled = `${key}${(n * 7919 + salt) % 1000}`;
              tree.put(filled, "f");
              model.set(filled, "f");
            }
          } else if (op === "thin") {
            // Removes every third entry by rewriting the tree.
            const kept = tree.slice(0, tree.size).filter((_, rank) => rank % 3 !== 0);
            for (const [rank, gone] of [...model.keys()].sort().entries()) if (rank % 3 === 0) model.delete(gone);
            tree.replaceAll(kept);
          } else {
            const from = tree.rank(key);
            const count = Math.floor((tree.size - from) / 2);
            const sorted = [...model.keys()].sort();
            for (const gone of sorted.slice(from, from + count)) model.delete(gone);
            tree.removeRange(from, count);
          }
        }
        check(tree, batch);
        const sorted = [...model].sort(([left], [right]) => (left < right ? -1 : 1));
        assert.deepEqual(tree.slice(0, tree.size + 1), sorted);
        assert.deepEqual(tree.slice(tree.size - 1, tree.size, true), sorted.toReversed());
        for (const [rank, [each, value]] of sorted.entries()) {
          assert.equal(tree.rank(each), rank);
          assert.deepEqual(tree.at(rank), [each, value]);
          assert.equal(tree.get(each), value);
        }
      }),
      { numRuns: scaled({ small: 15, all: 30, long: 60 }) },
    );
  });
});

describe("a counted index that starts unsorted", () => {
  const step = fc.record({
    op: fc.constantFrom("put", "put", "put", "delete", "fill"),
    key: fc.nat(60).map((n) => `k${n}`),
    value: fc.constantFrom("", "v", "w".repeat(400)),
  });

  it("keeps the order of insertion in its first node, and is sorted afterwards", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        const batch = new Batch(new MemoryStore());
        const tree = new CountedIndex(nodesOver(batch), TREE, undefined, true);
        let model: (readonly [string, string])[] = [];
        const put = (key: string, value: string): void => {
          const at = model.findIndex(([each]) => each === key);
          expect(tree.put(key, value)).toBe(at < 0);
          if (at < 0) model.push([key, value]);
          else model[at] = [key, value];
        };
        for (const { op, key, value } of steps) {
          if (op === "put") put(key, value);
          else if (op === "delete") {
            expect(tree.delete(key)).toBe(model.some(([each]) => each === key));
            model = model.filter(([each]) => each !== key);
          } else if (model.length > ENTRIES_MAX / 2) {
            const entries = Array.from({ length: 150 }, (_, n) => [`k${(n * 7) % 150}`, value] as const);
            tree.putAll(entries);
            model = [...new Map([...model, ...entries])];
          }
          if (!tree.isUnsorted) {
            model.sort(([left], [right]) => (left < right ? -1 : 1));
            check(tree, batch);
          }
          assert.deepEqual([...tree.walk()], model);
        }
        for (const [key, value] of model) assert.equal(tree.get(key), value);
      }),
      { numRuns: scaled({ small: 40, all: 100, long: 300 }) },
    );
  });
});

describe("a counted index of keys with a long common prefix", () => {
  const count = scaled({ small: 250, all: 1000 });
  const longKey = (n: number): string => "x".repeat(945) + String(n).padStart(4, "0");
  const orders: Readonly<Record<string, (n: number) => number>> = {
    "in ascending order": (n) => n,
    "in descending order": (n) => count - 1 - n,
    "in another order": (n) => (n * 379) % count,
  };

  it.each(Object.keys(orders))("has a small height and few nodes if the keys are added %s", (order) => {
    const { tree, batch } = newTree();
    for (let n = 0; n < count; n++) tree.put(longKey(orders[order]!(n)));
    check(tree, batch);
    expect(tree.save().height).toBeLessThanOrEqual(10);
    expect(batch.range({ from: PREFIX, limit: 1e9 }).length).toBeLessThan(2 * count);
    for (let n = 0; n < count; n += 2) tree.delete(longKey(n));
    check(tree, batch);
    tree.removeRange(0, tree.size);
    expect(batch.range({ from: "", limit: 1 })).toEqual([]);
  });

  it("accepts a stored tree whose nodes have one child each", () => {
    const { batch } = newTree();
    const levels = 50;
    const middle = longKey(count / 2);
    batch.put(nodeKey(PREFIX, 1), packLeaf({ keys: [middle], values: [""] }));
    for (let id = 2; id <= levels + 1; id++)
      batch.put(nodeKey(PREFIX, id), packInner({ ids: [id - 1], counts: [1], lows: [middle.slice(0, -2)] }));
    const rootKey = nodeKey(PREFIX, levels + 1);
    const state = {
      bytes: 0,
      root: levels + 1,
      height: levels,
      size: 1,
      nextNode: levels + 2,
      record: batch.get(rootKey)!,
    };
    batch.delete(rootKey);
    const tree = new CountedIndex(nodesOver(batch), TREE, state);
    expect(tree.at(0)).toEqual([middle, ""]);
    for (let n = 0; n < count; n++) tree.put(longKey(n));
    check(tree, batch);
    expect(tree.save().height).toBeLessThanOrEqual(10);
    for (let n = count - 1; n >= 0; n--) assert(tree.delete(longKey(n)));
    expect(batch.range({ from: "", limit: 1 })).toEqual([]);
  });
});

describe("a counted index ordered by position", () => {
  const step = fc.record({
    op: fc.constantFrom("push", "push", "unshift", "insert", "set", "remove", "cut", "many", "thin"),
    at: fc.double({ min: 0, max: 0.999, noNaN: true }),
    value: fc.oneof(bytes(8), fc.constant("y".repeat(1500))),
  });

  it("has the same content as an array after any operations", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
        const { tree, batch } = newTree();
        const model: string[] = [];
        for (const { op, at, value } of steps) {
          const position = Math.floor(at * model.length);
          if (op === "push") tree.insertAt(model.push(value) - 1, value);
          else if (op === "unshift") {
            tree.insertAt(0, value);
            model.unshift(value);
          } else if (op === "insert") {
            tree.insertAt(position, value);
            model.splice(position, 0, value);
          } else if (op === "many") {
            for (let n = 0; n < 200; n++) {
              tree.insertAt(position + n, `${n}`);
              model.splice(position + n, 0, `${n}`);
            }
          } else if (model.length === 0) continue;
          else if (op === "set") {
            tree.setAt(position, value);
            model[position] = value;
          } else if (op === "remove") {
            tree.removeAt(position);
            model.splice(position, 1);
          } else if (op === "thin") {
            const kept = model.filter((_, each) => each % 4 !== 0);
            tree.replaceAll(kept.map((each) => ["", each]));
            model.splice(0, model.length, ...kept);
          } else {
            const count = Math.floor((model.length - position) * 0.7);
            tree.removeRange(position, count);
            model.splice(position, count);
          }
        }
        check(tree, batch);
        expect(tree.slice(0, tree.size).map(([, value]) => value)).toEqual(model);
        expect(tree.bytes).toBe(model.reduce((sum, value) => sum + packEntry("", value).length, 0));
        expect([...tree.walk(tree.size - 1, true)].map(([, value]) => value)).toEqual(model.toReversed());
        for (const value of new Set(model.slice(0, 20))) {
          const ranks = [...model.keys()].filter((rank) => model[rank] === value);
          expect([...tree.ranksOf(value)]).toEqual(ranks);
          expect([...tree.ranksOf(value, true)]).toEqual(ranks.toReversed());
          const most = Math.ceil(model.length / 2);
          expect([...tree.ranksOf(value, false, most)]).toEqual(ranks.filter((rank) => rank < most));
          expect([...tree.ranksOf(value, true, most)]).toEqual(
            ranks.toReversed().filter((rank) => rank >= model.length - most),
          );
        }
      }),
      { numRuns: scaled({ small: 25, all: 50, long: 100 }) },
    );
  });

  it("has a small height and full nodes if values are added at one end", () => {
    const { tree, batch } = newTree();
    const size = scaled({ small: 20_000, all: 200_000 });
    for (let n = 0; n < size; n++) tree.insertAt(n, "v");
    expect(tree.save().height).toBeLessThanOrEqual(3);
    const { records } = checkTree(batch, PREFIX, tree.save());
    expect(records.length).toBeLessThan((size * 4) / (3 * ENTRIES_MAX));
  });

  it("keeps its ranks while a tree of three levels shrinks by single entries and ranges", () => {
    const { tree, batch } = newTree();
    const model = Array.from({ length: 4000 }, (_, n) => `${n}`);
    for (const value of model) tree.putLast("", value);
    expect(tree.save().height).toBe(2);
    for (let turn = 0; model.length > 40; turn++) {
      const count = turn % 200 === 0 ? 40 : 1;
      const rank = turn % 400 === 0 ? model.length - count : (turn * 7919) % (model.length - count);
      tree.removeRange(rank, count);
      model.splice(rank, count);
      assert.equal(tree.at(rank)?.[1], model[rank]);
      if (turn % 50 === 0) check(tree, batch);
    }
    expect([...tree.walk()].map(([, value]) => value)).toEqual(model);
  });

  it("has no records after all entries are removed", () => {
    const { tree, batch } = newTree();
    for (let n = 0; n < 5000; n++) tree.insertAt(n % 7 === 0 ? 0 : n, `v${n}`);
    while (tree.size > 0) tree.removeAt((tree.size * 31) % tree.size);
    expect(batch.range({ from: "", limit: 1 })).toEqual([]);
    expect(tree.save().height).toBe(0);
  });
});
