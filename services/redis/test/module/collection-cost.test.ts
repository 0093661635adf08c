// The cost of commands, measured in records read and written, which does not depend on the speed of the computer. The
// cost of a command grows with the logarithm of the collection's size. Deleting a collection is spread over several
// commits.

import { DEFAULT_CONFIG, MemoryStore, type Range, type Write } from "@quorate/machine";
import { ENTRIES_MAX } from "@quorate/machine/internals";
import { atScale, scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

class CountingStore extends MemoryStore {
  /** The number of store entries that commits have read or written. An entry counts at most once per commit. */
  records = 0;
  written = 0;
  readonly #touched = new Set<string>();

  override get(key: string): string | undefined {
    this.#touched.add(key);
    return super.get(key);
  }

  override range(range: Range): [string, string][] {
    const entries = super.range(range) as [string, string][];
    for (const [key] of entries) this.#touched.add(key);
    return entries;
  }

  override commit(index: number, writes: readonly Write[]): void {
    for (const [key] of writes) this.#touched.add(key);
    this.records += this.#touched.size;
    this.#touched.clear();
    this.written += writes.length;
    super.commit(index, writes);
  }
}

const SMALL = 1000;
const LARGE = scaled({ small: 8_000, all: 32_000 });
const STEPS = 100;

type Entry = (n: number) => readonly string[];

function filled(size: number, head: readonly string[], entry: Entry): { driver: Driver; store: CountingStore } {
  const store = new CountingStore();
  // Without a cache, each commit reads all of its records from the store, and writes to it.
  const driver = new Driver({ store, cacheBytes: 1 });
  for (let start = 0; start < size; start += 1000)
    driver.run(...head, ...Array.from({ length: 1000 }, (_, n) => entry(start + n)).flat());
  // A large command writes the whole collection again, and leaves the old nodes to later commits.
  while (driver.entries().some(([key]) => key.startsWith("g"))) driver.commit([]);
  // The next write counts what was read here.
  driver.run("SET", "other", "x");
  store.records = 0;
  store.written = 0;
  return { driver, store };
}

const spread = (n: number, size: number): string => String((n * 7919) % size);
const list = [["RPUSH", "c"], (n) => [`element ${n}`]] as const satisfies [readonly string[], Entry];
const set = [["SADD", "c"], (n) => [`m${n}`]] as const satisfies [readonly string[], Entry];
const hash = [["HSET", "c"], (n) => [`f${n}`, "v"]] as const satisfies [readonly string[], Entry];
const zset = [["ZADD", "c"], (n) => [String(n), `m${n}`]] as const satisfies [readonly string[], Entry];

/**
 * The commands whose number of store accesses must grow only logarithmically with the size of their collection. Each entry has a
 * name, the commands that fill the collection, a bound, and a function that builds the command. The bound is the number of
 * further accesses that the command may need for each further level of the collection's trees: one for each tree that it only
 * reads, and two for each tree that it writes.
 */
const COSTS: readonly [string, readonly [readonly string[], Entry], number, (n: number, size: number) => string[]][] = [
  ["LPUSH", list, 2, (n) => ["LPUSH", "c", `${n}`]],
  ["LPOP", list, 2, () => ["LPOP", "c"]],
  ["LINDEX", list, 1, (n, size) => ["LINDEX", "c", spread(n, size)]],
  ["SISMEMBER", set, 1, (n, size) => ["SISMEMBER", "c", `m${spread(n, size)}`]],
  ["HSET", hash, 2, (n) => ["HSET", "c", `new ${n}`, "v"]],
  ["ZADD", zset, 4, (n, size) => ["ZADD", "c", spread(n, size), `new ${n}`]],
  ["ZRANK", zset, 2, (n, size) => ["ZRANK", "c", `m${spread(n, size)}`]],
  ["ZRANGE", zset, 1, (n, size) => ["ZRANGE", "c", spread(n, size), spread(n, size)]],
];

describe("the cost of a command", () => {
  it.each(atScale("all") ? COSTS : COSTS.filter(([name]) => ["LPOP", "HSET", "ZRANK"].includes(name)))(
    "%s uses at most one more node per tree and level in a larger collection",
    (_, [head, entry], trees, step) => {
      const costOf = (size: number): number => {
        const { driver, store } = filled(size, head, entry);
        for (let n = 0; n < STEPS; n++) driver.run(...step(n, size));
        return store.records / STEPS;
      };
      const small = costOf(SMALL);
      const large = costOf(LARGE);
      // After a split, a node is at least half full, so each level multiplies the size by at least ENTRIES_MAX / 2.
      const levels = Math.ceil(Math.log(LARGE / SMALL) / Math.log(ENTRIES_MAX / 2));
      // Some commands also split or merge nodes, and not equally often at both sizes.
      expect(large - small).toBeLessThanOrEqual(trees * levels + 1);
    },
  );
});

describe("deleting a collection", () => {
  it.each([
    ["DEL", zset, ["DEL", "c"]],
    ["SET", set, ["SET", "c", "x"]],
    ["LTRIM", list, ["LTRIM", "c", "0", "999"]],
    ["FLUSHALL", hash, ["FLUSHALL"]],
  ] as const)("with %s writes a limited number of records per commit", (_, [head, entry], command) => {
    const { driver, store } = filled(LARGE, head, entry);
    // A record costs 70 steps, and a small command earns fewer than 8 of them.
    const most = DEFAULT_CONFIG.backgroundStepsPerCommit / 70 + 8 + 4 * ENTRIES_MAX;
    for (let commits = 0; commits < 200; commits++, driver.time += 20) {
      const before = store.written;
      if (commits === 0) driver.run(...command);
      else driver.commit([]);
      expect(store.written - before).toBeLessThanOrEqual(most);
    }
    // A list of 1000 elements may remain. The collection had more than ten times as many nodes.
    expect(driver.entries().length).toBeLessThan(100);
  });
});
