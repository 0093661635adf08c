// The audit log in the state machine.
import { createHash } from "node:crypto";
import { bytesOf } from "@quorate/machine";
import { clusterOf, type DriveOptions, Driver, splitLine } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

const HASH = "scrypt$15$8$1$c2FsdA$U0VDUkVU";
const TOKEN = "5ec4e7".padEnd(64, "0");

interface Entry {
  readonly [field: string]: unknown;
  readonly args: readonly string[];
}

function linesOf(driver: Driver, trail: string, first = 0): string[] {
  const lines: string[] = [];
  let cursor = String(first);
  do {
    const answer = driver.machine.query(["AUDIT.READ", trail, cursor].map(bytesOf), 0);
    const [next, page] = (
      answer as unknown as { reply: { items: [{ value: number }, { items: { value: string }[] }] } }
    ).reply.items;
    lines.push(...page.items.map(({ value }) => Buffer.from(value, "latin1").toString()));
    cursor = String(next.value);
  } while (cursor !== "0");
  return lines;
}

const entriesOf = (driver: Driver, trail: string, first = 0): Entry[] =>
  linesOf(driver, trail, first).map((line) => JSON.parse(line));

const summaries = (driver: Driver, trail: string): string[] =>
  entriesOf(driver, trail).map(({ args, command, database, outcome, user, via }) =>
    [user || "-", via, database, command, ...args, outcome].join(" "),
  );

/**
 * Returns a test driver for a state machine with two users. The driver sends its commands as `root`, who may run all commands.
 * The user `ann` may run all commands except those for administration.
 */
function withUsers(options: DriveOptions = {}): Driver {
  const driver = new Driver({ cluster: clusterOf(3), ...options });
  driver.cli(`USER.SET root HASH ${HASH} +@all`);
  driver.cli(`USER.SET ann TOKENHASH ${TOKEN} +@all -@admin`);
  driver.user = "root";
  return driver;
}

function runAs(driver: Driver, user: string, ...lines: readonly string[]): void {
  driver.user = user;
  for (const line of lines) driver.cli(line);
}

function pass(driver: Driver, ms: number): void {
  driver.time += ms;
  driver.commit([]);
}

describe("the audit log", () => {
  it("records administration with user, member, time and outcome, by every path", () => {
    const driver = withUsers();
    driver.author = 1;
    runAs(
      driver,
      "root",
      "SETTING.SET step-limit 0",
      `EVAL "return redis.call('SETTING.SET', 'memory-limit', 0, 'allkeys-lru')" 0`,
      "TIMER.SET later 10 SETTING.SET memory-limit 0 noeviction",
      "TXN THEN 4 SETTING.SET memory-limit 5 noeviction 2 INCRBY a",
      "TXN THEN 4 SETTING.SET memory-limit 5 noeviction 3 INCRBY a b",
      "PANEL.SET ops VOTERS ann",
      "PANEL.GRANT ops 1 THRESHOLD ALL OPENER root +@write",
      "MEMBER.SET r3 STAKE 2 FORCE",
    );
    pass(driver, 10);
    runAs(driver, "root", "VOTE.OPEN ops rule 1000 THEN 3 AUDIT.RULE ADD é*");
    runAs(driver, "ann", "VOTE.CAST 1 ann yes");
    runAs(driver, "root", "VOTE.OPEN ops voters 1000 THEN 5 PANEL.SET ops VOTERS ann root");
    runAs(driver, "ann", "VOTE.CAST 2 ann yes");
    const key = "03".repeat(32);
    expect(summaries(driver, "admin")).toEqual([
      "- client 0 USER.SET root HASH (hidden) +@all ok",
      "- client 0 USER.SET ann TOKENHASH (hidden) +@all -@admin ok",
      "root client 0 SETTING.SET step-limit 0 ok",
      "root client 0 PANEL.GRANT ops 1 THRESHOLD ALL OPENER root +@write ok",
      "root client 0 MEMBER.SET r3 STAKE 2 FORCE ok",
      `- cluster 0 MEMBERS - member r3 stake 1 key ${key} + member r3 stake 2 key ${key} ok`,
      "root timer 0 SETTING.SET memory-limit 0 noeviction ok",
      "root vote 0 AUDIT.RULE ADD é* ok",
      "root vote 0 PANEL.SET ops VOTERS ann root ok",
    ]);
    expect(summaries(driver, "refused")).toContainEqual(
      expect.stringMatching(/^root script 0 SETTING.SET memory-limit ERR/),
    );
    const entries = entriesOf(driver, "admin");
    expect(entries[2]).toMatchObject({ trail: "admin", number: 3, member: "r2", time: 1_000_000, commit: 3 });
    expect(entries.at(-1)).toMatchObject({ panel: "ops", member: "", time: 1_000_010 });
  });

  it("records each administrative write of the command table, or its refusal", () => {
    const { commands } = new Driver().machine;
    const administrative = [...commands.values()].filter(
      ({ flags }) => flags.includes("admin") && flags.includes("write"),
    );
    const unrecorded = administrative.filter(({ examples, name }) => {
      const driver = new Driver();
      for (const { run } of examples) driver.cli(run);
      return ![...entriesOf(driver, "admin"), ...entriesOf(driver, "refused")].some(({ command }) => command === name);
    });
    // Replicas write these.
    expect(
      unrecorded
        .map(({ name }) => name)
        .sort()
        .join(" "),
    ).toBe(
      "AUDIT.REFUSED BACKUP.DUE EVICTION.TOUCH LEVEL.SUPPORT MEMBER.DEAD MEMBER.DIRECTORY MEMBER.JOIN MEMBER.READY PART RESUME SUBSCRIBERS.DOUBT SUBSCRIBERS.REPORT",
    );
  });

  it("records the changes of chosen keys by every path, and none that was undone", () => {
    const driver = withUsers();
    driver.commit(["AUDIT.RULE ADD p:*", "SET p:0 SECRET", "AUDIT.RULE ADD q DB 1", "SET q SECRET"].map(splitLine));
    runAs(
      driver,
      "ann",
      ...["MULTI", "HSET p:1 SECRET SECRET", "LPOP p:1", "SET other SECRET", "EXEC"],
      "TXN THEN 3 SET p:2 SECRET 2 LPOP p:2",
      `EVAL "return redis.call('RENAME', 'other', 'p:3')" 0`,
      "RENAME p:3 other",
      "SET p:\x01 SECRET PX 5",
      "TIMER.SET p:timer 10 DEL p:0",
      "COPY q q DB 1",
    );
    pass(driver, 10);
    runAs(driver, "ann", "SWAPDB 0 1", "FLUSHALL");
    runAs(driver, "root", "AUDIT.RULE DEL p:*", "SET p:0 SECRET");
    expect(summaries(driver, "keys")).toEqual([
      "root client 0 set p:0 ok",
      "ann client 0 hset p:1 ok",
      "ann script 0 rename_to p:3 ok",
      "ann client 0 rename_from p:3 ok",
      "ann client 0 set p:\\x01 ok",
      "ann client 1 copy_to q ok",
      "- cluster 0 expired p:\\x01 ok",
      "ann timer 0 del p:0 ok",
      "ann client 0 swapdb ok",
      "ann client 1 flushdb ok",
      "ann client 0 flushall ok",
    ]);
  });

  it("records each key that an example of a command changes", () => {
    const unrecorded = new Set<string>();
    const driver = new Driver();
    const dumps = (): Map<string, string> => {
      const keys = driver.query(["KEYS", "*"]) as unknown as { items: { value: string }[] };
      const dumpOf = (key: string): string =>
        JSON.stringify(["DUMP", "PEXPIRETIME"].map((name) => driver.query([name, key])));
      return new Map(keys.items.map(({ value }) => [value, dumpOf(value)]));
    };
    driver.cli("AUDIT.RULE ADD *");
    for (const { examples, flags } of driver.machine.commands.values()) {
      if (!flags.includes("write") || flags.includes("admin")) continue;
      driver.cli("FLUSHALL");
      for (const { run } of examples) {
        const before = dumps();
        const known = driver.machine.stats.audit.keys.last;
        driver.cli(run);
        const after = dumps();
        const added = entriesOf(driver, "keys", known + 1);
        for (const key of [...before.keys(), ...after.keys()]) {
          if (before.get(key) !== after.get(key) && !added.some(({ args: [name = key] }) => name === key))
            unrecorded.add(splitLine(run)[0]!);
        }
      }
    }
    expect([...unrecorded]).toEqual([]);
  });

  it("records refusals, also inside commands that are undone, and no secret", () => {
    const driver = withUsers();
    runAs(driver, "root", "AUDIT.RULE ADD p:*", `USER.SET bob HASH ${HASH} +@hash HASH ${HASH} +@scripting`);
    runAs(
      driver,
      "root",
      "USER.SET bob PASWORD SECRET",
      `USER.SET ${TOKEN} WRONG`,
      "USER.DROP root",
      "AUDIT.REFUSED ann 0 SET",
    );
    runAs(driver, "ann", `USER.SET ann HASH ${HASH} +@admin`, "TIMER.SET t 1 SETTING.SET memory-limit 1 noeviction");
    runAs(
      driver,
      "ann",
      `EVAL "redis.call('SET', 'p:1', 1) redis.call('SETTING.SET', 'memory-limit', 1, 'noeviction')" 0`,
    );
    runAs(driver, "bob", "SET p:2 SECRET", "SET other SECRET", `EVAL "redis.call('SET', 'p:3', 1)" 0`);
    expect(summaries(driver, "refused").map((line) => line.replace(/ \w+\.\w+$/, ""))).toEqual([
      "root client 0 USER.SET bob ERR",
      "root client 0 USER.SET ERR",
      "root client 0 USER.DROP root ERR",
      "root client 0 AUDIT.REFUSED ann NOPERM",
      "ann client 0 USER.SET ann NOPERM",
      "ann client 0 SETTING.SET memory-limit NOPERM",
      "ann script 0 SETTING.SET memory-limit ERR",
      "bob client 0 SET p:2 NOPERM",
      "bob script 0 SET p:3 ERR",
    ]);
    expect(["admin", "keys", "refused", "flushes"].flatMap((trail) => linesOf(driver, trail)).join()).not.toMatch(
      /SECRET|scrypt|5ec4e7/,
    );
  });

  it("trims each trail alone, and limits the refusals of one user", () => {
    const driver = withUsers({ config: { auditTrailBytesMax: 30 * 256 } });
    driver.cli("AUDIT.RULE ADD *");
    const admin = linesOf(driver, "admin");
    driver.user = "ann";
    for (let round = 0; round < 10; round++)
      driver.commit(
        Array(10)
          .fill([
            ["INCR", "n"],
            ["SETTING.SET", "step-limit", "0"],
          ])
          .flat(),
      );
    runAs(driver, "root", "USER.DROP root");
    expect(linesOf(driver, "admin")).toEqual(admin);
    expect(driver.machine.stats.audit).toMatchObject({
      keys: { first: 71, last: 100 },
      refused: { first: 1, last: 21 },
    });
    expect(driver.recordsOf("audit").filter((key) => key.startsWith("ek"))).toHaveLength(30);
    driver.time += 60_000;
    runAs(driver, "ann", "SETTING.SET step-limit 0");
    expect(driver.machine.stats.audit.refused.last).toBe(22);

    driver.user = "root";
    const [base = "", head] = driver
      .cli("AUDIT.HEAD")
      .match(/[0-9a-f]{64}/g)!
      .slice(2);
    const next = (hash: string, line: string): string =>
      createHash("sha256").update(hash, "hex").update(line).digest("hex");
    expect(linesOf(driver, "keys").reduce(next, base)).toBe(head);
  });

  it("has the same digests on a machine that restarts after each commit", () => {
    const lines = ["AUDIT.RULE ADD a*", "SET a 1", "TXN THEN 3 AUDIT.RULE DEL a* 2 LPOP a", "SET a 2", "USER.DROP"];
    lines.push(
      "MEMBER.SET r3 STAKE 2 FORCE",
      "AUDIT.RULE DEL a*",
      "TXN THEN 3 AUDIT.RULE ADD a* 2 LPOP a",
      "SET a 3",
      "USER.DROP",
    );
    const steady = new Driver({ cluster: clusterOf(3) });
    let restarted = new Driver({ cluster: clusterOf(3) });
    for (const line of lines) {
      restarted = new Driver({ cluster: clusterOf(3), store: restarted.store });
      expect([restarted.cli(line), restarted.machine.digest]).toEqual([steady.cli(line), steady.machine.digest]);
    }
    expect(entriesOf(steady, "keys")).toHaveLength(2);
  });
});

it("the trail flushes records each flush and each SWAPDB without a rule, except those of a tenant", () => {
  const driver = withUsers();
  runAs(driver, "root", "TENANT.SET shop", "USER.SET clerk +@all TENANT shop");
  runAs(driver, "clerk", "FLUSHALL");
  runAs(driver, "ann", "FLUSHALL", "KEYS *", "SWAPDB 0 1", `EVAL "return redis.call('FLUSHDB')" 0`, "FLUSHALL x");
  expect(summaries(driver, "flushes")).toEqual([
    "ann client 0 FLUSHALL ok",
    "ann client 0 SWAPDB 0 1 ok",
    "ann script 0 FLUSHDB ok",
  ]);
});

it("a user that may flush displaces no entry of administration", () => {
  const driver = withUsers({ config: { auditTrailBytesMax: 30 * 256 } });
  const admin = linesOf(driver, "admin");
  runAs(driver, "ann", `EVAL "for _ = 1, 100 do redis.call('FLUSHDB') end" 0`);
  expect(linesOf(driver, "admin")).toEqual(admin);
  expect(driver.machine.stats.audit.flushes).toEqual({ first: 71, last: 100 });
  expect(driver.machine.stats.lastFlush).toMatchObject({ number: 100, commit: driver.machine.index });
});
