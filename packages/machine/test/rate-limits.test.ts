import { atScale } from "@quorate/test-kit";
import { clusterOf, Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import {
  type CommandDefinition,
  fastDigester,
  integer,
  MemoryStore,
  NO_KEYS,
  OK,
  POSTPONED,
  printReply,
  restoreAsNew,
} from "../src/index.ts";
import { Key, VoteDriver } from "./polls/fixtures.ts";

const work: CommandDefinition = {
  name: "WORK",
  arity: 2,
  flags: ["write"],
  keys: NO_KEYS,
  summary: "",
  syntax: "",
  examples: [],
  run({ meter }, [steps]) {
    meter.step(Number(steps));
    return OK;
  },
};
const modules = [moduleOf({ name: "work", title: "", commands: [work] })];
const operator = new Key(1);
const four = clusterOf(4, 1);
const members = four.first.members.map((member, at) => ({ ...member, stake: at === 3 ? 2 : 1 }));
const operators = { keys: [operator.voter.slice(4)], threshold: 1 };
const BYZANTINE = { modules, cluster: { ...four, first: { ...four.first, members }, operators } };

/** Runs a command by a vote of the operators. */
function approve(driver: VoteDriver, line: string): void {
  const opened = driver.cli(`VOTE.OPEN system:operators change 60000 THEN ${line.split(" ").length} ${line}`);
  expect(driver.cli(operator.ballot(driver, Number(opened.replace("(integer) ", "")), "yes"))).toBe("approved");
}

/** Sends a command that costs `steps` from the member `author` every 10 ms for ten seconds. Returns how often it ran. */
function flood(driver: Driver, author: number, steps: number): number {
  driver.author = author;
  let runs = 0;
  for (let at = 0; at < 1000; at++, driver.time += 10) if (driver.run("WORK", String(steps)) !== POSTPONED) runs++;
  return runs;
}

it("a member with the least stake does not lower the step limit of the other members", () => {
  const stakes = members.map((member, at) => ({ ...member, stake: at === 3 ? 1 : 250_000 }));
  const driver = new Driver({ modules, cluster: { ...four, first: { ...four.first, members: stakes } } });
  const replies = [0, 3].map((author) => {
    driver.author = author;
    return printReply(driver.run("WORK", "1000000"));
  });
  expect(replies).toEqual(["OK", expect.stringContaining("limit of 200000 steps")]);
});

it("a member of a restored cluster does not inherit the debt of an old member", () => {
  const old = new Driver(BYZANTINE);
  const store = new MemoryStore();
  expect([old.run("WORK", "1500000"), old.run("WORK", "1")]).toEqual([OK, POSTPONED]);
  old.commit([]);
  restoreAsNew(store, fastDigester, old.snapshot().pieces);
  expect(new Driver({ ...BYZANTINE, store }).run("WORK", "1")).toEqual(OK);
});

it("a member gets its stake's share of the steps, and those of one saved second", () => {
  const runs = [0, 3].map((author) => flood(new Driver(BYZANTINE), author, 100_000));
  expect(runs).toEqual([45, 89]);
});

it("commands that fail at their limit count too", () => {
  expect(flood(new Driver(BYZANTINE), 0, 1e9)).toBe(3);
});

it("a member without steps does not delay the others, also after a restart", () => {
  const store = new MemoryStore();
  const before = new Driver({ ...BYZANTINE, store });
  for (let at = 0; at < 3; at++) expect(before.run("WORK", "199000")).toBe(OK);
  before.machine.flush();
  const after = new Driver({ ...BYZANTINE, store });
  after.author = 1;
  expect(after.run("WORK", "199000")).toBe(OK);
  after.author = 0;
  expect(after.run("SET", "a", "1")).toBe(POSTPONED);
  after.time += 500;
  expect(after.run("SET", "a", "1")).toEqual(OK);
});

it("the shares follow the members by their numbers, also after a restart", () => {
  const driver = new VoteDriver(BYZANTINE);
  approve(driver, "MEMBER.SET r3 STAKE 5 FORCE");
  approve(driver, "MEMBER.REMOVE r1 FORCE");
  const restarted = new Driver({ ...BYZANTINE, store: driver.store, time: driver.time });
  // The stakes are 1, 5 and 2. The removed member has the quarter of no member.
  expect([1, 2, 3, 0].map((author) => flood(restarted, author, 100_000))).toEqual([28, 138, 56, 56]);
});

it("rate limits end with Byzantine mode, and begin with it", () => {
  const driver = new VoteDriver(BYZANTINE);
  expect(flood(driver, 0, 1_000_000)).toBe(5);
  driver.author = 1;
  approve(driver, "MEMBER.FAULTS 2 0 FORCE");
  driver.author = 0;
  driver.run("RESUME");
  expect(flood(driver, 0, 1_000_000)).toBe(1000);
  while (driver.cli(`MEMBER.FAULTS 0 1 FORCE OPERATORS 1 ${operators.keys[0]}`) === "PREPARING") driver.time++;
  expect(flood(driver, 0, 1_000_000)).toBe(5);
});

it("timers share one rate limit, keep their order, and use none of a member", () => {
  const driver = new Driver(BYZANTINE);
  for (let at = 1; at <= 100; at++) driver.run("TIMER.SET", `t${at}`, String(at), "WORK", "100000");
  driver.time += 100;
  expect(flood(driver, 0, 100_000)).toBe(45);
  const isSet = (name: string): boolean => driver.cli(`TIMER.GET ${name}`) !== "(nil)";
  driver.author = 1;
  expect(["t55", "t58"].map(isSet)).toEqual([false, true]);
});

it("plain commands use no rate limit, and crash mode has none", () => {
  const driver = new Driver({ ...BYZANTINE, config: { stepsPerSecond: 1 } });
  expect(driver.commit(Array.from({ length: 100 }, (_, at) => ["SET", `key${at}`, "v".repeat(256)]))).not.toContain(
    POSTPONED,
  );
  expect(flood(new Driver({ modules, cluster: clusterOf(3) }), 0, 100_000)).toBe(1000);
});

it("a member pays for each reply that it requests again from a session", () => {
  const driver = new Driver({ ...BYZANTINE, config: { stepsPerSecond: 50_000 } });
  driver.run("SET", "a", "v".repeat(64_000));
  const session = { id: JSON.parse(driver.cli("SESSION.OPEN")), sequence: 1, acknowledgedUpTo: 0 };
  const replies = driver.apply(new Array(20).fill(encoded(["GET", "a"], { session })));
  expect([replies[1]?.kind, replies.at(-1)]).toEqual(["bulk", POSTPONED]);
});

it.runIf(atScale("all"))("a member pays for a script that a replica may have to compile, not for one in use", () => {
  const options = { ...BYZANTINE, store: new MemoryStore() };
  let driver = new Driver(options);
  const shas = [1, 2, 3].map((number) => {
    driver.time += 10_000;
    return JSON.parse(printReply(driver.run("SCRIPT", "LOAD", `return ${number} --${"x".repeat(700_000)}`)));
  });
  /**
   * Runs the large script with the index `at`, and returns whether the next command of the same member is postponed. That happens
   * if the script has cost more than the allowance that the member can save up under its rate limit.
   */
  const pays = (at: number): boolean => {
    driver.time += 10_000;
    expect(driver.commit([["RESUME"], ["EVALSHA", shas[at], "0"]])[1]).toEqual(integer(at + 1));
    return driver.run("SET", "a", "1") === POSTPONED;
  };
  driver.query(["EVALSHA_RO", shas[0], "0"]);
  expect([0, 1, 0].map(pays)).toEqual([true, true, false]);
  driver.machine.flush();
  driver = new Driver({ ...options, time: driver.time });
  expect([1, 2, 0].map(pays)).toEqual([false, true, true]);
});

it("only a vote of the operators changes the step rate in Byzantine mode, and only within its bounds", () => {
  const driver = new VoteDriver(BYZANTINE);
  const line = "SETTING.SET step-rate 4000000";
  const attempts = [line, `SETTING.SET rate-limit 1000000 step-rate 4000000`, `ONCE id ${line}`];
  for (const attempt of attempts) expect(driver.cli(attempt)).toMatch(/only a vote of the operators/);
  driver.cli(`TIMER.SET later 1 ${line}`);
  driver.cli(`PANEL.SET others VOTERS ${operator.voter}`);
  driver.cli(`VOTE.OPEN others change 60000 THEN 3 ${line}`);
  driver.cli(operator.ballot(driver, 1, "yes"));
  driver.time += 10;
  driver.commit([]);
  expect(driver.cli("SETTING.GET step-rate")).toBe("(integer) 2000000");
  approve(driver, line);
  driver.cli("SETTING.SET rate-limit 1000000");
  expect(driver.cli("SETTING.GET step-rate")).toBe("(integer) 4000000");
  approve(driver, "SETTING.SET step-rate 0");
  expect(["step-rate", "rate-limit"].map((name) => driver.cli(`SETTING.GET ${name}`))).toEqual([
    "(integer) 2000000",
    "(integer) 1000000",
  ]);
  for (const steps of [199_999, 20_000_001])
    expect(new Driver().cli(`SETTING.SET step-rate ${steps}`)).toMatch(/from 200000 to 20000000/);
});

it("the shares, the timers and the step limit follow the step rate, also after a restart or a snapshot", () => {
  const driver = new VoteDriver(BYZANTINE);
  approve(driver, "SETTING.SET step-rate 4000000");
  const snapshot = driver.snapshot();
  const copy = (store: MemoryStore): Driver => {
    const other = new Driver({ ...BYZANTINE, store, time: driver.time });
    other.machine.restore(snapshot.pieces, snapshot);
    return other;
  };
  const store = new MemoryStore();
  copy(store);
  const replicas = [copy(new MemoryStore()), new Driver({ ...BYZANTINE, store, time: driver.time }), driver];
  for (const replica of replicas) {
    for (let at = 1; at <= 200; at++) replica.run("TIMER.SET", `t${at}`, String(at), "WORK", "100000");
    replica.time += 200;
    // Eleven seconds of a fifth of the rate.
    expect(flood(replica, 1, 100_000)).toBe(88);
    replica.author = 2;
    expect(["t110", "t115"].map((name) => replica.cli(`TIMER.GET ${name}`) !== "(nil)")).toEqual([false, true]);
    expect(replica.cli("WORK 4000000")).toContain("limit of 3200000 steps");
  }
  expect(new Set(replicas.map(({ machine }) => machine.digest)).size).toBe(1);
});

it("a new step rate applies from the next commit on, and does not lengthen a debt", () => {
  const driver = new VoteDriver(BYZANTINE);
  driver.cli("VOTE.OPEN system:operators change 60000 THEN 3 SETTING.SET step-rate 200000");
  driver.author = 1;
  // One and a half seconds of the old share, and above the step limit that follows from the new one.
  expect(driver.commit([operator.ballot(driver, 1, "yes").split(" "), ["WORK", "600000"]])[1]).toEqual(OK);
  driver.time += 600;
  expect(driver.cli("WORK 600000")).toContain("limit of 200000 steps");
});
