import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { ByteString } from "../base/byte-string.ts";
import type { Range } from "../base/byte-tree.ts";
import { SMALL_RECORD_BYTES } from "../base/layout.ts";
import { Batch } from "./batch.ts";
import { MemoryStore } from "./memory-store.ts";
import { type Entry, STORE_KEY_BYTES_MAX } from "./store.ts";

const keyOf = (number: number): ByteString => `k${String(number).padStart(4, "0")}`;

/**
 * A simple reference implementation of `Batch`, the buffer of uncommitted changes to the store. The tests apply the same
 * operations to both, and compare the results.
 */
class Model {
  #content: Map<ByteString, ByteString>;
  #marked: Map<ByteString, ByteString>;

  constructor(content: readonly Entry[]) {
    this.#content = new Map(content);
    this.#marked = new Map(content);
  }

  write(key: ByteString, value: ByteString | undefined): void {
    if (value === undefined) this.#content.delete(key);
    else this.#content.set(key, value);
  }

  mark(): void {
    this.#marked = new Map(this.#content);
  }

  rollback(): void {
    this.#content = new Map(this.#marked);
  }

  range({ from, to, reverse, limit, bytesMax = Infinity }: Range): Entry[] {
    const inside = [...this.#content].filter(([key]) => key >= from && (to === undefined || key < to));
    inside.sort(([left], [right]) => (left < right ? -1 : 1));
    let bytes = 0;
    const fits = ([, value]: Entry): boolean => (bytes += value.length) - value.length < bytesMax;
    return (reverse === true ? inside.reverse() : inside).slice(0, limit).filter(fits);
  }
}

/** A store with the keys from 0 to `count` - 1, which counts its calls, and the entries and bytes that it returns. */
class CountingStore extends MemoryStore {
  calls = 0;
  entries = 0;
  bytes = 0;

  constructor(count: number, value = "") {
    super();
    this.commit(
      1,
      Array.from({ length: count }, (_, at): Entry => [keyOf(at), value]),
    );
  }

  override range(range: Range): Entry[] {
    const found = super.range(range);
    this.calls++;
    this.entries += found.length;
    for (const [, value] of found) this.bytes += value.length;
    return found;
  }
}

const LARGE = "v".repeat(100_000);

const KEYS = 60;
const key = fc.nat(KEYS - 1).map(keyOf);
/** Generates the start key of a range. Three values are frequent, so that the same ranges are read repeatedly. */
const start = fc.oneof(fc.constantFrom(keyOf(0), keyOf(20), keyOf(40)), key);
const bound = fc.oneof(
  fc.constant(""),
  start,
  key.map((name) => `${name}\0`),
);
const step = fc.oneof(
  fc.record({ kind: fc.constant("put" as const), key }),
  fc.record({ kind: fc.constant("delete" as const), key }),
  fc.record({ kind: fc.constant("delete many" as const), key: start, count: fc.integer({ min: 9, max: KEYS }) }),
  fc.record({ kind: fc.constant("mark" as const) }),
  fc.record({ kind: fc.constant("rollback" as const) }),
  fc.record({
    kind: fc.constant("range" as const),
    from: bound,
    to: fc.option(fc.oneof(bound, key), { nil: undefined }),
    reverse: fc.boolean(),
    limit: fc.oneof(fc.integer({ min: 1, max: 5 }), fc.integer({ min: 1, max: KEYS }), fc.constant(Infinity)),
    bytesMax: fc.constantFrom(undefined, undefined, 12, 200_000),
  }),
);

describe("a batch", () => {
  it("returns the content of the store with its own writes applied", async () => {
    await fc.assert(
      fc.property(
        fc.uniqueArray(key, { maxLength: KEYS, size: "max" }),
        fc.array(step, { maxLength: 60, size: "max" }),
        (keys, steps) => {
          const below = keys.map((name, at): Entry => [name, at % 7 === 6 ? LARGE : "below"]);
          const store = new MemoryStore();
          store.commit(1, below);
          const batch = new Batch(store);
          const model = new Model(below);
          const write = (name: ByteString, value: ByteString | undefined): void => {
            model.write(name, value);
            if (value === undefined) batch.delete(name);
            else batch.put(name, value);
          };
          for (const [nth, each] of steps.entries()) {
            if (each.kind === "put") write(each.key, `put ${nth}`);
            else if (each.kind === "delete") write(each.key, undefined);
            else if (each.kind === "delete many") {
              const from = Number(each.key.slice(1));
              for (let at = from; at < from + each.count; at++) write(keyOf(at), undefined);
            } else if (each.kind === "range") expect(batch.range(each)).toEqual(model.range(each));
            else {
              batch[each.kind]();
              model[each.kind]();
            }
          }
          const whole = { from: "", limit: 1_000 };
          expect(batch.range(whole)).toEqual(model.range(whole));
        },
      ),
      { numRuns: scaled({ small: 400, all: 800, long: 2_000 }) },
    );
  });

  it("keeps a write between deleted keys if the deletions are undone", () => {
    const store = new MemoryStore();
    store.commit(1, []);
    const batch = new Batch(store);
    batch.put(keyOf(17), "kept");
    batch.mark();
    for (let at = 0; at < 49; at++) batch.delete(keyOf(at));
    expect(batch.range({ from: "", limit: 10 })).toEqual([]);
    batch.rollback();
    expect(batch.range({ from: "", limit: 10 })).toEqual([[keyOf(17), "kept"]]);
  });

  it("finds the first entry of a range in constant time after many deletions", () => {
    const COUNT = 2_000;
    const store = new CountingStore(COUNT);
    const batch = new Batch(store);
    for (let at = 0; at < COUNT; at++) {
      const [first] = batch.range({ from: "k", to: "l", limit: 1 });
      expect(first?.[0]).toBe(keyOf(at));
      batch.delete(keyOf(at));
      batch.mark();
    }
    expect(store.entries).toBeLessThan(COUNT * 64);
  });
});

describe.each([false, true])("a range read with reverse = %s", (reverse) => {
  const COUNT = 1_000;
  /** Reads the first entries on one side of each key, starting with the shortest way to the end of the range. */
  const readAll = (batch: Batch, limit = 1): void => {
    for (let at = 0; at < COUNT; at++)
      batch.range(reverse ? { from: "k", to: keyOf(at), reverse, limit } : { from: keyOf(COUNT - at), to: "l", limit });
  };

  it("skips each deleted record once, wherever the range begins", () => {
    const store = new CountingStore(COUNT);
    const batch = new Batch(store);
    for (let at = 0; at < COUNT; at++) batch.delete(keyOf(at));
    readAll(batch);
    expect(store.entries).toBeLessThan(10 * COUNT);
    expect(store.calls).toBeLessThan(3 * COUNT);
  });

  it("stays cheap while deletions among many others are undone and repeated", () => {
    const store = new CountingStore(COUNT);
    const batch = new Batch(store);
    for (let at = 0; at < COUNT; at++) if (at % 100 !== 50) batch.delete(keyOf(at));
    batch.mark();
    for (let round = 0; round < COUNT; round++, batch.rollback()) {
      for (let at = 50; at < COUNT; at += 100) batch.delete(keyOf(at));
      expect(batch.range({ from: "k", to: "l", reverse, limit: 1 })).toEqual([]);
    }
    expect(store.entries).toBeLessThan(20 * COUNT);
  });

  it("loads a large record that was replaced only once", () => {
    const store = new CountingStore(3, LARGE);
    const batch = new Batch(store);
    batch.put(keyOf(1), "small");
    for (let round = 0; round < COUNT; round++) batch.range({ from: keyOf(1), to: keyOf(2), reverse, limit: 2 });
    expect(store.bytes).toBe(LARGE.length);
  });

  it("loads few large records that it does not return", () => {
    const store = new CountingStore(COUNT, LARGE);
    const batch = new Batch(store);
    for (let at = 0; at < COUNT; at++) batch.put(`${keyOf(at)}+`, "small");
    let returned = 0;
    for (let at = 10; at < COUNT - 10; at++) {
      const range = reverse ? { from: "k", to: keyOf(at) } : { from: `${keyOf(at)}+`, to: "l" };
      const page = batch.range({ ...range, reverse, limit: 1 + (at % 4) });
      for (const [, value] of page) returned += value.length + SMALL_RECORD_BYTES;
    }
    expect(store.bytes).toBeLessThan(returned + 2 * LARGE.length);
  });
});

describe("a batch", () => {
  const longest = "k".repeat(STORE_KEY_BYTES_MAX);

  it("refuses to write a key that is too long for the store, and reads it as missing", () => {
    const batch = new Batch(new MemoryStore());
    expect(() => batch.put(`${longest}k`, "")).toThrow(/^ERR a name is too long/);
    batch.delete(`${longest}k`);
    expect(batch.get(`${longest}k`)).toBeUndefined();
    expect(batch.writes()).toEqual([]);
  });

  it("reads a range whose bounds are too long for the store", () => {
    const store = new MemoryStore();
    store.commit(1, [
      [longest, ""],
      ["l", ""],
    ]);
    const bound = `${longest}kk`;
    expect(new Batch(store).range({ from: bound, limit: 9 })).toEqual([["l", ""]]);
    expect(new Batch(store).range({ from: "", to: bound, limit: 9 })).toEqual([[longest, ""]]);
  });

  it.each([0, -1, Number.NaN])("reads no entry with the limit %d", (limit) => {
    expect(new Batch(new MemoryStore()).range({ from: "", limit })).toEqual([]);
  });

  it.each([{ bytesMax: 0 }, { bytesMax: Number.NaN }, { limit: 1.5 }])(
    "reads the same with and without writes, for %o",
    (limits) => {
      const batch = new Batch(new CountingStore(3, "value"));
      const range = { from: "k", to: "l", limit: 3, ...limits };
      const before = batch.range(range);
      batch.put("other", "");
      expect([before.length, batch.range(range)]).toEqual([1, before]);
    },
  );

  it("reads more of its writes at once than a call can have arguments", () => {
    const batch = new Batch(new MemoryStore());
    const count = 140_000;
    for (let at = 0; at < count; at++) batch.set(`k${1e6 + at}`, "");
    expect(batch.range({ from: "k", to: "l", limit: count }).length).toBe(count);
  });
});
