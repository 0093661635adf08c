// Scans during writes, and random fields, which cannot be compared with Redis.
import assert from "node:assert/strict";
import { array, bulk, type Reply } from "@quorate/machine";
import { ENTRIES_MAX } from "@quorate/machine/internals";
import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

interface Page {
  readonly next: string;
  readonly found: readonly string[];
}

const pageOf = (reply: Reply): Page => {
  const [cursor, page] = reply.kind === "array" ? reply.items : [];
  if (cursor?.kind !== "bulk" || page?.kind !== "array") throw new Error(`not a page: ${JSON.stringify(reply)}`);
  return { next: cursor.value, found: page.items.map((item) => (item.kind === "bulk" ? item.value : "")) };
};

/**
 * Runs the scan command `name`, such as HSCAN, on the key `key` until its cursor returns to 0, and returns all items. It calls
 * `between` after each page.
 */
const scanAll = (driver: Driver, name: string, count: number, between: (step: number) => void): string[] => {
  const found: string[] = [];
  let cursor = "0";
  for (let step = 0; ; step++) {
    assert(step < 2000);
    const page = pageOf(driver.run(name, "key", cursor, "COUNT", String(count)));
    // A small hash or set is returned at once.
    assert(
      page.found.length <= (name === "HSCAN" ? 2 * Math.max(count, ENTRIES_MAX) : page.next === "0" ? 128 : count),
    );
    found.push(...page.found);
    if (page.next === "0") return found;
    cursor = page.next;
    between(step);
  }
};

describe("scans of hashes and sets", () => {
  it.each(["HSCAN", "SSCAN"])("%s returns all entries that exist during the whole scan", async (name) => {
    const add = name === "HSCAN" ? "HSET" : "SADD";
    const remove = name === "HSCAN" ? "HDEL" : "SREM";
    const entry = (member: string): string[] => (name === "HSCAN" ? [member, `of ${member}`] : [member]);
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 200 }),
        fc.integer({ min: 1, max: 40 }),
        fc.array(fc.tuple(fc.boolean(), fc.integer({ min: 0, max: 99 })), { maxLength: 60 }),
        (size, count, writes) => {
          const driver = new Driver();
          const stable = Array.from({ length: size }, (_, at) => `stable ${at}`);
          driver.run(add, "key", ...stable.flatMap(entry));
          const found = scanAll(driver, name, count, (step) => {
            for (const [adding, which] of writes.slice(step * 3, step * 3 + 3)) {
              if (adding) driver.run(add, "key", ...entry(`passing ${which}`));
              else driver.run(remove, "key", `passing ${which}`);
            }
          });
          for (const member of stable) {
            // Entries do not move, so each is returned exactly once.
            assert.equal(found.indexOf(member), found.lastIndexOf(member));
            assert(found.includes(member));
            if (name === "HSCAN") assert.equal(found[found.indexOf(member) + 1], `of ${member}`);
          }
        },
      ),
      { numRuns: scaled({ small: 10, all: 20, long: 40 }) },
    );
  });

  it("an invalid cursor ends the scan", () => {
    const driver = new Driver();
    driver.run("SADD", "key", "a");
    expect(pageOf(driver.run("SSCAN", "key", "18446744073709551615"))).toEqual({ next: "0", found: [] });
  });
});

describe("random fields", () => {
  it("HRANDFIELD returns distinct fields with their values", () => {
    const driver = new Driver();
    const fields = Array.from({ length: 150 }, (_, at) => `f${at}`);
    driver.run("HSET", "h", ...fields.flatMap((field) => [field, `of ${field}`]));
    for (const count of [1, 5, 149, 150, 151, -3, -300]) {
      const reply = driver.run("HRANDFIELD", "h", String(count), "WITHVALUES");
      if (reply.kind !== "pairs") throw new Error("not pairs");
      const pairs = reply.entries.map((pair) => pair.map((item) => (item.kind === "bulk" ? item.value : "")));
      expect(pairs).toHaveLength(count < 0 ? -count : Math.min(count, 150));
      for (const [field, value] of pairs) expect(value).toBe(`of ${field}`);
      if (count > 0) expect(new Set(pairs.map(([field]) => field)).size).toBe(pairs.length);
    }
  });

  it("a small hash returns its fields in the order in which they were added", () => {
    const driver = new Driver();
    const fields = Array.from({ length: ENTRIES_MAX }, (_, at) => `f${at}`);
    for (const field of fields) driver.run("HSET", "h", field, `of ${field}`);
    driver.run("HSET", "h", "f3", "changed");
    driver.run("HDEL", "h", "f0");
    expect(driver.run("HKEYS", "h")).toEqual(array(fields.slice(1).map(bulk)));
    expect(pageOf(driver.run("HSCAN", "h", "0", "COUNT", "1")).next).toBe("0");
  });

  it("HKEYS, HVALS and HGETALL return the same order", () => {
    const driver = new Driver();
    driver.run("HSET", "h", ...Array.from({ length: 200 }, (_, at) => [`f${at}`, `v${at}`]).flat());
    const all = driver.run("HGETALL", "h");
    if (all.kind !== "map") throw new Error("not a map");
    expect(driver.run("HKEYS", "h")).toEqual({ kind: "array", items: all.entries.map(([field]) => field) });
    expect(driver.run("HVALS", "h")).toEqual({ kind: "array", items: all.entries.map(([, value]) => value) });
  });
});
