// A skip covers the repeats of its work.
import { databasePrefix, printReply } from "@quorate/machine";
import { Driver, encoded } from "@quorate/test-kit/driver";
import { describe, expect, it, vi } from "vitest";
import { BACKGROUND_LOADS, DEADLINE_LOADS, hostileUserOf } from "./loads.ts";
import { retryAll, skipKind, skipping } from "./skipping.ts";
import { DUE_MS, MODULES, World } from "./world.ts";

const SKIPPED = /the cluster has skipped this work,/;
const REFUSED = /the cluster has skipped this work before/;
const DAY_MS = 24 * 3_600_000;

/** Applies these commands in one commit that skips the first one, and returns their replies. */
function skipFirst(driver: Driver, ...lines: string[]): readonly string[] {
  let replies = [] as string[];
  let units = 0;
  const apply = () => (replies = driver.commit(lines.map((line) => line.split(" "))).map((reply) => printReply(reply)));
  skipping(driver, () => units++ === 0, apply);
  return replies;
}

describe("a skipped command", () => {
  const FORMS = [
    "INCR n",
    "incr n",
    "ONCE id INCR n",
    "ONCE other PX 5000 TXN.EXEC 0 2 INCR n",
    "TXN.EXEC 1 n 7 2 INCR n",
    "TXN IF MISSING n THEN 2 INCR n",
    "RECEIPT.RUN tag FENCE lock 1 INCR n",
  ];

  it.each(FORMS)("%s is refused in each wrapper, in the same commit and after a restart, without users", (line) => {
    const driver = new Driver();
    const replies = skipFirst(driver, line, ...FORMS);
    const restarted = new Driver({ store: driver.store });
    for (const reply of [...replies, ...FORMS.map((form) => restarted.cli(form))]) expect(reply).toMatch(/has skipped/);
    expect(restarted.cli("INCRBY n 1")).toBe("(integer) 1");
  });

  it("does not make the replicas parse each wrapper of a large transaction", () => {
    const driver = new Driver();
    skipFirst(driver, "INCR n");
    const within = vi.spyOn(driver.machine.commands.get("txn")!, "within");
    driver.cli(`FENCE lock 1 TXN.EXEC 0${" 1 TXN".repeat(100)}`);
    const { length } = within.mock.calls;
    within.mockRestore();
    expect(length).toBe(0);
  });

  it.each([
    ["SET k 1", "SET k 2 PX 5", "SET other 1"],
    ["EVAL return 1 queue token1", `EVALSHA ${"0".repeat(40)} 1 queue token2`, "EVAL return 1 other token1"],
    ["LMPOP 1 k LEFT", "LMPOP 1 k RIGHT", "LMPOP 2 k other LEFT"],
    ["EVAL return 0 a", "eval return 0 a", "EVAL return 0 b"],
    ["PUBLISH news 1", "PUBLISH news 2", "PUBLISH other 1"],
    ["TIMER.SET job 5 INCR n", "TIMER.SET job 6 INCR m", "TIMER.SET other 5 INCR n"],
    ["TIMER.AT job 5 INCR n", "TIMER.AT job 6 INCR m", "TIMER.AT other 5 INCR n"],
    ["ETCD.PUT k 1", "ETCD.PUT k 2", "ETCD.PUT other 1"],
    ["ETCD.DELETE k", "ETCD.DELETE k PREVIOUS", "ETCD.DELETE other"],
    ["ETH.SEND signed", "ETH.SEND signed PARK", "PING"],
    [
      "ETCD.TXN IF 4 txn MOD = 1 THEN 6 TXN ELSE 3 PUT k 1",
      "ETCD.TXN OPERATIONS 9 IF 4 txn MOD = 2 THEN 6 TXN ELSE 3 PUT k 2",
      "ETCD.TXN IF 4 txn MOD = 1 THEN 6 TXN ELSE 3 PUT other 1",
    ],
  ])("%s has the repeat %s, but not %s", (...lines) => {
    const [, repeat, other] = skipFirst(new Driver({ modules: MODULES }), ...lines);
    expect(repeat).toMatch(REFUSED);
    expect(other).not.toMatch(/error/);
  });

  it("is refused only for its user, database and keys", () => {
    const world = new World();
    world.user = "mallory";
    skipFirst(world, "SET ab c");
    expect(world.read("root", "WORK.LIST")).toMatch(/"command".*"SET by mallory"/s);
    expect(world.as("mallory", "SET ab c")).toMatch(REFUSED);
    expect(printReply(world.run(databasePrefix(1), "SET", "ab", "c"))).toBe("OK");
    expect([world.as("mallory", "SET a bc"), world.as("root", "SET ab c")]).toEqual(["OK", "OK"]);
    world.must("root", "USER.DROP mallory");
    world.create("mallory");
    expect(world.as("mallory", "SET ab c")).toBe("OK");
  });

  it("that is a transaction is refused with other revisions, but its single commands are not", () => {
    const driver = new Driver();
    expect(skipFirst(driver, "TXN.EXEC 1 a 1 2 INCR a 2 INCR b", "TXN.EXEC 1 a 9 2 INCR a 2 INCR b", "INCR a")).toEqual(
      [expect.stringMatching(SKIPPED), expect.stringMatching(REFUSED), "(integer) 1"],
    );
  });

  it("gets the reply that its session or ONCE has stored, and they store a refusal", () => {
    const driver = new Driver();
    const id = JSON.parse(driver.cli("SESSION.OPEN")) as string;
    const send = (sequence: number) => [
      printReply(driver.apply([encoded(["INCR", "n"], { session: { id, sequence, acknowledgedUpTo: 0 } })])[0]!),
      driver.cli(`ONCE ${sequence} INCR n`),
    ];
    const stored = send(1);
    const refused = [expect.stringMatching(REFUSED), expect.stringMatching(REFUSED)];
    expect(skipFirst(driver, "ONCE 1 INCR n")).toEqual(["(integer) 2"]);
    expect([send(1), send(2)]).toEqual([stored, refused]);
    expect(driver.cli("WORK.DROP 1")).toMatch(/retry it/);
    expect(driver.cli("WORK.RETRY 1")).toBe("(integer) 1");
    expect([send(2), send(3)]).toEqual([refused, ["(integer) 3", "(integer) 4"]]);
  });

  it("blocks no successor in an ordered session, and neither does its refused repeat", () => {
    const driver = new Driver();
    const id = JSON.parse(driver.cli("SESSION.OPEN")) as string;
    const commands = ["n", "m", "n", "m"].map((key, after) =>
      encoded(["INCR", key], {
        session: { id, sequence: after + 1, acknowledgedUpTo: 0, order: { generation: 0, after } },
      }),
    );
    let units = 0;
    skipping(
      driver,
      () => units++ === 0,
      () => driver.apply(commands),
    );
    expect(driver.cli("GET m")).toBe('"2"');
    const replies = driver.apply(commands).map((reply) => printReply(reply));
    expect(replies).toEqual([
      expect.stringMatching(SKIPPED),
      "(integer) 1",
      expect.stringMatching(REFUSED),
      "(integer) 2",
    ]);
  });

  it("is refused for one day, even in an idle cluster, and then leaves no suspension", () => {
    const driver = new Driver();
    skipFirst(driver, "INCR n");
    driver.passDeadlines(DAY_MS - 1);
    expect(driver.cli("INCR n")).toMatch(REFUSED);
    driver.passDeadlines(1);
    expect([driver.machine.stats.suspended, driver.nextDeadline]).toEqual([0, undefined]);
    expect(driver.cli("INCR n")).toBe("(integer) 1");
  });

  it.each(["WORK.RETRY 9", "WORK.DROP 9", "WORK.LIST", "RESUME"])("%s is not refused", (line) => {
    expect(skipFirst(new Driver(), line, line)[1]).not.toMatch(/error/);
  });

  it("replaces the oldest of 256 suspended commands", () => {
    const driver = new Driver();
    skipKind(driver, "INCR", () => driver.commit(Array.from({ length: 257 }, (_, at) => ["INCR", `n${at}`])));
    expect(driver.machine.stats.suspended).toBe(256);
    expect([driver.cli("INCR n0"), driver.cli("INCR n1")]).toEqual(["(integer) 1", expect.stringMatching(REFUSED)]);
  });
});

describe("a kind of work", () => {
  /** Lets keys of a user expire fatally, and returns the number of skips. */
  function expire(world: World, user: string, count: number): number {
    world.many(user, count, (name) => ["SET", name, "1", "PX", "5"]);
    return skipKind(world, "keys.expiry", () => world.passDeadlines(1000));
  }

  it("costs two skips for 1,000 fatal expiries, and one more for all tenants", () => {
    const world = new World();
    expect(expire(world, "mallory", 1000)).toBe(2);
    expect(world.read("root", "WORK.LIST")).toContain("all without a tenant");
    expect([world.read("mallory", "KEYS", "*"), world.nextDeadline]).toEqual(["(empty array)", undefined]);
    expect([expire(world, "eve", 5), expire(world, "ann", 5)]).toEqual([1, 0]);
    expect(world.read("root", "WORK.LIST")).toContain("all in the cluster");
    world.passDeadlines(2 * DAY_MS);
    world.commit([]);
    expect(world.machine.stats.keys).toBe(1010);
    retryAll(world);
    world.passDeadlines(DUE_MS);
    expect(world.machine.stats).toMatchObject({ keys: 0, suspended: 0 });
  });

  it("is not suspended by skips that are a day apart, and its suspension ends with its tenant", () => {
    const world = new World();
    expire(world, "eve", 1);
    world.passDeadlines(DAY_MS);
    expect(expire(world, "eve", 5)).toBe(2);
    expect(world.read("root", "WORK.LIST")).toMatch(/all of the tenant.*noisy/s);
    for (const line of ["USER.DROP eve", "TENANT.DROP noisy"]) world.must("root", line);
    world.passDeadlines(DUE_MS);
    expect(world.machine.stats.suspended).toBe(0);
  });

  it.each(Object.entries({ ...DEADLINE_LOADS, ...BACKGROUND_LOADS }))(
    "%s costs at most two skips, and one more after a retry without a repair",
    (kind, load) => {
      const world = new World();
      const skips = skipKind(world, kind, () => {
        load.arm(world, hostileUserOf(load), 4);
        world.passDeadlines(DUE_MS);
        retryAll(world);
        world.passDeadlines(DUE_MS);
      });
      expect(skips).toBeLessThanOrEqual(3);
      retryAll(world);
      world.passDeadlines(DUE_MS);
      expect(world.machine.stats.suspended).toBe(0);
    },
  );

  it("that is suspended stops further feeds without a skip, and they start over after the retry", () => {
    const world = new World();
    for (const name of "abcd") world.must("eve", `FEED.CREATE ${name} PREFIX k`);
    const stream = /"([^"]*:d)"/.exec(world.read("eve", "FEED.INFO", "d"))![1]!;
    world.passDeadlines(1000);
    expect(skipKind(world, "change-records", () => world.must("eve", "SET k lost"))).toBe(2);
    expect(world.read("eve", "XRANGE", stream, "-", "+")).not.toContain("lost");
    retryAll(world);
    world.passDeadlines(1000);
    expect(world.read("eve", "XRANGE", stream, "-", "+")).toMatch(/RESET.*lost/s);
  });

  it("that is suspended lets no expired lock or permit pass a fence, even in an idle cluster", () => {
    const driver = new Driver();
    for (const name of "ab") driver.cli(`LOCK.TRY ${name} ann 5`);
    skipKind(driver, "locks.end", () => driver.passDeadlines(5));
    for (const line of ["SEMAPHORE.TRY s 2 ann 200", "SEMAPHORE.TRY s 2 bob 300", "LOCK.TRY c ann 100"])
      driver.cli(line);
    /** After an idle period, only the timestamp of the block has the current time. */
    const sendAfter = (ms: number, line: string): string => {
      driver.passDeadlines(ms);
      const now = driver.time;
      driver.time = driver.machine.time;
      const [reply] = driver.commit([line.split(" ")], now);
      driver.time = now;
      return printReply(reply!);
    };
    expect(sendAfter(99, "FENCE c 5 SET x 1")).toBe("OK");
    expect(sendAfter(1, "FENCE c 5 SET x 1")).toMatch(/FENCED/);
    expect(sendAfter(0, "LOCK.TRY c bob 5000")).toBe("(integer) 6");
    expect(sendAfter(199, "FENCE s 4 SET x 1")).toBe("OK");
    expect(sendAfter(1, "FENCE s 4 SET x 1")).toMatch(/FENCED/);
    expect(sendAfter(0, "SEMAPHORE.EXTEND s 4 5000")).toMatch(/FENCED/);
    expect(sendAfter(0, "FENCE s 4 SET x 1")).toMatch(/FENCED/);
    expect(new Driver({ store: driver.store }).machine.nextDeadline).toBe(driver.nextDeadline);
    driver.cli("LOCK.RELEASE c 6");
    expect(driver.nextDeadline).toBeUndefined();
  });

  it("is retried although its suspension has left no session free", () => {
    const driver = new Driver({ config: { sessionsPerUserMax: 3 } });
    for (const _ of [1, 2, 3]) driver.cli("SESSION.OPEN TIMEOUT 5");
    skipKind(driver, "replies.idle", () => driver.passDeadlines(1000));
    expect(driver.cli("SESSION.OPEN")).toMatch(/limit of 3 sessions/);
    expect(driver.cli("WORK.RETRY 1 2 3")).toBe("(integer) 3");
    driver.passDeadlines(1000);
    expect(driver.machine.stats.sessions).toBe(0);
  });
});
