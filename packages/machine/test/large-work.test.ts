// A commit runs one large command, and postpones further ones.
import { clusterOf, Driver, encoded } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { byteString, integer, OK, POSTPONED, printReply, type Reply } from "../src/index.ts";

type Words = readonly string[];

const config = { stepsPerCommand: 30_000, stepsPerCommit: 2000 };
/** Returns a script command that uses about this many steps, and counts its runs in the key `runs`. */
const work = (steps: number): Words => [
  "EVAL",
  `for i = 1, ${10 * steps} do end return redis.call('INCR', 'runs')`,
  "0",
];
const LARGE = work(5000);
const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

/** Applies one commit that has one block for each list of commands, each from a different author. Returns the replies by block. */
function commitOf({ machine, time }: Driver, ...blocks: readonly (readonly Words[])[]): readonly (readonly Reply[])[] {
  const groups = blocks.map((block, author) => ({
    author,
    timestamp: time,
    payload: block.map((words) => encoded(words)),
  }));
  return machine.apply({ index: machine.index + 1, time, chainDigest: "" }, groups).replies;
}

describe("a commit", () => {
  it("leaves the whole commit budget to the other commands after a large one", () => {
    expect(new Driver({ config }).commit([LARGE, work(1500)])).toEqual([integer(1), integer(2)]);
  });

  it("postpones a second large command and the later commands of its author, until RESUME, also after a restart", () => {
    const driver = new Driver({ config });
    const incr = ["INCR", "n"];
    expect(commitOf(driver, [LARGE], [LARGE, incr], [incr])).toEqual([
      [integer(1)],
      [POSTPONED, POSTPONED],
      [integer(1)],
    ]);
    const restarted = new Driver({ config, store: driver.store });
    expect(commitOf(restarted, [["RESUME"]], [incr, ["RESUME"], LARGE, incr])[1]).toEqual([
      POSTPONED,
      OK,
      integer(2),
      integer(2),
    ]);
  });

  it("keeps the number of a postponed command free", () => {
    const driver = new Driver({ config });
    const id = JSON.parse(driver.cli("SESSION.OPEN"));
    const numbered = encoded(LARGE, { session: { id, sequence: 1, acknowledgedUpTo: 0 } });
    expect(driver.apply([encoded(LARGE), numbered])[1]).toBe(POSTPONED);
    expect(driver.apply([numbered, numbered])).toEqual([integer(2), integer(2)]);
  });

  it("keeps the parts of a postponed command", () => {
    const driver = new Driver({ config });
    const whole = byteString(encoded(LARGE));
    const last = ["PART", "x", "1", "2", whole.slice(9)];
    expect(driver.commit([["PART", "x", "0", "2", whole.slice(0, 9)], LARGE, last])[2]).toBe(POSTPONED);
    expect(driver.run(...last)).toEqual(integer(2));
  });

  it("lets large commands and a large timer that sets itself again take turns", () => {
    const driver = new Driver({ config });
    const script =
      "for i = 1, 50000 do end redis.call('INCR', 'ticks') redis.call('TIMER.SET', 't', 1, 'EVAL', ARGV[1], 0, ARGV[1])";
    driver.run("EVAL", script, "0", script);
    const attempt = (): string => {
      driver.time += 1;
      // A replica submits the command again some commits after its postponement.
      driver.commit([]);
      driver.time += 1;
      return driver.run(...LARGE) === POSTPONED ? "postponed" : "ran";
    };
    expect(Array.from({ length: 4 }, attempt)).toEqual(["postponed", "ran", "postponed", "ran"]);
    expect(driver.cli("GET ticks")).toBe('"8"');
  });

  it("runs one large timer, and leaves the others to later commits", () => {
    const driver = new Driver({ config });
    for (const name of ["a", "b", "c"]) driver.run("TIMER.SET", name, "10", ...LARGE);
    driver.time += 10;
    expect([1, 2, 3, 4].map(() => driver.cli("GET runs"))).toEqual(['"1"', '"2"', '"3"', '"3"']);
  });

  it("fails a timer that reads too much, so that later timers run", () => {
    const driver = new Driver({ config: { readBytesPerCommit: 200_000 } });
    for (const key of ["a", "b", "c"]) driver.run("SET", key, "x".repeat(100_000));
    driver.cli("TIMER.SET first 1 MGET a b c");
    driver.cli("TIMER.SET second 2 INCR runs");
    driver.time += 2;
    driver.commit([]);
    expect(driver.cli("GET runs")).toBe('"1"');
  });

  it("does not postpone a command in parts for the replies that it acknowledges", () => {
    const driver = new Driver({ config: { readBytesPerCommit: 200_000 } });
    for (const key of ["a", "b"]) driver.run("SET", key, "x".repeat(100_000));
    const id = JSON.parse(driver.cli("SESSION.OPEN"));
    driver.apply([encoded(["PING"], { session: { id, sequence: 1, acknowledgedUpTo: 0 } })]);
    const whole = encoded(["MGET", "a", "b"], { session: { id, sequence: 2, acknowledgedUpTo: 1 } });
    expect(driver.run("PART", "x", "0", "1", byteString(whole)).kind).toBe("array");
  });

  it("postpones retries of a session after it has read enough kept replies", () => {
    const driver = new Driver({ config: { readBytesPerCommit: 25_000 } });
    const id = JSON.parse(driver.cli("SESSION.OPEN"));
    const retry = encoded(["EVAL", "return ('x'):rep(10000)", "0"], {
      session: { id, sequence: 1, acknowledgedUpTo: 0 },
    });
    driver.apply([retry]);
    expect(driver.apply([retry, retry, retry, retry]).map((reply) => reply === POSTPONED)).toEqual([
      false,
      false,
      false,
      true,
    ]);
  });
});

describe("the step limit", () => {
  it("is what a rate limit allows in four seconds in Byzantine mode, until an administrator sets it", () => {
    const limits = (driver: Driver): string => driver.cli("SETTING.GET step-limit").replace(/\D+\(integer\)|\n2/g, "");
    expect(limits(new Driver())).toBe("1 5000000 0");
    expect(limits(new Driver({ cluster: clusterOf(4, 1) }))).toBe("1 2000000 0");
    const driver = new Driver({ cluster: clusterOf(50, 1) });
    expect(limits(driver)).toBe("1 200000 0");
    driver.run("SETTING.SET", "step-limit", "300000");
    expect(driver.run(...work(250_000))).toEqual(integer(1));
    driver.time += 10_000;
    const restarted = new Driver({ cluster: clusterOf(50, 1), store: driver.store, time: driver.time });
    expect(limits(restarted)).toBe("1 300000 300000");
    expect(driver.cli("SETTING.SET step-limit 10")).toContain("from 20000 to 20000000");
  });

  it("of a user holds for commands, reads and timers, and never exceeds that of the cluster", () => {
    const driver = new Driver();
    const endless = ["EVAL_RO", "while true do end", "0"];
    driver.run("SETTING.SET", "step-limit", "50000");
    driver.run("USER.SET", "root", "HASH", HASH, "+@all", "STEPS", "90000");
    driver.run("USER.SET", "ann", "+@all", "STEPS", "20000");
    driver.user = "ann";
    for (const reply of [driver.run(...endless), driver.query(endless) as Reply])
      expect(printReply(reply)).toMatch(/limit of 20000 steps for this user.*USER\.SET/);
    driver.run("TIMER.SET", "t", "1", ...work(30_000));
    driver.time++;
    expect(driver.cli("GET runs")).toBe("(nil)");
    driver.run("USER.SET", "ann", "STEPS", "0");
    for (driver.user of ["ann", "root"])
      expect(printReply(driver.run(...endless))).toMatch(/limit of 50000 steps.*SETTING\.SET/);
  });
});

describe("a large command", () => {
  it.each([
    ["a script without calls", work(150_000)],
    ["a script with calls", ["EVAL", "for i = 1, 10000 do redis.call('DBSIZE') end", "0"]],
  ])("is reported once while it runs: %s", (_, words) => {
    const driver = new Driver();
    let reports = 0;
    driver.machine.onLongCommand = () => reports++;
    driver.commit([LARGE, words]);
    expect(reports).toBe(1);
  });

  it("pays memory for the records that it reads, and not for those that it has replaced", () => {
    const driver = new Driver({ config: { recordBytesPerCommand: 3_000_000 } });
    const keys = Array.from({ length: 2000 }, (_, n) => `k${n}`);
    driver.commit(keys.map((key) => ["SET", key, "x".repeat(3900)]));
    expect(printReply(driver.run("EXISTS", ...keys))).toContain("3000000 bytes of records");
    const script = "for i = 1, 5000 do redis.call('HSET', 'h', i % 200, i .. ('x'):rep(50)) end return 1";
    expect(driver.run("EVAL", script, "0")).toEqual(integer(1));
  });

  it("pays memory for the key of each change, because the change log keeps it", () => {
    const driver = new Driver({ config: { recordBytesPerCommand: 3_000_000 } });
    const script = "for i = 1, 5000 do redis.call('SET', KEYS[1], ARGV[1]) end return 1";
    const long = "x".repeat(1000);
    expect(driver.run("EVAL", script, "1", "short", long)).toEqual(integer(1));
    expect(printReply(driver.run("EVAL", script, "1", long, "short"))).toContain("3000000 bytes of records");
  });
});
