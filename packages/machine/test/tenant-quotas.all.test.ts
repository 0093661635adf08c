// Tenants that try to exceed their quotas.
import { type DriveOptions, Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { tenantPrefix } from "../src/index.ts";
import { Key } from "./polls/fixtures.ts";

/**
 * Creates the tenant `shop` with these quotas in a new state machine, and returns a test driver that sends its commands as `ann`,
 * a user of that tenant.
 */
function withTenant(quotas: string, options?: DriveOptions): Driver {
  const driver = new Driver(options);
  for (const line of [`TENANT.SET shop ${quotas}`, "USER.RULES root", "USER.SET ann +@all TENANT shop"])
    expect(driver.cli(line)).toBe("OK");
  driver.user = "ann";
  return driver;
}

const sizeOf = (driver: Driver): number =>
  driver.entries().reduce((sum, [key, record]) => sum + key.length + record.length, 0);

describe("a quota of bytes", () => {
  const QUOTA = 20_000;
  const voters = Array.from({ length: 100 }, (_, at) => new Key(at).voter);
  const FILLINGS: Readonly<Record<string, (at: number) => readonly (readonly string[])[]>> = {
    panels: (at) => [["PANEL.SET", `p${at}`, "VOTERS", ...voters]],
    "the voters that votes keep": () => [
      ["PANEL.SET", "p", "VOTERS", ...voters],
      ["VOTE.OPEN", "p", "s", "9"],
    ],
    "the scripts of EVAL_RO": (at) => [["EVAL_RO", `return ${at} --${"x".repeat(5000)}`, "0"]],
    ballots: (at) => [
      ["PANEL.SET", "p", "VOTERS", "ann"],
      ["VOTE.OPEN", "p", "s", "9", "AGREE"],
      ["VOTE.CAST", String(at + 1), "ann", "x".repeat(4096)],
    ],
  };

  it.each(Object.entries(FILLINGS))("bounds %s, and releases them", (_, filling) => {
    const driver = withTenant(`BYTES ${QUOTA}`);
    for (let at = 0; at < 30; at++) driver.commit(filling(at));
    expect(driver.machine.stats.tenants[0]!.bytes).toBeGreaterThan(QUOTA / 2);
    expect(sizeOf(driver)).toBeLessThan(3 * QUOTA);
    driver.commit([["SCRIPT", "FLUSH"], ...["", ...Array(30).keys()].map((at) => ["PANEL.DROP", `p${at}`])]);
    driver.passDeadlines(2 * 24 * 3_600_000);
    // Only the counters of panels and votes stay.
    expect(driver.recordsOf("scripts", "votes").filter((key) => !/^c[a-z]+$/.test(key))).toEqual([]);
    expect(driver.machine.stats.tenants[0]!.bytes).toBeLessThan(400);
  });

  it("is not exceeded by the key of a session", () => {
    const driver = withTenant(`BYTES ${QUOTA}`);
    expect(driver.run("SESSION.OPEN", "KEY", "x".repeat(3 * QUOTA)).kind).toBe("error");
  });
});

describe("a quota of steps", () => {
  /** A script that uses as many steps as the tenant's quota allows in several seconds. */
  const LOOP = "for i = 1, 100000 do end";

  it("serves a tenant whose clients repeat their refused commands", () => {
    const driver = withTenant("STEPS 1000");
    let served = 0;
    for (let second = 0; second < 5; second++, driver.time += 1000)
      served = driver.commit(Array(600).fill(["SET", "a", "1"])).filter(({ kind }) => kind !== "error").length;
    expect(served).toBeGreaterThan(10);
  });

  it("serves the first write after an idle period, when log time is behind", () => {
    const driver = withTenant("STEPS 1000");
    driver.run("EVAL", LOOP, "0");
    expect(driver.commit([["INCR", "a"]], driver.time + 600_000)).toMatchObject([{ kind: "integer" }]);
  });

  it("keeps the order of late timers, and writes none of them again", () => {
    const driver = withTenant("STEPS 1000");
    const timers = ["d", "c", "b", "a"].map((name, at) => [
      "TIMER.SET",
      name,
      String(10 + at),
      "APPEND",
      "order",
      name,
    ]);
    driver.commit([...timers, ["EVAL", LOOP, "0"]]);
    const records = (): unknown => driver.entries().filter(([, record]) => record.includes("APPEND"));
    const before = records();
    driver.passDeadlines(100);
    expect(records()).toEqual(before);
    driver.user = "";
    driver.run(tenantPrefix(16), "TIMER.CANCEL", "c");
    driver.user = "ann";
    driver.passDeadlines(100_000);
    expect([driver.cli("GET order"), driver.nextDeadline]).toEqual(['"dba"', undefined]);
  });

  it("bounds the commands of votes that expire and open the next one", () => {
    const driver = withTenant("STEPS 1000");
    const script = `${LOOP} redis.call('incr', 'n') redis.call('vote.open', 'p', 's', 1, 'ELSE', 4, 'EVAL', ARGV[1], 0, ARGV[1])`;
    driver.cli("PANEL.SET p VOTERS ann");
    driver.run("VOTE.OPEN", "p", "s", "1", "ELSE", "4", "EVAL", script, "0", script);
    driver.passDeadlines(50);
    expect(driver.query(["GET", "n"])).toMatchObject({ value: "1" });
    driver.user = "default";
    driver.cli("TENANT.SET shop STEPS 1001");
    driver.user = "ann";
    driver.passDeadlines(1000);
    expect(driver.query(["GET", "n"])).toMatchObject({ value: "2" });
  });

  it("leaves no late deadline behind when the tenant is removed", () => {
    const driver = withTenant("STEPS 1000");
    for (const line of ["PANEL.SET p VOTERS ann", "VOTE.OPEN p s 5", "TIMER.SET t 5 PING", `EVAL "${LOOP}" 0`])
      driver.cli(line);
    driver.passDeadlines(10);
    driver.user = "default";
    for (const line of ["USER.DROP ann CASCADE", "TENANT.DROP shop"]) expect(driver.cli(line)).toBe("(integer) 1");
    driver.passDeadlines(2000);
    expect(driver.entries().filter(([key]) => /^(x|y[wj]|o|qt)/.test(key))).toEqual([]);
  });
});

it("the timestamp of a block does not lift a quota of steps", () => {
  const driver = withTenant("STEPS 100");
  const load = Array.from({ length: 2000 }, (_, at) => ["SET", `k${at}`, "v"]);
  expect(driver.commit(load, 2 ** 47).at(-1)).toMatchObject({ text: expect.stringMatching(/^QUOTA/) });
});
