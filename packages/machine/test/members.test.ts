import { createHash } from "node:crypto";
import { toHex } from "@quorate/core";
import { SEED } from "@quorate/test-kit";
import { clusterOf, type DriveOptions, Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { POSTPONED } from "../src/accounts/postponed.ts";
import { OK } from "../src/base/reply.ts";
import { restoreAsNew } from "../src/machine-snapshot.ts";
import { cryptographicDigester } from "../src/store/cryptographic-digester.ts";
import { fastDigester } from "../src/store/digester.ts";
import { Digests } from "../src/store/digests.ts";
import { LargeHashes } from "../src/store/large-hashes.ts";
import { MemoryStore } from "../src/store/memory-store.ts";
import { MovingContent } from "../src/store/moving-content.ts";
import { Key, VoteDriver } from "./polls/fixtures.ts";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
const DIRECTORY = "d1".repeat(16);
const key = (byte: number): string => byte.toString(16).padStart(2, "0").repeat(32);
const signature = (byte: number): string => key(byte).repeat(2);
const TOKEN = 200;

const invite = (name: string, rest = ""): string => `MEMBER.INVITE ${name} ${key(TOKEN)} ${rest}`;
const join = (name: string, byte: number, token = TOKEN): string =>
  `MEMBER.JOIN ${name} ${key(byte)} host:9000 ${signature(token)} ${signature(byte)}`;
const ready = (name: string, byte: number, { index, time }: Pick<Driver["machine"], "index" | "time">): string =>
  `MEMBER.READY ${name} ${DIRECTORY} ${index} ${time} ${signature(byte)}`;

const three = (options: DriveOptions = {}): Driver => new Driver({ cluster: clusterOf(3), ...options });

function describeEpoch({ machine: { membership } }: Driver): string {
  const { epoch, fault, members } = membership;
  return `${epoch}: ${members.map(({ name, number }) => `${name}#${number}`).join(" ")}; ${fault.crash} ${fault.byzantine}`;
}

function add(driver: Driver, name: string, byte: number, rest = ""): string {
  for (const line of [invite(name, rest), join(name, byte)]) driver.cli(line);
  return driver.cli(ready(name, byte, driver.machine));
}

describe("a new member", () => {
  it("counts only after its promotion, and raises the crash bound", () => {
    const driver = three();
    for (const line of [invite("r4"), join("r4", 4)]) expect(driver.cli(line)).toBe("(integer) 3");
    expect(describeEpoch(driver)).toBe("0: r1#0 r2#1 r3#2; 1 0");
    expect(driver.cli(ready("r4", 4, driver.machine))).toBe("(integer) 1");
    expect(driver.machine.membership.start).toBe(driver.machine.index);
    add(driver, "r5", 5);
    expect(describeEpoch(driver)).toBe("2: r1#0 r2#1 r3#2 r4#3 r5#4; 2 0");
  });

  it.each([
    {
      commits: 16,
      ms: 2001,
      reply: "(error) ERR the joining member 'r4' lacks 17 commits; it asks again when it has caught up",
    },
    { commits: 15, ms: 3_600_000, reply: "(integer) 1" },
    { commits: 100, ms: 2000, reply: "(integer) 1" },
  ])("gets $reply if $commits commits and $ms ms have followed its state", ({ commits, ms, reply }) => {
    const driver = three();
    for (const line of [invite("r4"), join("r4", 4)]) driver.cli(line);
    const request = ready("r4", 4, driver.machine);
    for (let nth = 0; nth < commits; nth++) driver.cli("MEMBER.CANCEL none");
    driver.time += ms;
    expect(driver.cli(request)).toBe(reply);
  });

  it("takes the name and the stake of the member that it replaces, but not its number", () => {
    const driver = three();
    driver.cli("MEMBER.SET r2 STAKE 2 FORCE");
    add(driver, "r2", 9, "REPLACE r2");
    expect(describeEpoch(driver)).toBe("2: r1#0 r3#2 r2#3; 1 0");
    expect(driver.machine.membership.members[2]).toMatchObject({ stake: 2, directory: DIRECTORY });
  });

  it("needs a token that is genuine, unused and not expired, and may repeat its own command", () => {
    const driver = three();
    driver.cli(invite("r4", "TTL 1000"));
    expect(driver.cli(join("r4", 4, 99))).toMatch(/NOPERM the signature of the token/);
    expect(driver.cli(join("r4", 1))).toMatch(/belongs to 'r1'/);
    expect([driver.cli(join("r4", 4)), driver.cli(join("r4", 4))]).toEqual(["(integer) 3", "(integer) 3"]);
    expect(driver.cli(join("r4", 5))).toMatch(/used, cancelled or expired/);
    expect(driver.cli(ready("r4", 5, driver.machine))).toMatch(/NOPERM the signature of the learner/);
    driver.cli(invite("r5", "TTL 1000"));
    driver.time += 1000;
    expect(driver.cli(join("r5", 5))).toMatch(/used, cancelled or expired/);
    expect(driver.machine.membership.learners).toHaveLength(1);
  });
});

describe("a spare", () => {
  function withSpare(size = 3): Driver {
    const driver = new Driver({ cluster: clusterOf(size) });
    for (const line of [invite("s", "SPARE 1000"), join("s", 9)]) driver.cli(line);
    return driver;
  }

  function report(driver: Driver, author: number, dead: string, spare = `s ${DIRECTORY}`): string {
    driver.author = author;
    return driver.cli(`MEMBER.DEAD ${signature(author + 1)} ${spare} ${driver.time + 2000} ${dead}`);
  }

  it("changes places with a member that a quorum reports, and the stakes and bounds stay", () => {
    const driver = withSpare(5);
    driver.cli("MEMBER.SET r5 STAKE 2 FORCE");
    expect([0, 0, 1, 2].map((author) => report(driver, author, author === 1 ? "3 4" : "4"))).not.toContain(
      "(integer) 2",
    );
    expect(report(driver, 3, "4")).toBe("(integer) 2");
    expect(describeEpoch(driver)).toBe("2: r1#0 r2#1 r3#2 r4#3 s#5; 2 0");
    expect(driver.machine.membership).toMatchObject({ spares: [4], learners: [{ name: "r5", spareAfterMs: 1000 }] });
    expect(driver.machine.membership.members[4]).toMatchObject({ stake: 2, directory: DIRECTORY });
  });

  it.each<[string, (driver: Driver) => unknown]>([
    ["the first report is old", (driver) => (driver.time += 5000)],
    ["the first report is withdrawn by a later one", (driver) => report(driver, 0, "1")],
    ["the first report names another disk", (driver) => report(driver, 0, "2", `s ${"e2".repeat(16)}`)],
    ["an operator has invited a successor", (driver) => driver.cli(invite("r3", "REPLACE r3"))],
    ["it is cancelled", (driver) => driver.cli("MEMBER.CANCEL s")],
  ])("gets no seat if %s", (_, between) => {
    const driver = withSpare();
    report(driver, 0, "2");
    between(driver);
    report(driver, 1, "2");
    expect(describeEpoch(driver)).toBe("0: r1#0 r2#1 r3#2; 1 0");
  });

  it("gets no seat by a report that another member has signed, or that is late", () => {
    const driver = withSpare();
    report(driver, 0, "2");
    driver.author = 1;
    expect(driver.cli(`MEMBER.DEAD ${signature(1)} s ${DIRECTORY} ${driver.time + 2000} 2`)).toMatch(/NOPERM/);
    expect(driver.cli(`MEMBER.DEAD ${signature(2)} s ${DIRECTORY} ${driver.time - 1} 2`)).toBe("(integer) 0");
    expect(report(driver, 1, "2")).toBe("(integer) 1");
  });

  it("cannot promote itself, and its own report does not count", () => {
    const driver = withSpare();
    expect(driver.cli(ready("s", 9, driver.machine))).toMatch(/no joining member 's'/);
    expect(report(driver, 3, "2")).toMatch(/only a member/);
  });
});

describe("a change of the members", () => {
  it.each([
    ["MEMBER.REMOVE r1", /lowers the tolerance from 1 stopped and 0 Byzantine members to 0 and 0/],
    ["MEMBER.SET r1 STAKE 5", /lowers the tolerance/],
    ["MEMBER.REMOVE r9", /no member 'r9'; the members are r1, r2, r3/],
    ["MEMBER.FAULTS 2 0", /need 5 members, but the cluster would have 3/],
    ["MEMBER.WINDOW 0", /range/],
    ["MEMBER.WINDOW 33", /range/],
    ["MEMBER.SET r1 STAKE 2147483647 FORCE", /stakes may add up/],
    ["MEMBER.SET r1 ADDRESS host", /host:port/],
    [`MEMBER.SET r1 KEY ${key(2)} ${signature(2)}`, /belongs to 'r2'/],
    [`MEMBER.SET r1 KEY ${key(7)} ${signature(1)}`, /NOPERM the signature of the key/],
    [invite("r1"), /is a member already/],
    [invite("r4", "STAKE 1 STAKE 1"), /syntax/],
  ])("%s is refused and changes nothing", (line, error) => {
    const driver = three();
    const before = driver.machine.membership;
    expect(driver.cli(line)).toMatch(error);
    expect(driver.machine.membership).toBe(before);
  });

  it("makes one epoch with the other changes of its commit", () => {
    const driver = new Driver({ cluster: clusterOf(5) });
    driver.commit(["r1", "r2"].map((name) => ["MEMBER.REMOVE", name, "FORCE"]));
    expect(describeEpoch(driver)).toBe("1: r3#2 r4#3 r5#4; 1 0");
  });

  it("is undone with its transaction", () => {
    const driver = three();
    driver.cli("TXN THEN 3 MEMBER.REMOVE r1 FORCE 3 MEMBER.REMOVE r9 FORCE");
    expect(describeEpoch(driver)).toBe("0: r1#0 r2#1 r3#2; 1 0");
  });

  it("needs the category admin or a rule for the command, and no script can make it", () => {
    const driver = three();
    driver.cli(`USER.SET root HASH ${HASH} +@all`);
    driver.cli("USER.SET ann +@read +@write");
    driver.cli("USER.SET bob +member.remove");
    expect(driver.cli(`EVAL "return redis.call('MEMBER.REMOVE', 'r1', 'FORCE')" 0`)).toMatch(/not allowed from script/);
    driver.user = "ann";
    expect(driver.cli("MEMBER.REMOVE r1 FORCE")).toMatch(/NOPERM/);
    driver.user = "bob";
    expect(driver.cli("MEMBER.REMOVE r1 FORCE")).toBe("(integer) 1");
  });

  it("survives FLUSHALL, and is no part of a backup", () => {
    const driver = three();
    driver.cli("MEMBER.REMOVE r1 FORCE");
    driver.cli("FLUSHALL");
    expect(describeEpoch(driver)).toBe("1: r2#1 r3#2; 0 0");
    const store = new MemoryStore();
    restoreAsNew(store, fastDigester, driver.snapshot().pieces);
    expect(describeEpoch(three({ store }))).toBe("0: r1#0 r2#1 r3#2; 1 0");
  });
});

it("a restored cluster grants no fencing token that the old cluster has granted after the backup", () => {
  const old = three();
  const store = new MemoryStore();
  old.cli("SET k v");
  restoreAsNew(store, fastDigester, old.snapshot().pieces);
  const tokenOf = (driver: Driver, key: string): number => Number(/\d+/.exec(driver.cli(`LOCK.TRY ${key} me 1000`)));
  const lost = ["a", "b"].map((key) => tokenOf(old, key));
  expect(tokenOf(three({ store }), "b")).toBeGreaterThan(Math.max(...lost));
});

it("a later restore has higher fencing tokens, whichever backup of any earlier cluster it takes", async () => {
  const restore = fc.record({ from: fc.nat(), afterMs: fc.integer({ min: 1, max: 1e9 }) });
  await fc.assert(
    fc.property(fc.array(restore, { maxLength: 5 }), (restores) => {
      const clusters = [three()];
      const tokenOf = (driver: Driver): number =>
        Number(/\d+/.exec(driver.cli(`LOCK.TRY k${clusters.length} me 1000`)));
      let now = Date.UTC(2027, 0);
      let highest = tokenOf(clusters[0]!);
      for (const { afterMs, from } of restores) {
        const store = new MemoryStore();
        restoreAsNew(store, fastDigester, clusters[from % clusters.length]!.snapshot().pieces, (now += afterMs));
        clusters.push(three({ store }));
        const token = tokenOf(clusters.at(-1)!);
        expect(token).toBeGreaterThan(highest);
        highest = token;
      }
    }),
    { numRuns: 20 },
  );
});

it("no invitation or learner of crash mode gets a seat in Byzantine mode", () => {
  const driver = new Driver({ cluster: clusterOf(4) });
  for (const line of [invite("early", "STAKE 1000 FORCE"), join("early", 9), invite("late", "STAKE 1000 FORCE")])
    expect(driver.cli(line)).toMatch(/^\(integer\)/);
  while (driver.cli(`MEMBER.FAULTS 0 1 FORCE OPERATORS 1 ${new Key(1).voter.slice(4)}`) === "PREPARING") driver.time++;
  expect(driver.machine.membership).toMatchObject({ fault: { byzantine: 1 }, invitations: [], learners: [] });
});

it("a member records only its own directory, even while its commands are postponed", () => {
  const before = three({ config: { stepsPerCommand: 30_000, stepsPerCommit: 2_000 } });
  before.author = 1;
  const large = ["EVAL", "for i = 1, 50000 do end", "0"];
  before.commit([large, large, large]);
  const driver = three({ store: before.store });
  driver.author = 1;
  const replies = driver.commit([
    ["SET", "a", "1"],
    ["MEMBER.DIRECTORY", DIRECTORY, signature(2)],
  ]);
  expect(replies).toEqual([POSTPONED, OK]);
  expect(driver.machine.membership.members.map(({ directory }) => directory)).toEqual(["", DIRECTORY, ""]);
  expect(driver.machine.membership.epoch).toBe(0);
});

it("a window and more than 16 members exclude each other", () => {
  const [full, larger] = [16, 17].map((members) => new Driver({ cluster: clusterOf(members) }));
  expect(full!.cli("MEMBER.WINDOW 2")).toBe("(integer) 1");
  expect(full!.cli(`MEMBER.INVITE r99 ${toHex(new Uint8Array(32).fill(99))}`)).toMatch(/at most 16 members/);
  expect(larger!.cli("MEMBER.WINDOW 2")).toMatch(/at most 16 members/);
});

describe("a change of the fault model", () => {
  const cryptographic = cryptographicDigester((bytes) => createHash("sha256").update(bytes).digest());
  const four = (store?: MemoryStore): Driver =>
    new Driver({ cluster: clusterOf(4), otherDigester: cryptographic, ...(store && { store }) });
  const ENTER = `MEMBER.FAULTS 0 1 OPERATORS ALL ${toHex(new Uint8Array(32).fill(9))}`;

  it("begins its epoch only when all records have cryptographic hashes", () => {
    const driver = four();
    driver.commit(Array.from({ length: 3_000 }, (_, at) => ["SET", `k${at}`, "v"]));
    let attempts = 1;
    while (driver.cli(ENTER) === "PREPARING") attempts += 1;
    expect(attempts).toBeGreaterThan(3);
    expect(describeEpoch(driver)).toBe("1: r1#0 r2#1 r3#2 r4#3; 0 1");
    expect(driver.machine.digest).toHaveLength(64);
    expect(driver.cli("MEMBER.FAULTS 1 0 FORCE")).toMatch(/only a vote of the operators/);
  });

  it("is refused with a window, and Byzantine mode refuses a window", () => {
    const driver = four();
    expect([driver.cli("MEMBER.WINDOW 8"), driver.cli("MEMBER.SET r1 ADDRESS a:1")]).toEqual([
      "(integer) 1",
      "(integer) 2",
    ]);
    expect([driver.machine.membership.window, driver.cli(ENTER)]).toEqual([8, expect.stringMatching(/has no window/)]);
    driver.cli("MEMBER.WINDOW 1");
    while (driver.cli(ENTER) === "PREPARING") driver.time++;
    expect([driver.machine.membership.fault.byzantine, driver.cli("MEMBER.WINDOW 8")]).toEqual([
      1,
      expect.stringMatching(/has no window/),
    ]);
  });

  it("remembers no hashes of large values, because until its end they are the values themselves", () => {
    const driver = four();
    driver.commit(Array.from({ length: 2_000 }, (_, at) => ["SET", `k${at}`, "v"]));
    driver.cli(ENTER);
    const keep = vi.spyOn(LargeHashes.prototype, "keep");
    onTestFinished(() => keep.mockRestore());
    driver.run("SET", "large", "x".repeat(100_000));
    expect(keep.mock.calls.length).toBe(0);
  });

  it("gives equal digests with writes, restarts and snapshots at any step", async () => {
    const step = fc.record({
      writes: fc.array(fc.tuple(fc.constantFrom("SET", "DEL", "RPUSH"), fc.nat(2_500)), { maxLength: 20 }),
      next: fc.constantFrom("nothing", "restart", "snapshot"),
    });
    const property = fc.property(fc.array(step, { minLength: 7, maxLength: 7 }), (steps) => {
      const steady = four();
      let disturbed = four();
      const apply = (commands: readonly (readonly string[])[]): void => {
        for (const driver of [steady, disturbed]) {
          driver.time = driver.machine.time + 200;
          driver.commit(commands);
        }
      };
      apply(Array.from({ length: 2_500 }, (_, at) => ["SET", `k${at}`, "v"]));
      apply([ENTER.split(" ")]);
      for (const { next, writes } of steps) {
        apply(writes.map(([name, at]) => (name === "DEL" ? [name, `k${at}`] : [name, `k${at}`, "w".repeat(3 * at)])));
        if (next === "restart") disturbed = four(disturbed.store as MemoryStore);
        if (next === "snapshot") {
          const { pieces, ...expected } = disturbed.snapshot();
          disturbed = four();
          disturbed.machine.restore(pieces, expected);
        }
        expect(disturbed.machine.digest).toBe(steady.machine.digest);
      }
      expect(steady.machine.digest).toHaveLength(64);
      expect([steady.machine.scrub(), disturbed.machine.scrub()]).toEqual([true, true]);
    });
    await fc.assert(property, { numRuns: 2, seed: SEED });
  });
});

describe("the removal of a key in crash mode", () => {
  const cryptographic = cryptographicDigester((bytes) => createHash("sha256").update(bytes).digest());
  const four = (store?: MemoryStore): Driver =>
    new Driver({ cluster: clusterOf(4), otherDigester: cryptographic, ...(store && { store }) });
  const isCryptographic = ({ machine }: Driver): boolean => machine.digest.length === 64;
  const fill = (driver: Driver, valueBytes: number): void =>
    void driver.commit(Array.from({ length: 3_000 }, (_, at) => ["SET", `k${at}`, "v".repeat(valueBytes)]));
  const finishWork = (driver: Driver): void => {
    while (driver.machine.nextDeadline === driver.machine.time + 1) driver.commit([]);
  };

  /**
   * The kinds of membership change. Each entry prepares its change, and returns a function that attempts the change and returns
   * the reply.
   */
  const CHANGES: Readonly<Record<string, (driver: Driver) => () => string>> = {
    removal: (driver) => () => driver.cli("MEMBER.REMOVE r4"),
    rotation: (driver) => () => driver.cli(`MEMBER.SET r4 KEY ${key(9)} ${signature(9)}`),
    replacement(driver) {
      for (const line of [invite("r4", "REPLACE r4"), join("r4", 9)]) driver.cli(line);
      return () => driver.cli(ready("r4", 9, driver.machine));
    },
  };

  it.each(Object.keys(CHANGES))(
    "a %s ends the epoch at once with a cryptographic digest if the state is small",
    (name) => {
      const driver = four();
      fill(driver, 1);
      expect(CHANGES[name]!(driver)()).toBe("(integer) 1");
      expect([isCryptographic(driver), driver.machine.scrub()]).toEqual([true, true]);
      finishWork(driver);
      expect([isCryptographic(driver), driver.machine.scrub()]).toEqual([false, true]);
    },
  );

  it.each(Object.keys(CHANGES))("a %s waits until ordinary commits have hashed a large state", (name) => {
    let driver = four();
    fill(driver, 1_000);
    CHANGES[name]!(driver);
    const atOnce = vi.spyOn(Digests.prototype, "moveAtOnce");
    onTestFinished(() => atOnce.mockRestore());
    let attempts = 1;
    for (; CHANGES[name]!(driver)() === "PREPARING"; attempts++) {
      expect(describeEpoch(driver)).toBe("0: r1#0 r2#1 r3#2 r4#3; 1 0");
      driver.machine.flush();
      driver = four(driver.store as MemoryStore);
    }
    expect(attempts).toBeGreaterThan(1);
    expect([driver.machine.membership.epoch, atOnce.mock.calls.length]).toEqual([1, 0]);
    expect([isCryptographic(driver), driver.machine.scrub()]).toEqual([true, true]);
    finishWork(driver);
    expect([isCryptographic(driver), driver.machine.scrub()]).toEqual([false, true]);
  });

  it("hashes few records in commits that follow each other closely, and more after a pause or many writes", () => {
    const driver = four();
    fill(driver, 1_000);
    driver.cli("MEMBER.REMOVE r4");
    const pass = vi.spyOn(MovingContent.prototype, "pass");
    onTestFinished(() => pass.mockRestore());
    const hashedAfter = (ms: number, writes: number): number => {
      driver.time = driver.machine.time + ms;
      driver.commit(Array.from({ length: writes }, (_, at) => ["SET", `new${at}`, "v"]));
      return pass.mock.lastCall![0].length;
    };
    expect([hashedAfter(0, 0), hashedAfter(10, 0), hashedAfter(200, 0)]).toEqual([128, 208, 1024]);
    expect(hashedAfter(0, 300)).toBeGreaterThanOrEqual(128 + 300);
  });

  it("is reported as in preparation from the first command until the epoch ends", () => {
    const driver = four();
    fill(driver, 1_000);
    const reports = [driver.machine.isPreparingRemoval];
    while (driver.cli("MEMBER.REMOVE r4") === "PREPARING") reports.push(driver.machine.isPreparingRemoval);
    expect([...reports, driver.machine.isPreparingRemoval].join()).toMatch(/^false(,true)+,false$/);
  });

  it("needs no preparation while the state still has the cryptographic digest of the last removal", () => {
    const driver = four();
    fill(driver, 1_000);
    while (driver.cli("MEMBER.REMOVE r4") === "PREPARING");
    driver.commit([]);
    expect(driver.cli("MEMBER.REMOVE r3 FORCE")).toBe("(integer) 2");
    expect([isCryptographic(driver), driver.machine.scrub()]).toEqual([true, true]);
  });

  it("counts the records of modules for the size of the state", () => {
    const driver = four();
    for (let at = 0; at < 50; at++) driver.run("SCRIPT", "LOAD", `return ${at} --${"x".repeat(50_000)}`);
    expect(driver.cli("MEMBER.REMOVE r4")).toBe("PREPARING");
  });

  it("returns to the checksum if the command is not repeated for an hour", () => {
    const driver = four();
    fill(driver, 1_000);
    driver.cli("MEMBER.REMOVE r4");
    finishWork(driver);
    expect(isCryptographic(driver)).toBe(true);
    driver.time += 3_600_000;
    driver.commit([]);
    finishWork(driver);
    expect([isCryptographic(driver), driver.machine.membership.epoch]).toEqual([false, 0]);
  });

  it("keeps the checksum for a change that removes no key", () => {
    const driver = four();
    fill(driver, 1_000);
    expect(add(driver, "r5", 5)).toBe("(integer) 1");
    expect(isCryptographic(driver)).toBe(false);
  });
});

describe("in Byzantine mode", () => {
  const ann = new Key(1);
  const bob = new Key(2);
  const eve = new Key(3);
  const clusterWith = (...keys: readonly Key[]) => ({
    ...clusterOf(5, 1),
    ...(keys.length > 0 && { operators: { keys: keys.map(({ voter }) => voter.slice(4)), threshold: keys.length } }),
  });

  /**
   * Opens a vote on the command `line`, and casts a signed "yes" ballot with each key. Returns the state of the vote after the
   * last ballot.
   */
  function vote(driver: VoteDriver, panel: string, line: string, ...keys: readonly Key[]): string {
    const opened = driver.cli(`VOTE.OPEN ${panel} change 60000 THEN ${line.split(" ").length} ${line}`);
    const id = Number(opened.replace("(integer) ", ""));
    return keys.map((voter) => driver.cli(voter.ballot(driver, id, "yes"))).at(-1)!;
  }

  it("only the threshold of the operators changes the members", () => {
    const driver = new VoteDriver({ cluster: clusterWith(ann, bob) });
    const line = "MEMBER.REMOVE r5";
    expect(driver.cli(line)).toMatch(/only a vote of the operators/);
    expect(vote(driver, "system:operators", line, ann)).toBe("open");
    driver.cli(`PANEL.SET mine VOTERS ${eve.voter}`);
    driver.cli("PANEL.GRANT mine 2 THRESHOLD ALL OPENER * +@all");
    expect(vote(driver, "mine", line, eve)).toBe("failed");
    expect(driver.machine.membership.epoch).toBe(0);
    expect(vote(driver, "system:operators", line, ann, bob)).toBe("approved");
    expect(describeEpoch(driver)).toBe("1: r1#0 r2#1 r3#2 r4#3; 0 1");
  });

  it("the operators choose their successors, who must be keys", () => {
    const driver = new VoteDriver({ cluster: clusterWith(ann) });
    const line = (voter: string): string => `PANEL.SET system:operators VOTERS ${voter}`;
    expect(driver.cli(line(eve.voter))).toMatch(/only by its own vote/);
    expect(vote(driver, "system:operators", line("root"), ann)).toBe("failed");
    expect(vote(driver, "system:operators", line(bob.voter), ann)).toBe("approved");
    expect(vote(driver, "system:operators", "MEMBER.FAULTS 2 0 FORCE", bob)).toBe("approved");
    expect(driver.cli("PANEL.GET system:operators")).toBe("(nil)");
    expect(driver.cli("MEMBER.REMOVE r5 FORCE")).toBe("(integer) 2");
  });

  it("the operators of a backup have no power over the restored cluster", () => {
    const before = new VoteDriver({ cluster: clusterWith(ann) });
    before.cli("SET a 1");
    const store = new MemoryStore();
    restoreAsNew(store, fastDigester, before.snapshot().pieces);
    const driver = new VoteDriver({ cluster: clusterWith(), store });
    expect(driver.cli("MEMBER.REMOVE r5")).toMatch(/names no operators/);
  });
});
