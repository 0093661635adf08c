import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { tenantPrefix } from "../src/index.ts";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

/**
 * Creates the tenant `shop` with these quotas in a new state machine, and returns a test driver that sends its commands as `ann`,
 * a user of that tenant.
 */
function withTenant(quotas = ""): Driver {
  const driver = new Driver();
  for (const line of [
    `TENANT.SET shop ${quotas}`,
    `USER.SET root HASH ${HASH} +@all`,
    "USER.SET ann +@all TENANT shop",
  ])
    expect(driver.cli(line)).toBe("OK");
  driver.user = "ann";
  return driver;
}

function asRoot(driver: Driver, line: string): string {
  const { user } = driver;
  driver.user = "root";
  const reply = driver.cli(line);
  driver.user = user;
  return reply;
}

const bytesOf = (driver: Driver): number => driver.machine.stats.tenants[0]!.bytes;
const LIBRARY = "\"#!lua name=lib\\nredis.register_function('one', function() return 1 end)\"";

describe("a tenant", () => {
  it("has only database 0, and FLUSHALL concerns only its own side", () => {
    const driver = withTenant();
    asRoot(driver, "SET a root");
    driver.cli("SET a ann");
    for (const line of ["MOVE a 1", "COPY a b DB 1", "SWAPDB 0 1", "EVAL \"return redis.call('select', 1)\" 0"])
      expect(driver.cli(line)).toContain("out of range");
    expect(driver.cli("EVAL \"redis.call('select', 0) return redis.call('get', 'a')\" 0")).toBe('"ann"');
    asRoot(driver, "FLUSHALL");
    expect(driver.cli("GET a")).toBe('"ann"');
    asRoot(driver, "SET a root");
    driver.cli("FLUSHALL");
    expect([driver.cli("GET a"), asRoot(driver, "GET a")]).toEqual(["(nil)", '"root"']);
  });

  it("never administers, and its user cannot move", () => {
    const driver = withTenant();
    for (const line of [
      "USER.LIST",
      "TENANT.SET shop KEYS 0",
      "SETTING.SET step-limit 0",
      "SESSION.LIST",
      "SETTING.GET memory-limit",
    ])
      expect(driver.cli(line)).toContain("NOPERM");
    expect(asRoot(driver, "USER.SET root TENANT shop")).toContain("cannot change its tenant");
    asRoot(driver, "USER.SET ann RESET +@all");
    asRoot(driver, "USER.RULES ann reset on +@all");
    expect(driver.cli("USER.LIST")).toContain("NOPERM");
  });

  it("runs its timers and votes in its own database, and sees only its own changes", () => {
    const driver = withTenant();
    for (const user of ["ann", "root"]) {
      driver.user = user;
      driver.cli(`TIMER.SET job 10 SET timed ${user}`);
      driver.cli(`PANEL.SET ops VOTERS ${user}`);
      expect(driver.cli(`VOTE.OPEN ops subject 10 ELSE 3 SET voted ${user}`)).toBe("(integer) 1");
    }
    driver.passDeadlines(20);
    for (const user of ["ann", "root"]) {
      driver.user = user;
      expect(driver.cli("MGET timed voted")).toBe(`1) "${user}"\n2) "${user}"`);
      const names = [...driver.cli("CHANGES.READ 1").matchAll(/3\) "(.*)"/g)].map(([, name]) => name);
      expect(names).toEqual(["vote:1", "timed", "job", "voted", "vote:1"]);
    }
  });

  it("cannot be imitated by a key, a timer or a channel with its prefix", () => {
    const driver = withTenant();
    driver.user = "root";
    const name = `${tenantPrefix(16)}a`;
    for (const words of [
      ["SET", name, "1"],
      ["TIMER.SET", name, "1", "DBSIZE"],
      ["PUBLISH", name, "1"],
    ])
      expect(JSON.stringify(driver.run(...words))).toContain("reserved");
  });

  it("leaves no record behind when it is removed", () => {
    const driver = withTenant("STEPS 100000000");
    const kinds = (): string =>
      [...new Set(driver.entries().map(([key]) => key.slice(0, key[0] === "y" ? 2 : 1)))].join();
    driver.commit(Array.from({ length: 600 }, (_, at) => ["TIMER.SET", `t${at}`, "999999999", "DBSIZE"]));
    for (const line of ["SET a 1 EX 99999", "LOCK.TRY l me 50", 'SCRIPT LOAD "return 1"', `FUNCTION LOAD ${LIBRARY}`])
      expect(driver.cli(line)).not.toContain("error");
    driver.cli("PANEL.SET ops VOTERS ann");
    driver.cli("VOTE.OPEN ops subject 50 ELSE 3 SET a 2");
    driver.user = "root";
    expect(driver.cli("TENANT.DROP shop")).toContain("remove its users first");
    expect(["USER.DROP ann CASCADE", "TENANT.DROP shop"].map((line) => driver.cli(line))).toEqual([
      "(integer) 1",
      "(integer) 1",
    ]);
    driver.passDeadlines(1000);
    expect([kinds(), driver.kindsOfRecords(), driver.miscounted()]).toEqual(["!,a,l,m,q,u,yc", ["audit"], []]);
    expect([driver.machine.stats.keys, driver.machine.scrub()]).toEqual([0, true]);
    driver.cli("TENANT.SET shop");
    expect(driver.cli("TENANT.GET shop")).toContain("2) (integer) 17");
  });
});

describe("a quota", () => {
  it("of keys refuses a whole command, also in a script, and lets the tenant change and delete keys", () => {
    const driver = withTenant("KEYS 2");
    expect(driver.cli("MSET a 1 b 2 c 3")).toContain("OOM the tenant may have 2 keys");
    expect([driver.cli("SADD a x y"), driver.cli("SET b 1")]).toEqual(["(integer) 2", "OK"]);
    for (const line of ["SMOVE a c x", "LOCK.TRY c me 10", "EVAL \"return redis.call('set', 'c', 1)\" 0"])
      expect(driver.cli(line)).toContain("OOM");
    asRoot(driver, "TENANT.SET shop KEYS 1");
    expect(["SET b 2", "DEL a", "DBSIZE"].map((line) => driver.cli(line))).toEqual([
      "OK",
      "(integer) 1",
      "(integer) 1",
    ]);
  });

  it("of bytes counts values, scripts, timers and votes, and all of them are released", () => {
    const driver = withTenant("BYTES 3000");
    const text = "x".repeat(7000);
    driver.cli("PANEL.SET ops VOTERS ann");
    const ofPanel = bytesOf(driver);
    for (const line of [
      `SET a ${text}`,
      `SCRIPT LOAD --${text}`,
      `TIMER.SET t 1 ECHO ${text}`,
      `VOTE.OPEN ops s 1 THEN 2 ECHO ${text}`,
    ])
      expect(driver.cli(line)).toContain("OOM the tenant may store 3000 bytes");
    expect(bytesOf(driver)).toBe(ofPanel);
    for (const line of [
      "SET a 1",
      'EVAL "return 1" 0',
      `FUNCTION LOAD ${LIBRARY}`,
      "TIMER.SET t 5 DEL a",
      "VOTE.OPEN ops s 5 KEEP 5",
    ]) {
      const before = bytesOf(driver);
      driver.cli(line);
      expect(bytesOf(driver), line).toBeGreaterThan(before);
    }
    for (const line of ["SCRIPT FLUSH", "FUNCTION FLUSH", "PANEL.DROP ops"]) driver.cli(line);
    driver.passDeadlines(100);
    // The counters of panels and votes stay, so that no id is used again.
    expect(driver.kindsOfRecords()).toEqual(["audit", "votes"]);
    expect(driver.recordsOf("votes")).toEqual(["cexpired", "cid", "crevision", "croster"]);
    expect([bytesOf(driver), driver.miscounted()]).toEqual([319, []]);
  });

  const LOOP = "for i = 1, 30000 do end";

  it("of steps refuses commands and reads until time has paid for the earlier ones", () => {
    const driver = withTenant("STEPS 1000");
    expect(driver.run("EVAL", LOOP, "0").kind).toBe("null");
    expect(driver.cli("SET a 1")).toContain("QUOTA the tenant has used its 1000 steps per second");
    expect(asRoot(driver, "SET a 1")).toBe("OK");
    expect([0, 1].map(() => (driver.query(["EVAL_RO", LOOP, "0"]) as { kind: string }).kind)).toEqual([
      "null",
      "error",
    ]);
    driver.time += 60_000;
    expect([driver.cli("SET a 1"), driver.query(["EXISTS", "a"])]).toEqual(["OK", { kind: "integer", value: 1 }]);
  });

  it("of steps makes timers late, and loses none", () => {
    const driver = withTenant("STEPS 1000");
    driver.commit([0, 1, 2].map((at) => ["TIMER.SET", `t${at}`, "1", "EVAL", `${LOOP} redis.call('incr', 'n')`, "0"]));
    driver.passDeadlines(100);
    expect(driver.query(["GET", "n"])).toMatchObject({ value: "1" });
    driver.passDeadlines(200_000);
    expect(driver.cli("GET n")).toBe('"3"');
  });
});

it("timers that set themselves again for a past time do not stop the deadlines of another tenant", () => {
  const driver = withTenant();
  for (const line of ["TIMER.SET job 1000 SET done 1", "LOCK.TRY lock first 1000", "LOCK.WAIT lock second 60000 60000"])
    driver.cli(line);
  for (const line of ["TENANT.SET noisy", "USER.SET eve +@all TENANT noisy"]) asRoot(driver, line);
  driver.user = "eve";
  const again = "redis.call('TIMER.AT', ARGV[1], 1, 'EVAL', ARGV[2], 0, ARGV[1], ARGV[2])";
  const names = Array.from({ length: driver.machine.config.timersPerCommit + 100 }, (_, at) => `t${at}`);
  driver.commit(names.map((name) => ["TIMER.SET", name, "1", "EVAL", again, "0", name, again]));
  expect(driver.cli("TIMER.GET t0")).toContain("EVAL");
  for (let second = 0; second < 3; second++) {
    driver.time += 1000;
    driver.commit([]);
  }
  driver.user = "ann";
  expect(driver.query(["GET", "done"])).toEqual({ kind: "bulk", value: "1" });
  expect(JSON.stringify(driver.query(["LOCK.HOLDER", "lock"]))).toContain("second");
});
