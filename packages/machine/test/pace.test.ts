// Background work leaves time for clients, and keeps up with them.

import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { guardModules } from "../src/authoring/determinism.ts";
import { databasePrefix, defineModule } from "../src/index.ts";

const KEYS = 6000;

const setKeys = (prefix: string, count: number, options = ""): string[] => [
  "EVAL",
  `for i = 1, ${count} do redis.call('SET', '${prefix}:' .. i, 'v' ${options}) end`,
  "0",
];
const recordCount = ({ store }: Driver): number => store.range({ from: "", limit: 1e6 }).length;

/** The kinds of background work. Each entry starts its work, and returns a function that counts the items that are left. */
const WORK: Readonly<Record<string, (driver: Driver) => () => number>> = {
  expiry(driver) {
    driver.commit([setKeys("k", KEYS, ", 'PX', 100")]);
    driver.time += 100;
    return () => driver.machine.stats.keys;
  },
  eviction(driver) {
    driver.commit([setKeys("k", KEYS)]);
    driver.cli("SETTING.SET memory-limit 1000 allkeys-random");
    return () => driver.machine.stats.keys;
  },
  garbage(driver) {
    driver.commit([setKeys("k", KEYS)]);
    driver.run("FLUSHALL");
    return () => recordCount(driver);
  },
};

it.each(Object.keys(WORK))("%s does little in each commit while a client writes, and leaves gaps", (name) => {
  const driver = new Driver();
  const left = WORK[name]!(driver);
  const done: number[] = [];
  for (let commit = 0; commit < 100; commit++, driver.time++) {
    const before = left();
    driver.run("PUBLISH", "channel", "message");
    done.push(before - left());
  }
  // The share pays for about 180 expired keys, 128 records of garbage, or 110 evicted keys.
  expect(Math.max(...done)).toBeLessThanOrEqual(name === "expiry" ? 200 : 160);
  expect(done.filter((count) => count > 40).length).toBeGreaterThan(3);
  expect(done.filter((count) => count > 40).length).toBeLessThan(10);
  expect(done.filter((count) => count <= 16).length, "commits inside gaps").toBeGreaterThan(90);
});

it.each(Object.keys(WORK))("%s leaves gaps even if each commit takes longer than the time of a gap", (name) => {
  const driver = new Driver();
  const left = WORK[name]!(driver);
  const shares: number[] = [];
  for (let commit = 0; commit < 30; commit++, driver.time += 70) {
    const before = left();
    driver.run("PUBLISH", "channel", "message");
    if (before - left() > 40) shares.push(commit);
  }
  expect(shares.length).toBeGreaterThan(4);
  for (const [at, commit] of shares.slice(1).entries()) expect(commit - shares[at]!).toBeGreaterThan(3);
});

it.each(Object.keys(WORK))("%s uses its full limit when no client has written for a second", (name) => {
  const driver = new Driver();
  const left = WORK[name]!(driver);
  const before = left();
  const { index } = driver.machine;
  driver.time += 1000;
  driver.commit([]);
  const cost = name === "eviction" ? 2 : 1;
  driver.passDeadlines(40 * cost);
  expect(before - left()).toBeGreaterThan(KEYS - 300);
  expect(driver.machine.index - index).toBeLessThan(10 * cost);
});

it("a lock passes to its waiter on time while many keys expire", () => {
  const driver = new Driver();
  driver.cli("LOCK.WAIT l first 105 60000");
  driver.cli("LOCK.WAIT l second 1000 60000");
  WORK["expiry"]!(driver);
  for (let commit = 0; commit <= 5; commit++, driver.time++) driver.commit([]);
  expect(JSON.stringify(driver.query(["LOCK.HOLDER", "l"]))).toContain("second");
  expect(driver.machine.stats.keys).toBeGreaterThan(KEYS / 2);
});

it("a lock passes to its waiter on time while many abandoned locks end", () => {
  const driver = new Driver();
  driver.commit(Array.from({ length: 2000 }, (_, nth) => ["LOCK.TRY", `abandoned:${nth}`, "owner", "100"]));
  driver.cli("LOCK.WAIT l first 105 60000");
  driver.cli("LOCK.WAIT l second 1000 60000");
  driver.time += 100;
  for (let commit = 0; commit <= 5; commit++, driver.time++) driver.commit([]);
  expect(JSON.stringify(driver.query(["LOCK.HOLDER", "l"]))).toContain("second");
  expect(driver.machine.stats.keys).toBeGreaterThan(1000);
});

it.each([
  ["expiry", (commit: number) => [setKeys(`k${commit}`, 1500, ", 'PX', 1")]],
  ["garbage", (commit: number) => [setKeys(`k${commit}`, 1500), ["FLUSHALL"]]],
])("%s keeps up with scripts that leave more work than the full limit in each commit", (_, commands) => {
  const driver = new Driver({ config: { logEntriesMax: 10 } });
  const counts = [0, 1].map((half) => {
    for (let commit = 0; commit < 6; commit++, driver.time++) driver.commit(commands(6 * half + commit));
    return recordCount(driver);
  });
  // The second half adds 9,000 keys. The counts depend a little on where the last gap began.
  expect(counts[1]).toBeLessThan(counts[0]! + 500);
});

it.each([
  ["evicted", "SETTING.SET memory-limit 1000000 allkeys-lru", []],
  ["expired", "PING", ["PX", "1"]],
])("garbage keeps up with large values that are %s", (_, setup, options) => {
  const driver = new Driver();
  driver.cli(setup);
  const value = "v".repeat(100_000);
  for (let commit = 0; commit < 12; commit++, driver.time += 2)
    driver.commit(Array.from({ length: 20 }, (_, nth) => ["SET", `${commit}:${nth}`, value, ...options]));
  // The values of the last commit may still wait.
  expect(driver.entries().filter(([key]) => key.startsWith("n")).length).toBeLessThanOrEqual(40);
});

it.each([
  [8, 20_000],
  [2, 150_000],
])("eviction keeps up with %i values of %i bytes that displace many small keys", (count, valueBytes) => {
  const driver = new Driver();
  driver.commit([setKeys("k", KEYS)]);
  const { bytes } = driver.machine.stats.data;
  expect(driver.cli(`SETTING.SET memory-limit ${bytes + 100} allkeys-random`)).toBe("OK");
  for (let commit = 0; commit < count; commit++) driver.run("SET", `large:${commit}`, "v".repeat(valueBytes));
  expect(driver.machine.stats.data.bytes).toBeLessThan(bytes + 100);
});

it.each(Object.keys(WORK))("the end of a lock gets a commit inside a gap of %s", (name) => {
  const driver = new Driver();
  WORK[name]!(driver);
  driver.commit([
    ["LOCK.WAIT", "l", "first", "2", "60000"],
    ["LOCK.WAIT", "l", "second", "1000", "60000"],
  ]);
  expect(driver.machine.nextDeadline).toBe(driver.time + 2);
});

it("a small write removes few tombstones when the changes of a large expiry have become too old", () => {
  const driver = new Driver({ config: { logAgeMsMax: 60_000 } });
  WORK["expiry"]!(driver);
  driver.commit([]);
  driver.passDeadlines(120_000);
  for (let commit = 0; commit < 1000 && recordCount(driver) > KEYS / 2; commit++) {
    const before = recordCount(driver);
    driver.run("SET", "small", "v");
    expect(before - recordCount(driver)).toBeLessThan(100);
  }
  expect(recordCount(driver)).toBeLessThanOrEqual(KEYS / 2);
});

const expiringHash = (key: string, count: number, ms: number): string[][] => [
  [
    "HSETEX",
    key,
    "PX",
    `${ms}`,
    "FIELDS",
    `${count}`,
    ...Array.from({ length: 2 * count }, (_, at) => at.toString(36)),
  ],
  ["HSET", key, "permanent", "v"],
];

it("expiry keeps up with copies of hashes whose fields expire", () => {
  const driver = new Driver();
  const sizes = [0, 1].map(() => {
    for (let commit = 0; commit < 6; commit++) {
      const key = `h${driver.time}`;
      driver.commit([...expiringHash(key, 500, 5), ...[..."abcdef"].map((copy) => ["COPY", key, key + copy])]);
      driver.passDeadlines(20);
    }
    return driver.machine.stats.data.bytes;
  });
  expect(sizes[1]).toBeLessThan(1.2 * sizes[0]!);
});

it("a copy earns the same background work on a replica that runs it twice to check its determinism", () => {
  const module = defineModule({ name: "m", commands: { copy: (_, __, { call }) => void call("COPY", "h", "copy") } });
  const [plain, checked] = [[module], guardModules([module])].map((modules) => {
    const driver = new Driver({ modules });
    driver.commit(expiringHash("h", 500, 60_000));
    WORK["expiry"]!(driver);
    expect(driver.run("m.copy").kind).not.toBe("error");
    return driver.machine.digest;
  });
  expect(checked).toBe(plain);
});

it.each(["noeviction", "allkeys-lru"])("%s finds expired keys behind the deadlines of flushed keys", (policy) => {
  const driver = new Driver();
  driver.commit([setKeys("flushed", 3 * KEYS, ", 'PX', 50")]);
  driver.run("FLUSHALL");
  driver.commit([setKeys("live", 500), setKeys("expired", 500, ", 'PX', 100")]);
  const { bytes } = driver.machine.stats.data;
  expect(driver.cli(`SETTING.SET memory-limit ${bytes + 100} ${policy}`)).toBe("OK");
  driver.time += 100;
  for (const key of "abcd") expect(driver.cli(`SET ${key} ${"v".repeat(bytes / 10)}`)).toBe("OK");
  expect(driver.machine.stats.data.evicted).toBe(0);
  expect(driver.machine.stats.data.bytes).toBeLessThan(bytes + 100);
});

/** The kinds of data that have ended, but count against `maxmemory` until their deadlines run. Each ends after 100 ms. */
const ENDED: Readonly<Record<string, () => string[][]>> = {
  "fields of a hash": () => expiringHash("h", 1500, 100),
  locks: () => Array.from({ length: 500 }, (_, nth) => ["LOCK.TRY", `lock:${nth}`, "owner", "100"]),
  "locks whose waiters have left": () =>
    Array.from({ length: 500 }, (_, nth) => [
      ["LOCK.TRY", `lock:${nth}`, "owner", "100"],
      ["LOCK.WAIT", `lock:${nth}`, "waiter", "100", "50"],
    ]).flat(),
};

it.each(Object.keys(ENDED))("eviction removes ended %s first, even behind the deadlines of flushed keys", (name) => {
  const driver = new Driver();
  driver.commit([setKeys("flushed", KEYS, ", 'PX', 20")]);
  driver.commit(Array.from({ length: 1000 }, (_, nth) => ["LOCK.TRY", `flushed lock:${nth}`, "owner", "20"]));
  driver.run("FLUSHALL");
  driver.commit([setKeys("live", 500)]);
  const liveBytes = driver.machine.stats.data.bytes;
  driver.commit(ENDED[name]!());
  const { bytes } = driver.machine.stats.data;
  expect(driver.cli(`SETTING.SET memory-limit ${bytes + 100} allkeys-lru`)).toBe("OK");
  driver.time += 100;
  expect(driver.run("SET", "large", "v".repeat(Math.floor(0.9 * (bytes - liveBytes)))).kind).toBe("simple");
  expect(driver.machine.stats.data.evicted).toBe(0);
  expect(driver.machine.stats.data.bytes).toBeLessThan(bytes + 100);
});

it("a flush leaves no deadline behind, not even after a restart", () => {
  const before = new Driver();
  before.commit([setKeys("k", KEYS, ", 'EX', 1000"), ["LOCK.TRY", "lock", "owner", "1000000"], ["FLUSHALL"]]);
  const driver = new Driver({ store: before.store, time: before.time });
  driver.commit([]);
  driver.passDeadlines(10_000);
  expect(driver.entries().filter(([key]) => key.startsWith("x"))).toEqual([]);
  expect(driver.nextDeadline).toBeUndefined();
});

it("a start finds the deadlines of all databases without visiting those of flushed keys", () => {
  const before = new Driver({ config: { backgroundStepsPerCommit: 1, backgroundStepsPerStep: 1 } });
  // These keys keep the garbage list busy.
  before.commit([setKeys("k", KEYS), ["FLUSHDB"]]);
  const flushes = "for i = 1, 300 do redis.call('SET', 'k', 'v', 'PX', 50) redis.call('FLUSHDB') end";
  for (const database of [0, 1, 2]) {
    const located = (...words: string[]): string[] => (database === 0 ? words : [databasePrefix(database), ...words]);
    before.commit([located("EVAL", flushes, "0"), located("SET", "live", "v", "PX", "100")]);
  }
  const { store } = before;
  expect(before.entries().filter(([key]) => key.startsWith("x")).length).toBeGreaterThan(100);
  const range = vi.spyOn(store, "range");
  const driver = new Driver({ store, time: before.time + 100 });
  expect(range.mock.calls.length).toBeLessThan(20);
  driver.commit([]);
  driver.passDeadlines(100);
  expect(driver.machine.stats.keys).toBe(0);
});

it("a write runs few deadlines of flushed keys, even if some expired keys lie among them", () => {
  const driver = new Driver();
  driver.commit([setKeys("flushed", 3 * KEYS, ", 'PX', 1000 + i")]);
  driver.run("FLUSHALL");
  driver.commit([setKeys("live", 500), setKeys("rare", 90, ", 'PX', 1000 + 10 * i + math.floor(1.115 ^ i)")]);
  driver.cli(`SETTING.SET memory-limit ${driver.machine.stats.data.bytes + 100} allkeys-lru`);
  driver.time += 30_000;
  const before = recordCount(driver);
  driver.run("SET", "large", "v".repeat(10_000));
  expect(before - recordCount(driver)).toBeLessThan(2000);
});

it("a cluster that finds no key to evict becomes full, and then asks for no further commit", () => {
  const driver = new Driver();
  driver.commit([setKeys("k", KEYS)]);
  driver.cli("SETTING.SET memory-limit 1000 volatile-lru");
  driver.passDeadlines(2000);
  expect([driver.machine.isFull, driver.nextDeadline]).toEqual([true, undefined]);
});

it("different kinds of background work take turns", () => {
  const driver = new Driver();
  driver.commit([setKeys("flushed", KEYS)]);
  driver.commit([[databasePrefix(1), ...setKeys("k", KEYS, ", 'PX', 100")]]);
  driver.run("FLUSHDB");
  driver.time += 100;
  const headers = (): number => driver.entries().filter(([key]) => key.includes("flushed:") && key[0] === "k").length;
  const expiring = (): number => driver.machine.stats.keys;
  const before = [headers(), expiring()];
  for (let commit = 0; commit < 100; commit++, driver.time++) driver.run("PUBLISH", "channel", "message");
  const deleted = before[0]! - headers();
  const expired = before[1]! - expiring();
  expect(Math.min(deleted, expired)).toBeGreaterThan(300);
  expect(Math.abs(deleted - expired)).toBeLessThan(0.3 * expired);
});

it("the data shrink to a lowered limit while large values displace small keys", () => {
  const driver = new Driver();
  const bytes = (): number => driver.machine.stats.data.bytes;
  driver.commit([setKeys("k", KEYS, ", 'EX', 1000")]);
  const before = bytes();
  driver.cli(`SETTING.SET memory-limit ${Math.floor(0.9 * before)} volatile-random`);
  for (let commit = 0; commit < 12; commit++, driver.time += 400)
    driver.run("SET", `large:${commit}`, "v".repeat(15_000));
  expect(bytes()).toBeLessThanOrEqual(0.9 * before);
});

it("no key is evicted and no write is refused while the data that have not expired fit", async () => {
  const loads = fc.record({
    policy: fc.constantFrom("noeviction", "allkeys-lru", "allkeys-random", "volatile-ttl"),
    keys: fc.constantFrom(0, 2000),
    locks: fc.constantFrom(0, 1500),
    hashes: fc.constantFrom(1, 4),
    pausesMs: fc.array(fc.nat(20), { minLength: 2, maxLength: 8 }),
  });
  const property = fc.property(loads, ({ hashes, keys, locks, pausesMs, policy }) => {
    const driver = new Driver();
    const bytes = (): number => driver.machine.stats.data.bytes;
    driver.commit([setKeys("live", 200, ", 'EX', 1000")]);
    const liveBytes = bytes();
    driver.commit([setKeys("k", keys, ", 'PX', 100")]);
    driver.commit(Array.from({ length: locks }, (_, nth) => ["LOCK.TRY", `abandoned:${nth}`, "owner", "100"]));
    for (let nth = 0; nth < hashes; nth++) driver.commit(expiringHash(`h${nth}`, 1000, 100));
    expect(driver.cli(`SETTING.SET memory-limit ${bytes() + 100} ${policy}`)).toBe("OK");
    const value = "v".repeat(Math.floor((0.8 * (bytes() - liveBytes)) / pausesMs.length));
    driver.time += 100;
    for (const [nth, ms] of pausesMs.entries()) {
      expect(driver.cli(`SET large:${nth} ${value}`)).toBe("OK");
      driver.passDeadlines(ms);
    }
    expect(driver.machine.stats.data.evicted).toBe(0);
  });
  await fc.assert(property, { numRuns: scaled({ small: 3, all: 10 }) });
});
