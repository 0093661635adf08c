import { type DriveOptions, Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { DEFAULT_CONFIG, POSTPONED } from "../src/index.ts";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
const ONE = "(integer) 1";
const TWO = "(integer) 2";

/**
 * Returns a test driver for a state machine with three users, and a function that runs a command as one of them. `ann` and `bob`
 * access the same keys, whereas `cat` belongs to a tenant.
 */
function withUsers(options: DriveOptions = {}): { driver: Driver; as: (user: string, line: string) => string } {
  const driver = new Driver(options);
  const as = (user: string, line: string): string => {
    driver.user = user;
    return driver.cli(line);
  };
  as("", "TENANT.SET shop");
  for (const user of [`root HASH ${HASH} +@all`, "ann +@all", "bob +@all", "cat +@all TENANT shop"])
    expect(as("", `USER.SET ${user}`)).toBe("OK");
  return { driver, as };
}

describe("ONCE", () => {
  it("applies each id of each user once until it expires, and then leaves no record", async () => {
    const request = fc.record({
      user: fc.constantFrom("ann", "bob", "cat"),
      id: fc.constantFrom("a", "b"),
      by: fc.constantFrom(1, 2),
      keepMs: fc.constantFrom(1, 10, 100),
      afterMs: fc.constantFrom(0, 1, 9, 50),
    });
    const property = fc.property(fc.array(request, { maxLength: 30 }), (requests) => {
      const { as, driver } = withUsers();
      const kept = new Map<string, { by: number; reply: string; until: number }>();
      const sums = { shared: 0, tenant: 0 };
      for (const { afterMs, by, id, keepMs, user } of requests) {
        driver.passDeadlines(afterMs);
        let first = kept.get(user + id);
        if (first === undefined || first.until <= driver.time) {
          const sum = (sums[user === "cat" ? "tenant" : "shared"] += by);
          kept.set(user + id, (first = { by, reply: `(integer) ${sum}`, until: driver.time + keepMs }));
        }
        const reply = as(user, `ONCE ${id} PX ${keepMs} INCRBY n ${by}`);
        if (first.by === by) expect(reply).toBe(first.reply);
        else expect(reply).toContain("was used for another command");
      }
      as("cat", "DEL n");
      driver.passDeadlines(100);
      expect(driver.entries().filter(([key]) => /^x|replies\./.test(key))).toEqual([]);
      expect(driver.machine.stats.tenants[0]!.bytes).toBe(0);
    });
    await fc.assert(property, { numRuns: 30 });
  });

  it("keeps an id for ten minutes by default, also after FLUSHALL and a restart", () => {
    const before = new Driver();
    before.cli("ONCE a INCRBY n 2");
    before.cli("FLUSHALL");
    const driver = new Driver({ store: before.store, time: before.time + 599_999 });
    expect([driver.cli("ONCE a incrby n 2"), driver.cli("INCR n")]).toEqual([TWO, ONE]);
    driver.passDeadlines(1);
    expect(driver.cli("ONCE a INCRBY n 2")).toBe("(integer) 3");
  });

  it("repeats an error, so a delayed attempt cannot succeed later", () => {
    const driver = new Driver();
    expect(driver.cli("ONCE a FENCE door 1 INCR n")).toContain("FENCED");
    expect(driver.cli("LOCK.TRY door ann 1000")).toBe(ONE);
    expect(driver.cli("ONCE a FENCE door 1 INCR n")).toContain("FENCED");
    expect(driver.cli("ONCE b FENCE door 1 INCR n")).toBe(ONE);
  });

  it("runs transactions and scripts, but not inside of them", () => {
    const driver = new Driver();
    for (const line of ["ONCE a TXN THEN 2 INCR n", "ONCE b EVAL \"return redis.call('INCR', 'n')\" 0"])
      expect(driver.cli(line)).toBe(driver.cli(line));
    for (const line of ["TXN THEN 4 ONCE c INCR n", "ONCE d ONCE d INCR n", "ONCE e USER.SET ann +@all"])
      expect(driver.cli(line)).toContain("cannot be run inside");
    expect(driver.cli("GET n")).toBe('"2"');
  });

  it("treats the same words in another database as another command", () => {
    const driver = new Driver();
    driver.cli("ONCE a INCR n");
    expect(JSON.stringify(driver.run("\0\x01", "ONCE", "a", "INCR", "n"))).toContain("another command");
  });

  it("gives a new user no id of a removed user with the same name", () => {
    const { as } = withUsers();
    as("root", "SET secret classified");
    as("ann", "ONCE a GET secret");
    as("root", "USER.DROP ann");
    as("root", "USER.SET ann +@session");
    expect(as("ann", "ONCE a GET secret")).toContain("NOPERM");
  });

  it("refuses new ids above the quota of a user, and still repeats replies", () => {
    const { as, driver } = withUsers({ config: { ...DEFAULT_CONFIG, recordBytesPerUserMax: 150 } });
    expect([as("ann", "ONCE a PX 5 INCR n"), as("ann", "ONCE b INCR n")]).toEqual([ONE, TWO]);
    expect(as("ann", "ONCE c INCR n")).toMatch(/^\(error\) OOM .* 150 bytes/);
    expect([as("ann", "ONCE a INCR n"), as("bob", "ONCE c INCR n")]).toEqual([ONE, "(integer) 3"]);
    driver.passDeadlines(5);
    expect(as("ann", "ONCE c INCR n")).toBe("(integer) 4");
  });

  it("counts for the bytes of a tenant, and its ids end with the tenant", () => {
    const { as, driver } = withUsers();
    as("root", "TENANT.SET shop BYTES 150");
    expect(as("cat", "ONCE a PING")).toBe("PONG");
    expect(as("cat", "ONCE b PING")).toContain("OOM");
    as("root", "USER.DROP cat");
    expect(as("root", "TENANT.DROP shop")).toBe(ONE);
    driver.passDeadlines(DEFAULT_CONFIG.onceKeepMs);
    expect(driver.entries().filter(([key]) => /^(x|qt)|replies\./.test(key))).toEqual([]);
  });

  it("repeats replies and removes keys at maxmemory", () => {
    const driver = new Driver();
    driver.cli("ONCE a INCR n");
    driver.cli("SETTING.SET memory-limit 1 noeviction");
    expect(driver.cli("ONCE b INCR n")).toContain("OOM");
    expect([driver.cli("ONCE a INCR n"), driver.cli("ONCE c DEL n")]).toEqual([ONE, ONE]);
  });

  it("undoes a command whose reply is too large to keep", () => {
    const driver = new Driver();
    driver.run("RPUSH", "list", "x".repeat(DEFAULT_CONFIG.onceReplyBytesMax));
    expect(driver.cli("ONCE a LPOP list")).toContain("so the command is undone");
    driver.cli("LPUSH list short");
    expect(driver.cli("ONCE a LPOP list")).toContain("so the command is undone");
    expect(driver.cli("LLEN list")).toBe(TWO);
  });

  it.each([
    ["steps", { stepsPerCommand: 2000 }],
    ["memory", { recordBytesPerCommand: 20_000 }],
    ["replies", { replyBytesMax: 20_000 }],
  ])("repeats the error of the limit of %s, so a delayed attempt cannot succeed", (_, config) => {
    const { as } = withUsers({ config });
    const script =
      "for i = 1, redis.call('GET', 'n') do redis.call('SET', i, string.rep('x', 500)) redis.call('GET', i) end";
    const line = `ONCE a EVAL "${script}" 0`;
    for (const user of ["ann", "cat"]) {
      as(user, "SET n 100");
      const error = as(user, line);
      expect(error).toMatch(/^\(error\) .*(exceeds|larger)/);
      as(user, "SET n 1");
      expect([as(user, line), as(user, "EXISTS 1")]).toEqual([error, "(integer) 0"]);
    }
  });

  it("repeats a reply even if the user has too few steps for the retry", () => {
    const { as } = withUsers();
    const line = `ONCE a SET k ${"x".repeat(1_000_000)}`;
    expect(as("ann", line)).toBe("OK");
    expect(as("root", "USER.SET ann STEPS 20000")).toBe("OK");
    expect(as("ann", line)).toBe("OK");
  });

  it("leaves the id of a postponed command unused", () => {
    const driver = new Driver({ config: { stepsPerCommit: 1000 } });
    const once = (id: string) => ["ONCE", id, "EVAL", "for i = 1, 500 do redis.call('INCR', 'n') end", "0"];
    expect(driver.commit([once("a"), once("b")])[1]).toBe(POSTPONED);
    driver.commit([once("b")]);
    expect(driver.cli("GET n")).toBe('"1000"');
  });

  it("closes an unused id with another command", () => {
    const driver = new Driver();
    expect(driver.cli("ONCE a PING")).toBe("PONG");
    expect(driver.cli("ONCE a INCR n")).toContain("was not applied");
  });

  it.each([
    ['ONCE "" PING', "1 to 256 bytes"],
    [`ONCE ${"x".repeat(257)} PING`, "1 to 256 bytes"],
    ["ONCE a PX 0 PING", "from 1 ms to 30 days"],
    ["ONCE a PX 5", "syntax error"],
  ])("refuses invalid arguments (%#)", (line, error) => expect(new Driver().cli(line)).toContain(error));
});

it("ONCE applies an id once across the first ACL SETUSER, which makes its client the user default", () => {
  const driver = new Driver();
  const pay = "ONCE pay PX 60000 INCR balance";
  expect([driver.cli(pay), driver.cli("USER.RULES web on")]).toEqual([ONE, "OK"]);
  driver.user = "default";
  expect(driver.cli(pay)).toBe(ONE);
});
