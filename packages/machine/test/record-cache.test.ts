import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { SMALL_RECORD_BYTES } from "../src/base/layout.ts";
import { MemoryStore } from "../src/store/memory-store.ts";
import { RecordCache } from "../src/store/record-cache.ts";

/** Creates a record cache of this size over a store that counts its reads. */
function openCache(bytesMax: number) {
  const store = new MemoryStore();
  let reads = 0;
  const get = (key: string): string | undefined => {
    reads++;
    return store.get(key);
  };
  const cache = new RecordCache({ get, range: (range) => store.range(range) }, bytesMax, 3 * SMALL_RECORD_BYTES);
  return {
    cache,
    store,
    write(key: string, record: string | undefined): void {
      cache.add(key, record);
      store.commit(store.index + 1, [[key, record]]);
    },
    isCached(key: string): boolean {
      const before = reads;
      cache.peek(key);
      return reads === before;
    },
  };
}

const keysOf = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, at) => prefix + at);

it("a cache of any size returns the records of the store", async () => {
  const step = fc.record({
    action: fc.constantFrom("get", "peek", "write", "write"),
    key: fc.constantFrom(...keysOf("u", 6)),
    length: fc.constantFrom(undefined, 0, 10, 900, SMALL_RECORD_BYTES + 1),
  });
  const steps = fc.array(step, { minLength: 30, maxLength: 100 });
  await fc.assert(
    fc.property(fc.constantFrom(1, 1500, 3000, 1e6), steps, (bytesMax, steps) => {
      const { cache, store, write } = openCache(bytesMax);
      for (const [at, { action, key, length }] of steps.entries()) {
        if (action === "write") write(key, length === undefined ? undefined : String(at % 10).repeat(length));
        else expect(cache[action](key)).toBe(store.get(key));
      }
    }),
  );
});

it("a cache reads a missing record only once", () => {
  const { cache, isCached } = openCache(100_000);
  cache.get("u");
  expect(isCached("u")).toBe(true);
});

it("the keys of deleted records take at most a tenth of a cache", () => {
  const { isCached, write } = openCache(1_000_000);
  const keys = keysOf("u", 4000);
  for (const key of keys) write(key, "record");
  for (const key of keys) write(key, undefined);
  expect(keys.filter(isCached).length).toBeLessThan(1000);
});

it("reads of missing records do not push other records out of a cache", () => {
  const { cache, isCached, write } = openCache(100_000);
  write("u", "record");
  for (const key of keysOf("o", 10_000)) cache.get(key);
  expect(isCached("u")).toBe(true);
});

const LARGE_COUNT = 8;
const LARGE_BYTES = 100_000;

/**
 * Sets up a state machine with `count` large values. Its limit on the bytes that one commit reads is enough for `LARGE_COUNT` of
 * them.
 */
function withLargeValues(count: number) {
  let readBytes = 0;
  class CountingStore extends MemoryStore {
    override get(key: string): string | undefined {
      const record = super.get(key);
      readBytes += record?.length ?? 0;
      return record;
    }
  }
  const driver = new Driver({ store: new CountingStore(), config: { readBytesPerCommit: LARGE_COUNT * LARGE_BYTES } });
  for (const key of keysOf("k", count)) driver.run("SET", key, "x".repeat(LARGE_BYTES));
  return {
    driver,
    cycle: ["EVAL", `for i = 1, 1000 do redis.call('GETRANGE', 'k' .. i % ${count}, 0, 0) end return 1`, "0"],
    bytesReadBy(run: () => void): number {
      driver.machine.flush();
      readBytes = 0;
      run();
      return readBytes;
    },
  };
}

it("a script cannot read large records again for free when its commit has read more than the cache holds", () => {
  const count = 2 * LARGE_COUNT;
  const { bytesReadBy, cycle, driver } = withLargeValues(count);
  const reads = keysOf("k", count).map((key) => ["GETRANGE", key, "0", "0"]);
  expect(bytesReadBy(() => driver.commit([...reads, cycle]))).toBeLessThan(3 * count * LARGE_BYTES);
});

it("the large record of a user does not push the values of its script out of the cache", () => {
  const { bytesReadBy, cycle, driver } = withLargeValues(LARGE_COUNT);
  const patterns = keysOf(`~${"y".repeat(100)}`, 50);
  const rules = ["HASH", "scrypt$1", "+@all", "resetkeys", "~k*", ...patterns];
  expect(driver.run("USER.SET", "ann", ...rules)).toMatchObject({ text: "OK" });
  driver.user = "ann";
  const run = (): void => expect(driver.run(...cycle)).toMatchObject({ value: 1 });
  expect(bytesReadBy(run)).toBeLessThan(3 * LARGE_COUNT * LARGE_BYTES);
});
