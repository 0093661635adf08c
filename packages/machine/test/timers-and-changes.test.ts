import { printReply } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { Driver, moduleOf } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { utf8 } from "../src/base/byte-string.ts";
import { databaseOf, keyOfName, nameOfKey } from "../src/base/database-names.ts";
import { bulk, integer } from "../src/base/reply.ts";
import type { CommandFamily } from "../src/index.ts";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
const ROOT = `USER.SET root HASH ${HASH} +@all`;

describe("a timer", () => {
  it("runs with the name of the user that set it", () => {
    const whoami: CommandFamily = {
      name: "who",
      title: "Who",
      commands: [
        {
          name: "WHO.NOTE",
          arity: 1,
          flags: ["write"],
          keys: { first: 0, last: 0, step: 0 },
          summary: "Notes who runs it.",
          syntax: "",
          examples: [],
          run: ({ keys, user }) => integer(keys.writeString("who", utf8(user), "set")),
        },
      ],
    };
    const driver = new Driver({ time: 1000, modules: [moduleOf(whoami)] });
    driver.cli(ROOT);
    driver.run("USER.SET", utf8("ann@example.com"), "+@all");
    driver.user = "ann@example.com";
    driver.cli("TIMER.SET note 100 WHO.NOTE");
    driver.user = "";
    driver.time = 1100;
    driver.commit([]);
    expect(driver.run("GET", "who")).toEqual(bulk(utf8("ann@example.com")));
  });

  it("does not run commands that its user may no longer run, also inside of others", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli(ROOT);
    driver.cli("USER.SET ann +@all");
    driver.user = "ann";
    driver.cli("TIMER.SET plain 100 SET a 1");
    driver.cli("TIMER.SET nested 100 TXN.EXEC 0 3 SET b 1");
    driver.cli("TIMER.SET allowed 100 DEL c");
    driver.run("\0\x01", "TIMER.SET", "elsewhere", "100", "SET", "a", "1");
    driver.user = "root";
    driver.cli("SET c 1");
    driver.cli("USER.SET ann -@string");
    driver.time = 1100;
    driver.commit([]);
    expect(driver.cli("EXISTS a b c")).toBe("(integer) 0");
    expect(driver.run("\0\x01", "DBSIZE")).toEqual(integer(0));
    driver.cli("USER.SET ann +@string");
    driver.user = "ann";
    expect(driver.cli("TIMER.SET late 100 INCR n")).toBe("OK");
    driver.user = "root";
    driver.cli("USER.DROP ann");
    driver.time = 1200;
    driver.commit([]);
    expect(driver.cli("EXISTS n")).toBe("(integer) 0");
  });

  it("counts for the quota of its user until it runs, is replaced or cancelled", () => {
    const driver = new Driver({ time: 1000, config: { timersPerUserMax: 2 } });
    const set = (name: string): string => driver.cli(`TIMER.SET ${name} 100 DEL a`);
    for (const user of ["bob", "ann"])
      driver.cli(`USER.SET ${user} TOKENHASH ${user.charCodeAt(0).toString(16).repeat(32)} +@all`);
    driver.user = "ann";
    expect([set("a"), set("b"), set("c"), set("b")]).toEqual(["OK", "OK", expect.stringContaining("2 timers"), "OK"]);
    driver.cli("TIMER.CANCEL a");
    expect([set("c"), set("a")]).toEqual(["OK", expect.stringContaining("2 timers")]);
    driver.user = "bob";
    expect(set("d")).toBe("OK");
    expect(set("b")).toBe("OK");
    driver.user = "ann";
    expect(set("a")).toBe("OK");
    driver.time = 1100;
    driver.commit([]);
    expect([set("e"), set("f"), set("g")]).toEqual(["OK", "OK", expect.stringContaining("2 timers")]);
    expect(driver.cli("TIMER.LIST AFTER e")).toBe('1) 1) "f"\n   2) (integer) 100\n   3) "ann"');
  });

  it("runs its command once, at its log time", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("TIMER.SET second 200 RPUSH log second");
    driver.cli("TIMER.SET first 100 RPUSH log first");
    driver.cli("TIMER.SET never 300 RPUSH log never");
    driver.cli("TIMER.CANCEL never");
    expect(driver.nextDeadline).toBe(1100);
    driver.time = 1099;
    expect(driver.cli("EXISTS log")).toBe("(integer) 0");
    driver.time = 5000;
    expect(driver.cli("LRANGE log 0 -1")).toBe('1) "first"\n2) "second"');
    driver.time = 9000;
    expect(driver.cli("LLEN log")).toBe("(integer) 2");
    expect(driver.nextDeadline).toBeUndefined();
  });

  it("can set a timer with the same name", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("SET n 0");
    driver.cli("TIMER.SET tick 100 TXN.EXEC 0 2 INCR n 4 TIMER.SET tick 100 INCR");
    expect(driver.cli("TIMER.GET tick")).toBe("(nil)");
    driver.cli("TIMER.SET tick 100 TIMER.SET tick 100 INCR n");
    driver.time = 1100;
    driver.commit([]);
    expect(driver.cli("TIMER.GET tick")).toContain('1) "INCR"');
    driver.time = 1200;
    expect(driver.cli("GET n")).toBe('"1"');
  });

  it("runs after a restart, and does not affect other timers if it fails", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("SET s x");
    driver.cli("TIMER.SET bad 100 INCR s");
    driver.cli("TIMER.SET good 100 INCR n");
    const again = new Driver({ store: driver.store, time: 1100 });
    expect(again.cli("GET n")).toBe('"1"');
    expect(again.cli("GET s")).toBe('"x"');
    expect(again.cli("CHANGES.READ 1")).toContain('"timer_rejected"');
  });

  it("is rejected if its command is invalid", () => {
    const driver = new Driver();
    expect(driver.cli("TIMER.SET t 100 NOSUCH")).toMatch(/unknown command/);
    expect(driver.cli("TIMER.SET t 100 GET")).toMatch(/wrong number of arguments/);
    expect(driver.cli("TIMER.SET t 0 DEL a")).toMatch(/from 1 ms/);
    expect(driver.cli("TIMER.GET t")).toBe("(nil)");
  });
});

describe("the change log", () => {
  it("contains every change with a consecutive revision and its event", () => {
    const driver = new Driver({ time: 1000 });
    driver.commit([
      ["SET", "a", "1", "PX", "50"],
      ["GET", "a"],
      ["RPUSH", "l", "x", "y"],
      ["INCR", "l"],
    ]);
    driver.time = 1100;
    driver.commit([["LPOP", "l", "2"], ["FLUSHALL"]]);
    const events = [...driver.cli("CHANGES.READ 1").matchAll(/\(integer\) (\d+)\n +2\) "(\w+)"\n +3\) "(\w*)"/g)];
    expect(events.map(([, revision, event, key]) => `${revision} ${event} ${key}`)).toEqual([
      "1 set a",
      "2 rpush l",
      "3 expired a",
      "4 lpop l",
      "5 del l",
      "6 flushall ",
    ]);
  });

  it("returns every revision exactly once to a reader, with any page and commit size", async () => {
    const sizes = fc.array(fc.integer({ min: 0, max: 40 }), { minLength: 1, maxLength: 20 });
    await fc.assert(
      fc.property(sizes, fc.integer({ min: 1, max: 50 }), (commits, page) => {
        const driver = new Driver();
        for (const size of commits) driver.commit(Array.from({ length: size }, (_, n) => ["SET", `k${n}`, "v"]));
        const total = commits.reduce((sum, size) => sum + size, 0);
        const seen: number[] = [];
        for (let cursor = 1; ;) {
          const reply = driver.query(["CHANGES.READ", String(cursor), "COUNT", String(page)]);
          if (!("kind" in reply) || reply.kind !== "array") throw new Error("a page was expected");
          const [next, changes] = reply.items;
          if (next?.kind !== "integer" || changes?.kind !== "array") throw new Error("a page was expected");
          for (const change of changes.items) {
            if (change.kind === "array" && change.items[0]!.kind === "integer")
              seen.push(Number(change.items[0]!.value));
          }
          if (next.value === cursor) break;
          cursor = Number(next.value);
        }
        expect(seen).toEqual(Array.from({ length: total }, (_, n) => n + 1));
      }),
      { numRuns: scaled({ small: 15, all: 30, long: 60 }) },
    );
  });

  it("keeps changes from the first commits, which have no log time", () => {
    const driver = new Driver({ time: 0, config: { logEntriesMax: 1000, logAgeMsMax: 5000 } });
    driver.cli("SET a 1");
    driver.cli("SET b 2");
    driver.time = 1_000_000;
    driver.cli("SET c 3");
    expect(driver.cli("CHANGES.RANGE")).toBe("1) (integer) 1\n2) (integer) 3");
    driver.time += 5_001;
    driver.cli("SET d 4");
    expect(driver.cli("CHANGES.RANGE")).toBe("1) (integer) 4\n2) (integer) 4");
  });

  it("returns an error for revisions that were removed or do not exist yet", () => {
    const driver = new Driver({ time: 1000, config: { logEntriesMax: 10, logAgeMsMax: 5000 } });
    for (let n = 0; n < 30; n++) driver.run("SET", "a", `${n}`);
    expect(driver.cli("CHANGES.READ 1")).toBe("(error) COMPACTED the first revision in the log is 21");
    expect(driver.cli("CHANGES.READ 20")).toMatch(/^\(error\) COMPACTED/);
    expect(driver.cli("CHANGES.READ 21 COUNT 1")).toContain("(integer) 22");
    expect(driver.cli("CHANGES.READ 31")).toBe("1) (integer) 31\n2) (empty array)");
    expect(driver.cli("CHANGES.READ 32")).toBe("(error) GAP the last revision is 30");
    driver.time += 6000;
    for (let n = 0; n < 4; n++) driver.commit([]);
    expect(driver.cli("CHANGES.READ 30")).toBe("(error) COMPACTED the first revision in the log is 31");
    expect(driver.cli("CHANGES.RANGE")).toBe("1) (integer) 31\n2) (integer) 30");
    driver.run("SET", "a", "again");
    expect(driver.cli("CHANGES.READ 31")).toContain('"set"');
  });

  it("removes the records of removed keys together with their changes", () => {
    const driver = new Driver({ config: { logEntriesMax: 10 } });
    for (let n = 0; n < 50; n++)
      driver.commit([
        ["SET", `k${n}`, "v"],
        ["DEL", `k${n}`],
      ]);
    expect(driver.entries().filter(([key]) => key.startsWith("t")).length).toBeLessThanOrEqual(6);
  });
});

describe("a rate limit", () => {
  it("allows a burst up to the limit, then single units over time", () => {
    const driver = new Driver({ time: 1_000_000 });
    const take = (): string => driver.cli("RATE.TAKE r 4 1000").split("\n")[0]!;
    expect([take(), take(), take(), take(), take()].map((line) => line.at(-1))).toEqual(["1", "1", "1", "1", "0"]);
    driver.time += 249;
    expect(take().at(-1)).toBe("0");
    driver.time += 1;
    expect(take().at(-1)).toBe("1");
    driver.time += 1000;
    expect(driver.cli("EXISTS r")).toBe("(integer) 0");
  });

  it("never allows more units than the limit plus those regained, in any period", async () => {
    const gaps = fc.array(fc.integer({ min: 0, max: 400 }), { maxLength: 150 });
    await fc.assert(
      fc.property(gaps, fc.integer({ min: 1, max: 7 }), (waits, limit) => {
        const driver = new Driver({ time: 1_000_000 });
        const taken: number[] = [];
        for (const wait of waits) {
          driver.time += wait;
          if (driver.cli(`RATE.TAKE r ${limit} 1000`).startsWith("1) (integer) 1")) taken.push(driver.time);
        }
        for (const [first, from] of taken.entries()) {
          for (const [last, to] of taken.entries()) {
            if (last < first) continue;
            expect(last - first + 1).toBeLessThanOrEqual(limit + Math.floor(((to - from) * limit) / 1000));
          }
        }
      }),
      { numRuns: scaled({ small: 20, all: 40, long: 60 }) },
    );
  });
});

it("a function that an administrator calls cannot change the belongings of others through a timer", () => {
  const driver = new Driver();
  for (const line of [ROOT, "USER.SET bob +@all -@admin"]) driver.cli(line);
  driver.user = "bob";
  for (const line of ["PANEL.SET release VOTERS bob", "TIMER.SET bobs 600000 SET a 1"]) driver.cli(line);
  const state = (): string[] => ["PANEL.VOTERS release", "TIMER.GET bobs"].map((line) => driver.cli(line).slice(0, 12));
  const before = state();
  driver.user = "root";
  for (const command of ["'PANEL.SET', 'release', 'VOTERS', 'eve'", "'TIMER.CANCEL', 'bobs'"]) {
    expect(driver.run("EVAL", `return redis.call('TIMER.SET', 't', 1, ${command})`, "0").kind).not.toBe("error");
    driver.passDeadlines(10);
  }
  expect(state()).toEqual(before);
});

it("the name of a change tells the database and the key, whichever bytes the key begins with", async () => {
  const key = fc.string({ unit: fc.constantFrom("\0", "\x01", "\x0f", "\x10", "\x11", "a"), maxLength: 5 });
  await fc.assert(
    fc.property(fc.constantFrom(0, 1, 15, 16, 17), key, (database, key) => {
      const name = nameOfKey(database, key);
      expect([databaseOf(name), keyOfName(name)]).toEqual([database, key]);
    }),
  );
});

it.each([3, 7, 60, 120, 701])("RATE.TAKE grants a whole limit of %i, which does not divide its window", (limit) => {
  const driver = new Driver();
  expect(driver.cli(`RATE.TAKE all ${limit} 1000 COUNT ${limit}`)).toMatch(/^1\) \(integer\) 1\n/);
  const takes = driver.commit(Array.from({ length: limit + 1 }, () => ["RATE.TAKE", "each", String(limit), "1000"]));
  expect(takes.findIndex((reply) => printReply(reply).startsWith("1) (integer) 0"))).toBe(limit);
});
