// The expiry of fields over time, which cannot be compared with Redis: a model, the work of a commit, and copies of the state.
import { array, bulk, type Reply } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

type Words = readonly string[];

/** Flattens a reply into the list of its strings and numbers, in order. */
function flat(reply: Reply | { readonly deadline: number }): readonly string[] {
  if (!("kind" in reply)) throw new Error(`the query waits for ${reply.deadline}`);
  if (reply.kind === "array") return reply.items.flatMap(flat);
  if (reply.kind === "map") return reply.entries.flat().flatMap(flat);
  if (reply.kind === "error") throw new Error(reply.text);
  return reply.kind === "bulk" || reply.kind === "integer" ? [String(reply.value)] : [];
}

const listed = (fields: Words): Words => ["FIELDS", String(fields.length), ...fields];
const names = (count: number, from = 0): Words => Array.from({ length: count }, (_, at) => `field ${from + at}`);

function fill(driver: Driver, key: string, count: number, ttlMs: number): void {
  for (let from = 0; from < count; from += 1000) {
    const fields = names(Math.min(1000, count - from), from);
    flat(driver.run("HSET", key, ...fields.flatMap((field) => [field, "value"])));
    flat(driver.run("HPEXPIRE", key, String(ttlMs), ...listed(fields)));
  }
}

function eventsAfter(driver: Driver, revision: number): readonly string[] {
  return flat(driver.query(["CHANGES.READ", String(revision + 1)])).filter((_, at) => at % 5 === 2);
}

const lastRevision = (driver: Driver): number => Number(flat(driver.query(["CHANGES.RANGE"]))[1]);

/** Advances time from deadline to deadline until the machine has none left. Returns the number of commits that this took. */
function drain(driver: Driver): number {
  let commits = 0;
  for (; driver.nextDeadline !== undefined; commits++) {
    driver.time = Math.max(driver.time, driver.nextDeadline);
    driver.commit([]);
  }
  return commits;
}

/** A reference model of hashes with expiring fields. It removes expired fields immediately. */
class Model {
  readonly hashes = new Map<string, Map<string, { value: number; at: number }>>();

  hash(key: string, time: number) {
    const hash = this.hashes.get(key) ?? new Map<string, { value: number; at: number }>();
    for (const [field, { at }] of hash) if (at <= time) hash.delete(field);
    this.hashes.set(key, hash);
    return hash;
  }

  /** Applies one command to the model. Returns the words of that command for the machine, and the expected reply. */
  step(time: number, name: string, key: string, fields: Words, ms: number): readonly [Words, readonly number[]] {
    const hash = this.hash(key, time);
    const [first = ""] = fields;
    const missing = fields.filter((field) => !hash.has(field));
    const setExpiry = (at: number) => (field: string) => {
      const entry = hash.get(field);
      if (entry === undefined || entry.at === at) return entry === undefined ? -2 : at === Infinity ? -1 : 1;
      entry.at = at;
      return 1;
    };
    switch (name) {
      case "HSET":
        for (const field of fields) hash.set(field, { value: ms, at: Infinity });
        return [[name, key, ...fields.flatMap((field) => [field, String(ms)])], [missing.length]];
      case "HSETNX":
        if (!hash.has(first)) hash.set(first, { value: ms, at: Infinity });
        return [[name, key, first, String(ms)], [Number(missing.includes(first))]];
      case "HINCRBY": {
        const { value = 0, at = Infinity } = hash.get(first) ?? {};
        hash.set(first, { value: value + 1, at });
        return [[name, key, first, "1"], [value + 1]];
      }
      case "HDEL":
        for (const field of fields) hash.delete(field);
        return [[name, key, ...fields], [fields.length - missing.length]];
      case "HPERSIST":
        return [[name, key, ...listed(fields)], fields.map(setExpiry(Infinity))];
      case "COPY": {
        const other = key === "a" ? "b" : "a";
        if (hash.size > 0) this.hashes.set(other, structuredClone(hash));
        return [[name, key, other, "REPLACE"], [Number(hash.size > 0)]];
      }
      default:
        return [["HPEXPIRE", key, String(ms), ...listed(fields)], fields.map(setExpiry(time + ms))];
    }
  }
}

describe("fields with an expiry", () => {
  it("are invisible to all commands from their expiry on, although each commit removes only a few", async () => {
    const step = fc.record({
      name: fc.constantFrom("HSET", "HSET", "HSETNX", "HINCRBY", "HDEL", "HPERSIST", "COPY", "", "", ""),
      key: fc.constantFrom("a", "b"),
      from: fc.nat(40),
      count: fc.constantFrom(1, 2, 9, 45, 140),
      ms: fc.integer({ min: 1, max: 6 }),
      passing: fc.nat(3),
    });
    const property = fc.property(fc.array(step, { minLength: 20, maxLength: 40 }), (steps) => {
      const driver = new Driver({ config: { backgroundStepsPerCommit: 50, backgroundStepsPerStep: 1 } });
      const model = new Model();
      for (const { name, key, from, count, ms, passing } of steps) {
        driver.time += passing;
        const [words, reply] = model.step(driver.time, name, key, names(count, from), ms);
        expect(flat(driver.run(...words)), words[0]).toEqual(reply.map(String));
        const hash = model.hash(key, driver.time);
        const read = (command: string, ...args: Words) => flat(driver.query([command, key, ...args]));
        const fields = [...hash.keys()].sort();
        const some = names(5, from);
        expect(read("HKEYS").toSorted()).toEqual(fields);
        expect(read("HSCAN", "0", "COUNT", "999", "NOVALUES").slice(1).toSorted()).toEqual(fields);
        expect(read("HRANDFIELD", "-3").filter((field) => !hash.has(field))).toEqual([]);
        expect([...read("HLEN"), ...read("EXISTS")].map(Number)).toEqual([hash.size, Math.min(1, hash.size)]);
        expect(read("HMGET", ...some).map(Number)).toEqual(some.flatMap((field) => hash.get(field)?.value ?? []));
        const expiries = some.map((field) => hash.get(field)?.at ?? -2).map((at) => (at === Infinity ? -1 : at));
        expect(read("HPEXPIRETIME", ...listed(some)).map(Number)).toEqual(expiries);
      }
      driver.run("DEL", "a", "b");
      drain(driver);
      expect(driver.entries().filter(([key]) => /^[knx]/.test(key))).toEqual([]);
      expect(flat(driver.run("SETTING.GET", "memory-limit"))[2]).toBe("0");
    });
    await fc.assert(property, { numRuns: scaled({ small: 6, all: 30, long: 200 }) });
  });

  it("are removed by several commits, which delay no other deadline", () => {
    const count = scaled({ small: 3000, all: 20_000, long: 200_000 });
    const driver = new Driver();
    driver.run("HSET", "h", "kept", "value");
    const sizeBefore = Number(flat(driver.run("MEMORY", "USAGE", "h")));
    fill(driver, "h", count, 100);
    driver.run("SET", "later", "1", "PX", "101");
    const revision = lastRevision(driver);
    driver.time += 101;
    driver.commit([]);
    // The hash has a turn before the commands of the commit, and one after them.
    expect(eventsAfter(driver, revision)).toEqual(["hexpired", "expired", "hexpired"]);
    expect(flat(driver.query(["HLEN", "h"]))).toEqual(["1"]);
    expect(driver.query(["HGET", "h", `field ${count - 1}`])).toEqual({ kind: "null" });
    expect(drain(driver)).toBeGreaterThanOrEqual(Math.floor(count / 1024));
    expect(Number(flat(driver.run("MEMORY", "USAGE", "h")))).toBe(sizeBefore);
  });

  it("are removed more slowly if they are large", () => {
    const driver = new Driver({ config: { backgroundStepsPerCommit: 800 } });
    for (const key of names(8)) {
      driver.run("HSET", key, "kept", "value", "large", "x".repeat(200_000));
      driver.run("HPEXPIRE", key, "100", ...listed(["large"]));
    }
    const revision = lastRevision(driver);
    driver.time += 100;
    driver.commit([]);
    expect(eventsAfter(driver, revision).length).toBeLessThan(4);
    drain(driver);
    expect(eventsAfter(driver, revision)).toEqual(Array(8).fill("hexpired"));
  });

  it("take their key with them in one commit if no other field is left", () => {
    const driver = new Driver();
    fill(driver, "h", 2000, 100);
    const revision = lastRevision(driver);
    driver.time += 100;
    expect(driver.cli("DBSIZE")).toBe("(integer) 0");
    expect(eventsAfter(driver, revision)).toEqual(["hexpired", "del"]);
  });

  it("make a read wait for log time if their expiry has passed by the clock", () => {
    const driver = new Driver();
    driver.run("HSET", "h", "kept", "value");
    fill(driver, "h", 1, 100);
    const deadline = driver.time + 100;
    for (const words of [
      ["HGET", "h", "field 0"],
      ["HLEN", "h"],
      ["HGETALL", "h"],
      ["HSCAN", "h", "0"],
      ["DUMP", "h"],
    ])
      expect(driver.query(words, deadline), words[0]).toEqual({ deadline });
    expect(driver.query(["HGET", "h", "kept"], deadline)).toEqual(bulk("value"));
  });

  it("abort a transaction that watches their key, also before their removal", () => {
    const driver = new Driver({ config: { backgroundStepsPerCommit: 50, backgroundStepsPerStep: 1 } });
    for (const key of names(9)) driver.run("SET", key, "1", "PX", "50");
    driver.run("HSET", "h", "kept", "value");
    fill(driver, "h", 1, 100);
    for (const line of ["WATCH h", "MULTI", "PING"]) driver.cli(line);
    driver.time += 100;
    expect(driver.cli("EXEC")).toBe("(nil)");
  });

  it("keep their expiry through RENAME, MOVE, RESTORE and a snapshot, and lose it with FLUSHALL", () => {
    const driver = new Driver();
    driver.run("HSET", "first", "kept", "value");
    fill(driver, "first", 200, 100);
    driver.run("RENAME", "first", "h");
    driver.run("RESTORE", "restored", "0", ...flat(driver.run("DUMP", "h")));
    driver.run("COPY", "h", "moved");
    driver.run("MOVE", "moved", "3");
    const { pieces, ...expected } = driver.snapshot();
    const copy = new Driver({ time: driver.time + 100 });
    copy.machine.restore(pieces, expected);
    const revision = lastRevision(copy);
    const replies = copy.commit([
      ["HKEYS", "h"],
      ["HKEYS", "restored"],
      ["\0\x03", "HKEYS", "moved"],
    ]);
    expect(replies).toEqual(Array(3).fill(array([bulk("kept")])));
    // Each of the three hashes has two turns.
    expect(eventsAfter(copy, revision)).toEqual(Array(6).fill("hexpired"));

    const { time } = driver;
    driver.run("FLUSHALL");
    drain(driver);
    expect(driver.time).toBeLessThan(time + 100);
  });

  it("are not restored from a dump after their expiry", () => {
    const driver = new Driver();
    fill(driver, "h", 3, 100);
    const [dump = ""] = flat(driver.run("DUMP", "h"));
    driver.time += 100;
    driver.run("SET", "copy", "1");
    driver.run("RESTORE", "copy", "0", dump, "REPLACE");
    expect(driver.cli("DBSIZE")).toBe("(integer) 0");
  });

  it("leave no records if RESTORE finds them or their key expired", () => {
    const driver = new Driver();
    fill(driver, "h", 500, 100);
    const [dump = ""] = flat(driver.run("DUMP", "h"));
    driver.run("RESTORE", "copy", "1", dump, "ABSTTL");
    drain(driver);
    driver.run("RESTORE", "copy", "0", dump);
    drain(driver);
    expect(driver.entries().filter(([key]) => key.startsWith("n"))).toHaveLength(0);
  });
});
