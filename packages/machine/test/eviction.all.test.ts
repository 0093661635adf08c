// The limit for keys and values: which keys are removed, and that all replicas remove the same ones.

import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { byteString } from "../src/base/byte-string.ts";
import { printReply } from "../src/base/print-reply.ts";
import { EVICTION_POLICIES } from "../src/keys/key-uses.ts";

function sizeOf(driver: Driver): number {
  return Number(/3\) \(integer\) (\d+)/.exec(driver.cli("SETTING.GET memory-limit"))![1]);
}

const fill = (driver: Driver, from: number, to: number, ...options: string[]): void => {
  for (let at = from; at < to; at += 10) {
    driver.time += 1;
    driver.commit(
      Array.from({ length: 10 }, (_, next) => ["SET", `key ${at + next}`, "x".repeat(36), ...options] as const),
    );
  }
};

describe("the size of keys and values", () => {
  it("is 0 when all keys are removed, and never depends on the order of changes", async () => {
    const operations = fc.oneof(
      fc.tuple(fc.constantFrom("SET", "APPEND"), fc.nat(3), fc.string({ maxLength: 40 })),
      fc.tuple(fc.constantFrom("LPUSH", "RPUSH", "SADD"), fc.nat(3), fc.nat(200).map(String)),
      fc.tuple(fc.constantFrom("HSET", "ZADD"), fc.nat(3), fc.nat(200).map(String), fc.nat(9).map(String)),
      fc.tuple(fc.constantFrom("LPOP", "RPOP", "SPOP", "ZPOPMIN"), fc.nat(3), fc.nat(30).map(String)),
      fc.tuple(fc.constantFrom("LTRIM"), fc.nat(3), fc.nat(30).map(String), fc.nat(60).map(String)),
      fc.tuple(fc.constantFrom("RENAME", "COPY"), fc.nat(3), fc.nat(3)),
      fc.tuple(fc.constantFrom("DEL"), fc.nat(3)),
    );
    await fc.assert(
      fc.property(fc.array(operations, { maxLength: 200 }), (commands) => {
        const driver = new Driver();
        const keyOf = (at: number): string => `key ${at}`;
        for (const [name, key, ...rest] of commands)
          driver.run(name, keyOf(key), ...rest.map((word) => (typeof word === "number" ? keyOf(word) : word)));
        const left = [0, 1, 2, 3].map(keyOf).filter((key) => driver.cli(`EXISTS "${key}"`) === "(integer) 1");
        expect(sizeOf(driver)).toBeGreaterThanOrEqual(left.length * (64 + 5));
        driver.run("DEL", ...left);
        expect(sizeOf(driver)).toBe(0);
      }),
      { numRuns: scaled({ small: 200, all: 200, long: 1000 }) },
    );
  });

  it("counts the names and the elements of all types", () => {
    const driver = new Driver();
    const sizes = [
      ["SET", "k", "x".repeat(1000)],
      ["RPUSH", "k", ...Array.from({ length: 1000 }, () => "x".repeat(10))],
      ["HSET", "k", ...Array.from({ length: 2000 }, (_, at) => String(at))],
      ["ZADD", "k", ...Array.from({ length: 2000 }, (_, at) => String(at))],
    ].map((words) => {
      driver.run("FLUSHALL");
      driver.run(...words);
      return sizeOf(driver);
    });
    expect(sizes[0]).toBe(64 + 1 + 1000);
    for (const size of sizes.slice(1)) expect(size / 10_000).toBeGreaterThan(0.7);
    expect(sizes[1]! / 10_000).toBeLessThan(1.4);
  });
});

describe("a limit for keys and values", () => {
  it("keeps a cache below it, with the keys that were written last", () => {
    const driver = new Driver();
    driver.run("SETTING.SET", "memory-limit", "100000", "allkeys-lru");
    fill(driver, 10_000, 20_000);
    expect(sizeOf(driver)).toBeLessThanOrEqual(100_000);
    expect(sizeOf(driver)).toBeGreaterThan(99_000);
    const keys = driver.run("KEYS", "*");
    const numbers = keys.kind === "array" ? keys.items.map((key) => Number(/\d+/.exec(JSON.stringify(key))![0])) : [];
    expect(numbers.length).toBeGreaterThan(850);
    // A random sample of 16 rarely contains only new keys.
    const recent = numbers.filter((number) => number >= 18_000).length;
    expect(recent / numbers.length).toBeGreaterThan(0.9);
    expect(driver.cli("CHANGES.READ 15000 COUNT 10")).toContain('"evicted"');
  });

  it("removes only keys that the policy names, and never locks", () => {
    const driver = new Driver();
    driver.run("LOCK.TRY", "lock", "ann", "100000000");
    fill(driver, 1000, 2000);
    driver.run("SETTING.SET", "memory-limit", "150000", "volatile-ttl");
    fill(driver, 2000, 4000, "PX", "5000000");
    expect(sizeOf(driver)).toBeLessThanOrEqual(150_000);
    const keys = driver.run("KEYS", "key 1*");
    expect(keys.kind === "array" && keys.items.length).toBe(1000);
    // Samples find hardly any key that may be removed.
    driver.run("SETTING.SET", "memory-limit", "50000", "volatile-ttl");
    for (let commit = 0; commit < 5; commit++, driver.passDeadlines(100)) driver.run("PING");
    expect(Number(/\d+/.exec(driver.cli("DBSIZE")))).toBeLessThan(1010);
    expect(driver.cli("SET a 1")).toMatch(/^\(error\) OOM/);
    expect(driver.cli("TXN THEN 3 SET a 1")).toMatch(/OOM/);
    expect(driver.cli('DEL "key 1000"')).toBe("(integer) 1");
    driver.run("SETTING.SET", "memory-limit", "1", "allkeys-random");
    for (let commit = 0; commit < 5; commit++, driver.passDeadlines(100)) driver.run("PING");
    expect(driver.cli("KEYS *")).toBe('1) "lock"');
    driver.run("SETTING.SET", "memory-limit", "0", "noeviction");
    expect(driver.cli("SET a 1")).toBe("OK");
  });

  it("can be too small for any key", () => {
    const driver = new Driver();
    driver.run("SET", "a", "1");
    driver.run("SETTING.SET", "memory-limit", "1", "allkeys-lru");
    for (let commit = 0; commit < 3; commit++) driver.run("PING");
    expect(driver.cli("DBSIZE")).toBe("(integer) 0");
    expect(driver.cli("SET a 1")).toMatch(/^\(error\) OOM/);
    driver.run("SETTING.SET", "memory-limit", "0", "allkeys-lru");
    expect(driver.cli("SET a 1")).toBe("OK");
  });

  it("accepts the next command of the commit that raises the limit", () => {
    const driver = new Driver();
    driver.run("SETTING.SET", "memory-limit", "1", "noeviction");
    driver.commit([
      ["SETTING.SET", "memory-limit", "1000", "noeviction"],
      ["SET", "a", "1"],
    ]);
    expect(driver.cli("GET a")).toBe('"1"');
  });

  it("with noeviction refuses commands that add data until there is room", () => {
    const driver = new Driver();
    driver.run("SETTING.SET", "memory-limit", "1000", "noeviction");
    driver.run("SET", "large", "x".repeat(2000));
    expect(driver.cli("SET a 1")).toMatch(/^\(error\) OOM/);
    expect(driver.cli("GET large")).toContain("xxx");
    expect(driver.cli("DEL large")).toBe("(integer) 1");
    expect(driver.cli("SET a 1")).toBe("OK");
  });

  it("is reached in the background when it is lowered", () => {
    const driver = new Driver();
    fill(driver, 10_000, 16_000);
    driver.run("SETTING.SET", "memory-limit", "50000", "allkeys-random");
    let commits = 0;
    for (; driver.nextDeadline !== undefined && commits < 200; commits++) {
      driver.time = driver.nextDeadline;
      driver.commit([]);
    }
    expect(commits).toBeGreaterThan(3);
    expect(sizeOf(driver)).toBeLessThanOrEqual(50_000);
    expect(driver.nextDeadline).toBeUndefined();
  });

  it.each(EVICTION_POLICIES.slice(1))("removes the same keys on all replicas (%s)", (policy) => {
    // They write to their stores at different times, and one of them restarts.
    const drivers = [new Driver(), new Driver({ cacheBytes: 20_000 }), new Driver({ cacheBytes: 1 })];
    const run = (...commands: readonly (readonly string[])[]): void => {
      for (const driver of drivers) {
        driver.time += 3;
        driver.commit(commands);
      }
    };
    run(["SETTING.SET", "memory-limit", "30000", policy]);
    for (let at = 0; at < scaled({ small: 500, all: 500, long: 1500 }); at++) {
      run(
        ["SET", `s${at}`, "x".repeat(at % 300), "PX", String(500 + ((at * 7919) % 3000))],
        ["HSET", `h${at % 40}`, `f${at}`, "y".repeat(at % 50)],
        ["RPUSH", `l${at % 15}`, "z".repeat(at % 90)],
        ["LTRIM", `l${at % 15}`, "-9", "-1"],
        ["PEXPIRE", `h${at % 40}`, "4000"],
        ["\0\x05", "SET", `other${at}`, "x".repeat(100), "PX", "9000"],
        ["HPEXPIRE", `h${at % 40}`, "200", "FIELDS", "1", `f${at}`],
        ["GET", `s${at - (at % 20)}`],
        ["EVICTION.TOUCH", "5", `other${at - (at % 9)}`, "3"],
      );
      // Only one replica sees this read.
      drivers[0]!.query(["GET", `s${at}`]);
      if (at % 37 === 0) drivers[1] = new Driver({ store: drivers[1]!.store, time: drivers[1]!.time });
      if (at % 50 === 0) expect(new Set(drivers.map(({ machine }) => machine.digest)).size).toBe(1);
    }
    expect(new Set(drivers.map(({ machine }) => machine.digest)).size).toBe(1);
    expect(sizeOf(drivers[0]!)).toBeLessThanOrEqual(30_000);
    expect(drivers[0]!.cli("SETTING.GET memory-limit")).not.toMatch(/4\) \(integer\) 0$/);
  });
});

describe("reads", () => {
  const HOT = Array.from({ length: 20 }, (_, at) => `key ${at}`);
  const report = (driver: Driver): readonly string[] => driver.machine.takeReadReport()?.map(byteString) ?? [];
  const READS: Readonly<Record<string, (driver: Driver) => unknown>> = {
    "a report": (driver) => [driver.query(["MGET", ...HOT]), driver.run(...report(driver))],
    "the log": (driver) => driver.run("MGET", ...HOT),
    "a script": (driver) => driver.run("EVAL", "return redis.call('MGET', unpack(ARGV))", "0", ...HOT),
    nothing: (driver) => driver.run("EXISTS", ...HOT),
  };
  const keptCount = (driver: Driver): number => Number(/\d+/.exec(printReply(driver.run("EXISTS", ...HOT))));

  it.each(Object.keys(READS).flatMap((way) => ["allkeys-lru", "allkeys-lfu"].map((policy) => [way, policy] as const)))(
    "through %s decide whether old keys stay (%s)",
    (way, policy) => {
      const driver = new Driver();
      driver.run("SETTING.SET", "memory-limit", "20000", policy);
      for (let from = 0; from < 800; from += 50) {
        fill(driver, from, from + 50);
        READS[way]!(driver);
      }
      expect(keptCount(driver)).toBe(way === "nothing" ? 0 : HOT.length);
    },
  );

  it("keep keys under lfu through a flood of new keys, until their count has decayed", () => {
    const driver = new Driver();
    driver.run("SETTING.SET", "memory-limit", "20000", "allkeys-lfu");
    fill(driver, 0, 50);
    for (let round = 0; round < 20; round++) driver.run("MGET", ...HOT);
    expect(driver.cli('OBJECT FREQ "key 0"')).toBe("(integer) 7");
    fill(driver, 50, 800);
    expect(keptCount(driver)).toBe(HOT.length);
    driver.time += 3_600_000;
    fill(driver, 800, 1600);
    expect(keptCount(driver)).toBe(0);
  });

  it("change no revision, and reset the idle time", () => {
    const driver = new Driver();
    driver.run("SETTING.SET", "memory-limit", "0", "allkeys-lru");
    driver.run("SET", "a", "1");
    driver.time += 5000;
    expect(driver.cli("OBJECT IDLETIME a")).toBe("(integer) 5");
    driver.run("GET", "a");
    expect([driver.cli("OBJECT IDLETIME a"), driver.cli("REVISION a")]).toEqual(["(integer) 0", "(integer) 1"]);
  });

  it("are reported in batches of limited size, and only for keys that exist under a policy that needs them", () => {
    const driver = new Driver();
    const keys = Array.from({ length: 9000 }, (_, at) => `key ${at}`);
    for (let from = 0; from < keys.length; from += 3000)
      driver.run("MSET", ...keys.slice(from, from + 3000).flatMap((key) => [key, "1"]));
    driver.query(["GET", "key 0"]);
    driver.run("SETTING.SET", "memory-limit", "0", "volatile-lfu");
    for (const words of [
      ["GET", "missing"],
      ["TTL", "key 0"],
      ["CHANGES.SIZES", "key 0"],
    ])
      driver.query(words);
    expect(report(driver)).toEqual([]);
    driver.query(["MGET", "key 0", ...keys]);
    const reports = Array.from({ length: 9 }, () => report(driver));
    expect(reports[0]!.slice(0, 7)).toEqual(["EVICTION.TOUCH", "0", "key 0", "2", "0", "key 1", "1"]);
    expect(reports.map(({ length }) => Math.floor(length / 3))).toEqual([...Array(8).fill(1024), 0]);
  });
});
