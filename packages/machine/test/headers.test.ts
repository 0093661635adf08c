import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { MemoryStore } from "../src/store/memory-store.ts";

it("the cache of keys keeps its limit after deletions that were undone", () => {
  const store = new MemoryStore();
  const driver = new Driver({ store, cacheBytes: 100_000 });
  driver.run("SET", "text", "v".repeat(4000));
  for (let count = 0; count < 200; count++)
    expect(driver.cli("TXN THEN 2 DEL text 3 INCRBY other x")).toMatch(/^\(error\).*not an integer/);
  // Together, these keys take four times the cache.
  for (let count = 0; count < 2000; count++) driver.query(["EXISTS", `missing ${count}`]);
  const get = vi.spyOn(store, "get");
  driver.query(["EXISTS", "missing 0"]);
  expect(get).toHaveBeenCalledWith(expect.stringContaining("missing 0"));
});

const missingKeys = (count: number): string[] => Array.from({ length: count }, (_, at) => `missing ${at}`);

it("the cache of keys keeps its limit during a commit of many reads", () => {
  const store = new MemoryStore();
  const driver = new Driver({ store, cacheBytes: 100_000 });
  const get = vi.spyOn(store, "get");
  driver.commit([...missingKeys(2000), "missing 0"].map((key) => ["EXISTS", key]));
  expect(get.mock.calls.filter(([key]) => key.endsWith("missing 0"))).toHaveLength(2);
});

it("a command pays for the memory of the missing keys that it reads", () => {
  const driver = new Driver({ config: { recordBytesPerCommand: 1_000_000 } });
  expect(driver.run("EXISTS", ...missingKeys(4000))).toMatchObject({ value: 0 });
  expect(driver.run("EXISTS", ...missingKeys(8000))).toMatchObject({ id: "ERR kernel.commandRecordBytes" });
});

it("the size of the cache of keys changes no reply and no digest", async () => {
  const key = fc.constantFrom("a", "b", "c", "d", "e");
  const command = fc
    .tuple(key, key)
    .chain(([one, other]) =>
      fc.constantFrom(
        ["APPEND", one, other.repeat(900)],
        ["RPUSH", one, other],
        ["MGET", one, other],
        ["RENAME", one, other],
        ["DEL", one],
        ["PEXPIRE", one, "2"],
        ["MOVE", one, "1"],
        ["KEYS", "*"],
        ["TXN", "THEN", "2", "DEL", one, "2", "INCR", other],
        ["TXN", "THEN", "1", "FLUSHDB", "3", "INCRBY", other, "x"],
      ),
    );
  await fc.assert(
    fc.property(fc.array(fc.array(command)), fc.integer({ min: 1, max: 4000 }), key, (commits, cacheBytes, read) => {
      const large = new Driver();
      const small = new Driver({ cacheBytes });
      small.paused = () => void small.query(["EXISTS", read]);
      for (const commands of commits) {
        small.time = ++large.time;
        expect(small.commit(commands)).toEqual(large.commit(commands));
      }
      expect([small.machine.digest, small.machine.scrub()]).toEqual([large.machine.digest, true]);
    }),
    { numRuns: scaled({ small: 30, all: 500 }) },
  );
});

it("the cache of keys grows for keys that are read again, up to its limit, and not for keys that are only written", () => {
  const driver = new Driver({ cacheBytes: 400_000 });
  const cache = () => driver.machine.stats.caches.keys;
  const first = cache().bytes;
  for (let key = 0; key < 3000; key++) driver.run("SET", `key ${key}`, "value");
  expect(cache()).toMatchObject({ bytes: first, misses: 0 });
  const missesOfPass = (keys: number): number => {
    const { misses } = cache();
    for (let key = 0; key < keys; key++) driver.run("SET", `key ${key}`, "other");
    return cache().misses - misses;
  };
  // These keys take three times the first size of the cache.
  expect(missesOfPass(500)).toBe(500);
  missesOfPass(500);
  expect(missesOfPass(500)).toBe(0);
  missesOfPass(3000);
  expect(missesOfPass(3000)).toBeGreaterThan(2000);
  expect(cache().bytes).toBe(cache().bytesMax);
});
