// The work of a command must not grow with large values that it does not return or change.

import { MemoryStore, type Range, type Reply } from "@quorate/machine";
import { isFullPage, SMALL_RECORD_BYTES } from "@quorate/machine/internals";
import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

type Words = readonly string[];

const VALUE_BYTES = 100_000;
const KEYS = 60;
const CONFIG = { readBytesPerCommit: 10 * VALUE_BYTES, writtenBytesPerCommit: 10 * VALUE_BYTES };
const VALUE = "v".repeat(VALUE_BYTES);
const NAMES = Array.from({ length: KEYS }, (_, n) => `k${n}`);

class MeasuredStore extends MemoryStore {
  readBytes = 0;

  override get(key: string): string | undefined {
    const record = super.get(key);
    this.readBytes += record?.length ?? 0;
    return record;
  }

  override range(range: Range): ReturnType<MemoryStore["range"]> {
    const page = super.range(range);
    for (const [, { length }] of page) this.readBytes += length;
    return page;
  }
}

/**
 * Runs the commands on a state machine, and then returns a new state machine on the same store, as after a restart, so that its
 * caches are empty.
 */
function restarted(commands: readonly Words[]): { readonly driver: Driver; readonly store: MeasuredStore } {
  const store = new MeasuredStore();
  const before = new Driver({ store, config: CONFIG });
  for (const words of commands) expect(before.run(...words).kind).not.toBe("error");
  before.machine.flush();
  store.readBytes = 0;
  return { driver: new Driver({ store, config: CONFIG }), store };
}

const errorOf = (reply: Reply | { readonly deadline: number }): string | undefined =>
  "kind" in reply && reply.kind === "error" ? reply.text : undefined;

const FILLS: Readonly<Record<string, readonly Words[]>> = {
  strings: NAMES.map((key) => ["SET", key, VALUE]),
  "hashes with one field": NAMES.map((key) => ["HSET", key, "field", VALUE]),
  "sorted sets with two similar members": NAMES.flatMap((key) =>
    ["a", "b"].map((end) => ["ZADD", key, "1", VALUE + end]),
  ),
  "one list": NAMES.map(() => ["RPUSH", "k0", VALUE]),
};

describe.each(Object.entries(FILLS))("large values in %s", (_, fill) => {
  it("are not read by commands about keys", () => {
    const { driver, store } = restarted(fill);
    const commands = [
      ["KEYS", "*"],
      ["SCAN", "0", "COUNT", "1000"],
      ["RANDOMKEY"],
      ["EXISTS", ...NAMES],
      ...NAMES.flatMap((key) => [
        ["TYPE", key],
        ["EXPIRE", key, "100"],
      ]),
      ["RENAME", "k0", "other"],
    ];
    expect(driver.commit(commands).map(errorOf).filter(Boolean)).toEqual([]);
    driver.machine.flush();
    expect(store.readBytes).toBeLessThan(VALUE_BYTES);
  });

  const deletions = [
    [["DEL", ...NAMES]],
    [["FLUSHALL"]],
    [["MSET", ...NAMES.flatMap((key) => [key, "x".repeat(5000)])]],
  ];
  it.each(scaled({ small: deletions.slice(0, 1), all: deletions }))(
    "are deleted in commits of limited size, without further commands (%#)",
    (words) => {
      const { driver, store } = restarted(fill);
      for (let commands = [words]; commands.length > 0 || driver.nextDeadline !== undefined; commands = []) {
        store.readBytes = 0;
        expect(driver.commit(commands).map(errorOf).filter(Boolean)).toEqual([]);
        driver.machine.flush();
        // The garbage list reads a record, and the flush may read it again.
        expect(store.readBytes).toBeLessThan(2 * (CONFIG.writtenBytesPerCommit + 1024 * 1024 + 2 * VALUE_BYTES));
      }
      expect(driver.entries().filter(([, { length }]) => length >= VALUE_BYTES).length).toBe(0);
    },
  );
});

it("the garbage list pauses after a value of several MiB, unless commands write as much", () => {
  const driver = new Driver();
  const write = (key: string): Words => ["SETRANGE", key, "4000000", "x"];
  const stored = (): number => driver.entries().filter(([name]) => name.startsWith("n")).length;
  for (const key of "abcde") driver.run(...write(key));
  driver.run("DEL", ..."abcde");
  driver.run("INCR", "small");
  expect(stored()).toBe(4);
  expect(driver.nextDeadline).toBeGreaterThan(driver.time + 50);
  driver.run(...write("new"));
  expect(stored()).toBe(2);
  while (driver.nextDeadline !== undefined) {
    driver.time = driver.nextDeadline;
    driver.commit([]);
  }
  expect(stored()).toBe(1);
  expect(driver.entries().filter(([name]) => name.startsWith("g"))).toEqual([]);
});

describe("the limit for read bytes", () => {
  it.each([
    ["strings", ["MGET", ...NAMES]],
    ["strings", ["EVAL_RO", "for at = 0, 59 do redis.call('STRLEN', 'k' .. at) end", "0"]],
    ["one list", ["LPOS", "k0", "missing"]],
    ["one list", ["LRANGE", "k0", "0", "-1"]],
  ])("ends a command that reads many large values in %s (%#)", (fill, words) => {
    const { driver, store } = restarted(FILLS[fill]!);
    expect(errorOf(driver.query(words))).toBe("ERR the command exceeds the limit of 1000000 read bytes; split it");
    expect(store.readBytes).toBeLessThan(CONFIG.readBytesPerCommit + 2 * VALUE_BYTES);
  });

  it("counts a value once, and the store is asked for it once", () => {
    const { driver, store } = restarted(FILLS["strings"]!);
    const script = "for at = 1, 1000 do redis.call('GETBIT', 'k' .. at % 9, at) end";
    expect(errorOf(driver.run("EVAL", script, "0"))).toBeUndefined();
    expect(store.readBytes).toBeLessThan(10 * VALUE_BYTES);
  });

  it("leaves room for one more value after other commands of the commit have used it", () => {
    const { driver } = restarted(FILLS["strings"]!);
    const replies = driver.commit([
      ["MGET", ...NAMES],
      ["STRLEN", "k50"],
      ["MGET", "k51", "k52"],
    ]);
    expect(replies.slice(1).map(errorOf)).toEqual([undefined, expect.stringMatching(/^POSTPONED /)]);
  });

  it("does not apply to the elements that LTRIM removes", () => {
    const { driver, store } = restarted(FILLS["one list"]!);
    expect(errorOf(driver.run("LTRIM", "k0", "0", "0"))).toBeUndefined();
    driver.machine.flush();
    expect(store.readBytes).toBeLessThan(2 * CONFIG.writtenBytesPerCommit);
  });
});

describe("a snapshot of large values", () => {
  it("reads them in pages of about a MiB", () => {
    const { driver } = restarted(FILLS["strings"]!);
    const { store } = driver;
    const take = store.snapshot.bind(store);
    const pages: number[] = [];
    store.snapshot = () => {
      const snapshot = take();
      const read = snapshot.range.bind(snapshot);
      snapshot.range = (range) => {
        const page = read(range);
        if (isFullPage(page, range)) pages.push(page.reduce((sum, [, { length }]) => sum + length, 0));
        return page;
      };
      return snapshot;
    };
    const { digest, index, pieces } = driver.snapshot();
    expect(pages.length).toBeGreaterThan(4);
    expect(Math.max(...pages)).toBeLessThan(1024 * 1024 + VALUE_BYTES);
    const copy = new Driver();
    copy.machine.restore(pieces, { digest, index });
    expect(copy.query(["GET", "k59"])).toEqual({ kind: "bulk", value: VALUE });
  });
});

describe("values around the size from which they get their own record", () => {
  const key = fc.constantFrom("a", "b", "c");
  const value = fc.constantFrom(1, 1990, 2100, 4000, 4001, 5000, 12_000).map((bytes) => "v".repeat(bytes));
  const field = fc.constantFrom("f", "g", "h");
  const words = (...parts: readonly (string | fc.Arbitrary<string>)[]): fc.Arbitrary<string[]> =>
    fc.tuple(...parts.map((part) => (typeof part === "string" ? fc.constant(part) : part)));
  const command = fc.oneof(
    ...["SET", "GETSET", "APPEND", "RPUSH", "LPUSH", "SADD", "SREM"].map((name) => words(name, key, value)),
    ...["DEL", "GET", "GETDEL", "LPOP", "RPOP", "HGETALL", "ZPOPMIN", "PERSIST"].map((name) => words(name, key)),
    ...["RENAME", "RPOPLPUSH"].map((name) => words(name, key, key)),
    words("COPY", key, key, "REPLACE"),
    words("MOVE", key, "1"),
    words("GETEX", key, "PX", "250"),
    words("HSET", key, field, value),
    words("HDEL", key, field),
    words("LTRIM", key, "1", "-2"),
    words("ZADD", key, "1", value),
    words("XADD", key, "MAXLEN", "2", "*", field, value),
    // The step limit undoes the script.
    words("EVAL", "redis.call('SET', KEYS[1], ARGV[1]) while true do end", "1", key, value),
  );

  it("give the same replies and state after restarts, keep headers small, and leave no record behind", async () => {
    await fc.assert(
      fc.property(fc.array(fc.array(command, { maxLength: 4 }), { minLength: 30, maxLength: 60 }), (commits) => {
        const config = { readBytesPerCommit: 20_000, stepsPerCommand: 5000 };
        const running = new Driver({ config });
        const store = new MemoryStore();
        for (const commands of commits) {
          const fresh = new Driver({ config, store, time: (running.time += 100) });
          expect(fresh.commit(commands)).toEqual(running.commit(commands));
          for (const [name, { length }] of fresh.entries())
            if (name.startsWith("k")) expect(length).toBeLessThanOrEqual(SMALL_RECORD_BYTES);
        }
        expect(new Driver({ config, store }).machine.digest).toBe(running.machine.digest);
        running.run("FLUSHALL");
        for (running.time += 1000; running.nextDeadline !== undefined;) running.commit([]);
        expect(running.entries().filter(([name]) => "gkn".includes(name[0]!))).toEqual([]);
      }),
      { numRuns: scaled({ small: 5, all: 10, long: 100 }) },
    );
  });
});
