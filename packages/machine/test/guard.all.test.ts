// The member r4 is Byzantine: it logs any command as any user, and repeats the commands of others.
import { createHash } from "node:crypto";
import { type Command, encodeCommand, equalBytes, toHex, userCommandStatement } from "@quorate/core";
import { clusterOf, type DriveOptions, Driver, encoded, splitLine } from "@quorate/test-kit/driver";
import { describe, expect, it, vi } from "vitest";
import {
  byteString,
  bytesOf,
  type Cluster,
  databasePrefix,
  fastDigester,
  MemoryStore,
  POSTPONED,
  printReply,
} from "../src/index.ts";
import { restoreAsNew } from "../src/machine-snapshot.ts";
import { Key, VoteDriver } from "./polls/fixtures.ts";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
const R1 = 0;
const R2 = 1;
const EVIL = 3;
const keyOf = (byte: number): Uint8Array => new Uint8Array(32).fill(byte);
const hex = (byte: number): string => toHex(keyOf(byte));
const ADMIN_KEY = 101;
const APP_KEY = 102;
const operator = new Key(1);
const OPERATOR = operator.voter.slice(4);

const sign = (key: Uint8Array, message: Uint8Array): Uint8Array =>
  new Uint8Array(createHash("sha512").update(key).update(message).digest());

const four = clusterOf(4, 1);
const OPEN: Cluster = {
  ...four,
  operators: { keys: [OPERATOR], threshold: 1 },
  // The keys of members keep the simple signatures of the test kit.
  verify: (key, message, signature) =>
    key[0]! > 100 ? equalBytes(signature, sign(key, message)) : four.verify(key, message, signature),
};
const USERS = [
  `admin KEY ${hex(ADMIN_KEY)} +@all`,
  `app KEY ${hex(APP_KEY)} +@read +@write`,
  `ann HASH ${HASH} MEMBER r1 +@all`,
  `eve HASH ${HASH} MEMBER r4 +@read +@write +@scripting -@dangerous`,
];
const SIGNED: Cluster = { ...OPEN, users: USERS.map(splitLine) };

class Members extends VoteDriver {
  readonly #cluster: string;
  #signatures = 0;

  constructor(cluster = SIGNED, options: DriveOptions = {}) {
    super({ cluster, ...options });
    this.#cluster = cluster.id;
  }

  log(author: number, ...payload: Uint8Array[]): string {
    this.author = author;
    return this.apply(payload)
      .map((reply) => printReply(reply))
      .join("\n");
  }

  by(author: number, user: string, line: string, fields: Partial<Command> = {}): string {
    return this.log(author, encoded(splitLine(line), { user, ...fields }));
  }

  signed(user: string, key: number, line: string, fields: Partial<Command> = {}): Command {
    const notAfter = this.time + 60_000 + this.#signatures++;
    const command = {
      words: splitLine(line).map(bytesOf),
      user,
      notAfter,
      session: undefined,
      clientSignature: undefined,
      ...fields,
    };
    const statement = userCommandStatement(this.#cluster, encodeCommand(command));
    return { ...command, clientSignature: sign(keyOf(key), statement) };
  }

  admin(line: string): string {
    return this.log(R2, encodeCommand(this.signed("admin", ADMIN_KEY, line)));
  }

  /**
   * Opens a vote of the operators on the commands in `lines`, and casts an operator's ballot for it. `run` sends these two
   * commands. Returns the state of the vote after the ballot, or the error of the command that failed.
   */
  vote(run: (line: string) => string, ...lines: string[]): string {
    const commands = lines.map((line) => `${splitLine(line).length} ${line}`).join(" ");
    const opened = run(`VOTE.OPEN system:operators change 60000 THEN ${commands}`);
    const id = Number(opened.replace("(integer) ", ""));
    return Number.isNaN(id) ? opened : run(operator.ballot(this, id, "yes"));
  }

  read(line: string): string {
    return printReply(this.query(splitLine(line)) as never);
  }

  join(name: string, byte: number, rest = ""): void {
    const twice = (of: number): string => hex(of).repeat(2);
    expect(this.vote((line) => this.admin(line), `MEMBER.INVITE ${name} ${hex(90)} ${rest} FORCE`)).toBe("approved");
    this.by(R2, "", `MEMBER.JOIN ${name} ${hex(byte)} host:1 ${twice(90)} ${twice(byte)}`);
    expect(this.by(R2, "", `MEMBER.READY ${name} ${"d1".repeat(16)} ${this.machine.index} 0 ${twice(byte)}`)).toMatch(
      /integer/,
    );
  }
}

/** Returns the entries of the store, except for the kernel's bookkeeping: its counters, digests and rate limits. */
const records = (driver: Driver) => driver.entries().filter(([key]) => !/^[!mw]/.test(key));
/**
 * Returns the entries of the store that a refused command must not change. It omits the kernel's counters, digests and rate
 * limits, and the entries of the audit log that record refusals.
 */
const content = (driver: Driver): unknown =>
  records(driver).filter(([key]) => !/^(u..audit([et]r|q)|qn.audit)/s.test(key));

const examplesOf = ({ machine }: Driver): string[][] =>
  [...machine.commands.values()].flatMap(({ examples }) => examples.map(({ run }) => splitLine(run)));

describe("a Byzantine member", () => {
  it("changes nothing with any example of any command, without a user or as a user of others", () => {
    const driver = new Members();
    driver.by(R1, "ann", "SET a 1");
    const before = records(driver);
    // With these commands, a member reports on its own work. Tests below cover them.
    const reports = ["BACKUP.DUE", "PART", "SUBSCRIBERS.REPORT"];
    const own = examplesOf(driver).filter(([name]) => !reports.includes(name!));
    for (const user of ["", "admin", "app", "ann", "ghost"]) {
      driver.time += 10_000;
      const replies = driver.log(EVIL, ...own.map((words) => encoded(words, { user })));
      expect(replies).not.toContain("POSTPONED");
    }
    expect(records(driver)).toEqual(before);
    expect(driver.machine.stats.refusedCommands?.get("r4")).toBeGreaterThan(4 * own.length);
  });

  it("changes only the record behind the warning on missing backups with its report of a backup", () => {
    const driver = new Members();
    driver.by(R1, "ann", "SET a 1");
    const others = (): unknown => records(driver).filter(([key]) => !key.includes("settings"));
    const before = others();
    expect(driver.log(EVIL, encoded(["BACKUP.DUE", "1"]))).toBe("OK");
    expect(others()).toEqual(before);
    expect(records(driver).filter(([key]) => /^u.*settings/s.test(key))).toEqual([
      [expect.stringMatching(/backups$/), expect.anything()],
    ]);
  });

  it("cannot lower the numbers of subscribers of a member that answers its doubts", () => {
    const driver = new Members();
    const report = (author: number, words: string): string =>
      driver.log(author, encoded(["SUBSCRIBERS.REPORT", "", "s", ...words.split(" ")]));
    expect(report(R1, "1 0 channel news 3")).toBe("OK");
    for (let number = 2; number < 10; number++) {
      report(EVIL, `${number} 0 channel news 0`);
      expect(driver.log(EVIL, encoded(["SUBSCRIBERS.DOUBT", String(R1), "s"]))).toBe("OK");
      driver.pass(1000);
      expect(report(R1, `${number} ${number - 1}`)).toBe("OK");
    }
    expect(driver.read("PUBSUB NUMSUB news")).toContain("(integer) 3");
  });

  it("cannot end the hold that the subscriber of a proxy has at another member", () => {
    const driver = new Members();
    const report = (author: number, action: string, generation: string): string => {
      const holder = "s".repeat(19) + generation;
      return driver.log(author, encoded(["SUBSCRIBERS.REPORT", "", "s", "1", "0", "channel", "news", action, holder]));
    };
    expect([report(R1, "hold", "1"), report(EVIL, "end", "2")]).toEqual(["OK", "OK"]);
    expect(driver.read("PUBSUB NUMSUB news")).toContain("(integer) 1");
  });

  it("has the permissions of its own users, and never administers", () => {
    const driver = new Members();
    expect(driver.by(EVIL, "eve", "SET a 1")).toBe("OK");
    expect(driver.by(EVIL, "eve", "FLUSHALL")).toMatch(/NOPERM/);
    const end = "SESSION.END 1";
    for (const line of [`USER.SET mallory KEY ${hex(103)} +@all`, `TXN THEN 2 ${end}`, `TIMER.SET t 1 ${end}`])
      expect(driver.by(R1, "ann", line)).toMatch(/only a user with a key or a vote/);
    expect(driver.by(R1, "ann", `EVAL "return redis.call('SESSION.END', '1')" 0`)).toMatch(/error/);
    expect(driver.admin(`USER.SET default KEY ${hex(103)}`)).toMatch(/cannot have a key/);
    expect(driver.admin("MEMBER.REMOVE r1 FORCE")).toMatch(/only a vote of the operators/);
  });

  it("cannot use up the number of a session with a forged command", () => {
    const driver = new Members();
    const session = { id: JSON.parse(driver.by(R1, "ann", "SESSION.OPEN")), sequence: 1, acknowledgedUpTo: 0 };
    for (const user of ["ann", "eve", ""]) {
      expect(driver.by(EVIL, user, "SET a forged", { session })).toMatch(/NOPERM/);
      expect(driver.by(EVIL, user, `SESSION.RESOLVE ${session.id} 1`)).toMatch(/NOPERM/);
    }
    expect(driver.by(R1, "ann", "INCR a", { session })).toBe("(integer) 1");
  });

  it("cannot hide a command in parts, change the parts of another member, or take their space", () => {
    const driver = new Members(SIGNED, { config: { partBytesMax: 2000 } });
    const part = (author: number, id: string, at: number, count: number, bytes: string): string =>
      driver.log(author, encoded(["PART", id, String(at), String(count), bytes]));
    const inner = (user: string, value: string): string => byteString(encoded(["SET", "a", value], { user }));
    for (const user of ["", "ann", "admin"]) expect(part(EVIL, "x", 0, 1, inner(user, "evil"))).toMatch(/NOPERM/);
    expect(part(EVIL, "big", 0, 2, "x".repeat(1500))).toBe("OK");
    expect(part(R1, "y", 0, 3, inner("ann", "good").slice(0, -4))).toBe("OK");
    expect(part(R1, "y", 1, 3, "good")).toBe("OK");
    expect(part(EVIL, "y", 1, 3, "evil")).toBe("OK");
    expect(part(EVIL, "more", 0, 2, "x")).toMatch(/error/);
    expect([part(R1, "y", 2, 3, ""), driver.read("GET a")]).toEqual(["OK", '"good"']);
    driver.pass(61_000);
    expect(driver.entries().filter(([key]) => key.includes("parts."))).toEqual([]);
  });
});

describe("a signed command", () => {
  it("counts once, through any member, even if it has failed, after a restart, and for a new user of the name", () => {
    const store = new MemoryStore();
    const first = new Members(SIGNED, { store });
    const [incr, failing] = ["INCR n", "RENAME missing other"].map((line) =>
      encodeCommand(first.signed("app", APP_KEY, line)),
    );
    expect(first.log(EVIL, incr!, failing!)).toMatch(/^\(integer\) 1\n\(error\) ERR no such key/);
    first.machine.flush();
    const driver = new Members(SIGNED, { store, time: first.time + 1000 });
    for (const line of ["SET missing 1", "USER.DROP app", `USER.SET ${USERS[1]}`])
      expect(driver.admin(line)).not.toMatch(/error/);
    expect(driver.log(R1, incr!, failing!)).toBe("(integer) 1\n(error) ERR no such key");
    const long = encodeCommand(driver.signed("app", APP_KEY, "GETDEL long"));
    driver.admin("SETRANGE long 2000 x");
    expect([driver.log(EVIL, long).length > 2000, driver.log(R1, long)]).toEqual([
      true,
      expect.stringMatching(/INDETERMINATE/),
    ]);
    expect(driver.log(EVIL, encoded(["PART", "p", "0", "1", byteString(incr!)]))).toBe("(integer) 1");
    driver.pass(120_000);
    expect(driver.log(EVIL, incr!)).toMatch(/REJECTED/);
    expect([driver.read("GET n"), driver.entries().filter(([key]) => /^x|replies\./.test(key))]).toEqual(['"1"', []]);
  });

  it("counts for no other words, database, session, time, user, key or cluster", () => {
    const driver = new Members();
    driver.admin(`USER.SET twin KEY ${hex(APP_KEY)} +@all`);
    const open = (): string => JSON.parse(driver.log(R1, encodeCommand(driver.signed("app", APP_KEY, "SESSION.OPEN"))));
    const session = { id: open(), sequence: 1, acknowledgedUpTo: 0 };
    const command = driver.signed("app", APP_KEY, "INCR n", { session });
    const changes: Partial<Command>[] = [
      { words: ["INCR", "m"].map(bytesOf) },
      { words: [bytesOf(databasePrefix(1)), ...command.words] },
      { session: undefined },
      { session: { ...session, id: open() } },
      { session: { ...session, sequence: 2 } },
      { notAfter: command.notAfter + 1 },
      { user: "twin" },
      { clientSignature: undefined },
      driver.signed("app", ADMIN_KEY, "INCR n", { session }),
      new Members({ ...SIGNED, id: "c2" }).signed("app", APP_KEY, "INCR n", { session }),
    ];
    for (const change of changes)
      expect(driver.log(EVIL, encodeCommand({ ...command, ...change }))).toMatch(/no valid signature/);
    for (const author of [R1, EVIL]) expect(driver.log(author, encodeCommand(command))).toBe("(integer) 1");
    driver.admin(`USER.SET app NOKEYS KEY ${hex(103)}`);
    expect(driver.log(R1, encodeCommand(driver.signed("app", APP_KEY, "INCR n")))).toMatch(/no valid signature/);
  });

  it("can be sent again after it was postponed, and its author cannot prolong its deadlines", () => {
    const driver = new Members();
    const command = encodeCommand(driver.signed("app", APP_KEY, "SET a 1 PX 1000"));
    driver.by(EVIL, "eve", 'EVAL "for i = 1, 1e9 do end" 0');
    expect(driver.apply([command])).toEqual([POSTPONED]);
    driver.time += 10_000;
    expect(printReply(driver.apply([command], driver.time + 1e9)[0]!)).toBe("OK");
    driver.pass(52_000);
    expect(driver.read("EXISTS a")).toBe("(integer) 0");
  });
});

describe("an operator", () => {
  const OPERATORS = "system:operators";
  const OPERATOR_KEY = 103;
  /**
   * Sets up a cluster with two operators, and returns helpers that run commands and votes. The first operator signs the ballots,
   * and the second operator signs the commands.
   */
  function open() {
    const operators = { keys: [OPERATOR, hex(OPERATOR_KEY)], threshold: 1 };
    const members = new Members({ ...SIGNED, operators }, { config: { sessionsPerUserMax: 1 } });
    const run = (line: string, key = OPERATOR_KEY): string =>
      members.log(R1, encodeCommand(members.signed(OPERATORS, key, line)));
    const vote = (line: string): string => {
      expect(run(`VOTE.OPEN ${OPERATORS} s 60000 THRESHOLD 1 THEN ${splitLine(line).length} ${line}`)).toBe(
        "(integer) 1",
      );
      return run(operator.ballot(members, 1, "yes"));
    };
    return { members, run, vote };
  }

  it("replaces a stolen key after the thief has disabled all users and filled the limits", () => {
    const { members, run, vote } = open();
    const others = ["app", "ann", "eve"].map((name) => `USER.SET ${name} OFF`);
    for (const line of [
      ...others,
      "SESSION.OPEN",
      "SET a 1",
      "SETTING.SET step-limit 20000",
      "SETTING.SET memory-limit 1 noeviction",
    ])
      expect(members.admin(line)).not.toContain("error");
    for (const line of [`USER.SET ${OPERATORS} OFF`, `USER.RULES ${OPERATORS} off`])
      expect(members.admin(line)).toContain("error");
    expect(members.admin(`USER.DROP ${OPERATORS}`)).toBe("(integer) 0");
    expect(run("SESSION.OPEN")).not.toContain("error");
    expect(vote(`USER.SET admin NOKEYS KEY ${hex(APP_KEY)}`)).toBe("approved");
    expect(members.admin("USER.LIST")).toContain("NOPERM");
  });

  it("does nothing but vote, and only with a current key of the panel", () => {
    const { members, run, vote } = open();
    const opening = `VOTE.OPEN ${OPERATORS} s 60000`;
    members.admin("PANEL.SET p VOTERS app");
    for (const line of [
      "GET a",
      "USER.LIST",
      "VOTE.OPEN p s 60000",
      `${opening} ELSE 1 FLUSHALL`,
      `${opening} THEN 1 FLUSHALL`,
    ])
      expect(run(line), line).toContain("NOPERM");
    expect([members.by(EVIL, OPERATORS, opening), run(opening, ADMIN_KEY)]).toEqual(
      Array(2).fill(expect.stringContaining("NOPERM")),
    );
    expect(vote(`PANEL.SET ${OPERATORS} VOTERS ${operator.voter}`)).toBe("approved");
    expect(run(opening)).toContain("NOPERM");
  });
});

describe("a binding", () => {
  it("passes to a successor of the same name, and not to a later member of that name", () => {
    const driver = new Members();
    driver.join("r1", 11, "REPLACE r1");
    expect(driver.by(4, "ann", "SET a 1")).toBe("OK");
    driver.join("r5", 12);
    expect(driver.vote((line) => driver.admin(line), "MEMBER.REMOVE r1 FORCE")).toBe("approved");
    driver.join("r1", 13);
    for (const author of [5, 6]) expect(driver.by(author, "ann", "SET a 2")).toMatch(/not bound/);
    expect(driver.read("USER.GET ann")).not.toContain("members");
    driver.admin("USER.SET ann MEMBER r1");
    expect(driver.by(6, "ann", "SET a 2")).toBe("OK");
  });

  it("counts by name in a restored cluster, and ends with its user", () => {
    const source = new Members();
    source.commit([]);
    const names = ["r4", "r2", "r3", "r1"];
    const members = four.first.members.map((member, at) => ({ ...member, name: names[at]! }));
    const store = new MemoryStore();
    restoreAsNew(store, fastDigester, source.snapshot().pieces);
    const driver = new Members({ ...OPEN, id: "c2", first: { ...four.first, members } }, { store });
    expect([driver.by(3, "ann", "SET a 1"), driver.by(0, "ann", "SET a 1")]).toEqual([
      "OK",
      expect.stringMatching(/not bound/),
    ]);
    for (const line of ["USER.DROP ann", "USER.SET ann +@all"]) driver.admin(line);
    expect(driver.by(3, "ann", "SET a 1")).toMatch(/not bound/);
  });
});

it("the first administrator of a restored cluster replaces a tenant's user of its name", () => {
  const source = new Driver();
  for (const line of [`USER.SET root HASH ${HASH} +@all`, "TENANT.SET shop", "USER.SET admin TENANT shop"])
    expect(source.cli(line)).toBe("OK");
  const store = new MemoryStore();
  restoreAsNew(store, fastDigester, source.snapshot().pieces);
  const driver = new Members({ ...OPEN, users: [splitLine(`admin RESET KEY ${hex(ADMIN_KEY)} +@all`)] }, { store });
  expect([driver.admin("USER.SET root MEMBER r1"), driver.read("USER.SIGNED")]).toEqual(["OK", "(integer) 1"]);
});

describe("the guard", () => {
  const FIRST = `USER.SET ${USERS[0]}`;

  const restored = (source: Driver, cluster: Cluster): Members => {
    const store = new MemoryStore();
    restoreAsNew(store, fastDigester, source.snapshot().pieces);
    return new Members({ ...cluster, id: "c2" }, { store, time: source.time });
  };

  it("never begins in an open cluster, not even by a vote", () => {
    const driver = new Members(OPEN);
    const run = (line: string): string => driver.by(EVIL, "", line);
    run("PANEL.SET p VOTERS eve");
    const grant = "PANEL.GRANT p 2 THRESHOLD 1 OPENER * +@all";
    for (const line of [FIRST, grant, "USER.RULES eve on nopass +@all", "TENANT.SET shop"]) {
      expect(run(line)).toMatch(/is open.*quorate init --secure/);
      expect(driver.log(EVIL, encoded([databasePrefix(1), ...splitLine(line)]))).toMatch(/is open/);
      expect(driver.vote(run, line)).toBe("failed");
    }
    expect(driver.read("USER.REVISION")).toBe("(integer) 0");
  });

  it("voids what a member has stored in the open cluster of a backup", () => {
    const open = new Members(OPEN);
    open.by(EVIL, "", "PANEL.SET p VOTERS eve");
    for (const user of ["", "admin"]) {
      expect(open.by(EVIL, user, `TIMER.SET t${user} 1000 SET planted 1`)).not.toMatch(/error/);
      expect(open.by(EVIL, user, "VOTE.OPEN p s 1000 ELSE 3 SET planted 1")).toMatch(/integer/);
    }
    const driver = restored(open, SIGNED);
    driver.admin("TIMER.SET own 1000 SET signed 1");
    driver.pass(2000);
    expect(["USER.SIGNED", "EXISTS planted", "EXISTS signed"].map((line) => driver.read(line))).toEqual([
      "(integer) 1",
      "(integer) 0",
      "(integer) 1",
    ]);
  });

  it("cannot be ended by a change of users, and the operators can replace a lost key", () => {
    const driver = new Members();
    for (const line of ["USER.DROP admin", "USER.SET admin OFF", `USER.SET admin NOKEYS HASH ${HASH}`])
      expect(driver.admin(line)).toMatch(/an administrator needs a key/);
    expect(driver.admin("USER.SET admin MEMBER r1")).toMatch(/not both/);
    expect(driver.vote((line) => driver.by(EVIL, "eve", line), `USER.SET admin NOKEYS KEY ${hex(103)}`)).toBe(
      "approved",
    );
    expect(driver.admin("USER.LIST")).toMatch(/no valid signature/);
  });

  it("covers the password users of a backup, until the administrator binds them", () => {
    const source = new Driver();
    source.cli(`USER.SET root HASH ${HASH} +@all`);
    expect(source.machine.lacksKeyAdministrator).toBe(true);
    expect(restored(source, OPEN).by(R1, "root", "SET a 1")).toMatch(/not bound/);
    const driver = restored(source, SIGNED);
    expect([driver.admin("USER.SET root MEMBER r1"), driver.machine.lacksKeyAdministrator]).toEqual(["OK", false]);
    expect([R1, EVIL].map((member) => driver.by(member, "root", "SET a 1"))).toEqual([
      "OK",
      expect.stringMatching(/not bound/),
    ]);
  });

  it("must be prepared before a cluster with users enters Byzantine mode, and signatures of crash mode stay used", () => {
    const driver = new Members({ ...OPEN, operators: undefined, first: clusterOf(4).first });
    const enter = (): string => driver.cli(`MEMBER.FAULTS 0 1 FORCE OPERATORS 1 ${OPERATOR}`);
    driver.cli(`USER.SET root HASH ${HASH} +@all`);
    expect(enter()).toMatch(/an administrator needs a key/);
    driver.cli(FIRST);
    expect(enter()).toMatch(/root could not sign in/);
    driver.cli("USER.SET root MEMBER r1");
    const early = encodeCommand(driver.signed("admin", ADMIN_KEY, "INCR n"));
    expect([driver.log(R1, early), driver.by(EVIL, "root", "INCR n")]).toEqual(["(integer) 1", "(integer) 2"]);
    while (enter() === "PREPARING") driver.time++;
    expect([driver.read("USER.SIGNED"), driver.log(EVIL, early)]).toEqual(["(integer) 1", "(integer) 1"]);
  });
});

describe("the byte rate limit", () => {
  const config = { bytesPerSecond: 400_000, commandBytesMax: 10_000 };

  /**
   * Every 40 ms for ten seconds, member r4 sends the command from `lineAt`, and member r1 sends an ordinary command. Returns how
   * often the command of r4 ran.
   */
  function flood(driver: Members, lineAt: (at: number) => string): number {
    let runs = 0;
    for (let at = 0; at < 250; at++, driver.time += 40) {
      if (
        !driver
          .log(EVIL, encoded(["RESUME"]), encoded(splitLine(lineAt(at)), { user: "eve" }))
          .includes(printReply(POSTPONED))
      )
        runs++;
      expect(driver.by(R1, "ann", "INCR n")).toMatch(/integer/);
    }
    return runs;
  }

  it.each([
    ["the log", () => `EXISTS ${"k ".repeat(10)}${"x".repeat(1000).concat(" ").repeat(50)}`],
    ["the state", (at: number) => `SETRANGE k${at} 50000 x`],
  ])("limits what one member adds to %s to its share, and one saved second", (_, lineAt) => {
    expect(flood(new Members(SIGNED, { config }), lineAt)).toBe(22);
  });

  it("follows SETTING.SET rate-limit", () => {
    const driver = new Members(SIGNED, { config });
    driver.by(EVIL, "eve", "SETRANGE k 900000 x");
    expect([driver.admin("SETTING.SET rate-limit 40000000"), driver.by(EVIL, "eve", "SET a 1")]).toEqual(["OK", "OK"]);
  });

  it("lets no command make the replicas check many signatures for a waiting member", () => {
    const verify = vi.fn(SIGNED.verify);
    const driver = new Members({ ...SIGNED, verify }, { config });
    const id = JSON.parse(driver.by(EVIL, "eve", `SESSION.OPEN KEY ${"k".repeat(32)}`));
    driver.by(EVIL, "eve", "SETRANGE k 900000 x");
    const clientSignature = new Uint8Array(64);
    const session = { id, sequence: 1, acknowledgedUpTo: 0 };
    const costly = examplesOf(driver).filter((words) =>
      [{ user: "" }, { user: "admin" }, { user: "eve", session }].some((fields) => {
        verify.mockClear();
        driver.apply(new Array(10).fill(encoded(words, { ...fields, clientSignature })));
        return verify.mock.calls.length > 8;
      }),
    );
    expect(costly).toEqual([]);
  });

  it("lets only a few reports of a waiting member overtake", () => {
    const driver = new Members(SIGNED, { config });
    driver.by(EVIL, "eve", "SETRANGE k 900000 x");
    const replies = driver.apply(new Array(100).fill(encoded(["LEVEL.SUPPORT", "2", "0".repeat(16), "00".repeat(64)])));
    expect(replies.filter((reply) => reply !== POSTPONED)).toHaveLength(8);
  });
});

describe("rules and tenants in Byzantine mode", () => {
  it("keep a member from the keys and tenants that its own users lack", () => {
    const driver = new Members();
    for (const line of [
      "TENANT.SET shop",
      "USER.SET web MEMBER r1 +@all TENANT shop",
      "USER.RULES eve resetkeys ~eve:*",
    ])
      expect(driver.admin(line)).toBe("OK");
    expect([driver.by(R1, "web", "SET a 1"), driver.by(EVIL, "eve", "SET eve:a 1")]).toEqual(["OK", "OK"]);
    const before = content(driver);
    for (const user of ["", "eve", "web", "default"])
      for (const place of [[], [databasePrefix(16)]])
        for (const line of ["SET a 2", "FLUSHALL", "USER.RULES eve allkeys", "TENANT.DROP shop"])
          expect(driver.log(EVIL, encoded([...place, ...splitLine(line)], { user }))).toContain("NOPERM");
    expect(content(driver)).toEqual(before);
  });

  it("put the signed command of a tenant's key user into its database, and let WATCH work there", () => {
    const driver = new Members();
    for (const line of ["TENANT.SET shop", `USER.SET till KEY ${hex(103)} +@all TENANT shop`]) driver.admin(line);
    expect(driver.log(EVIL, encodeCommand(driver.signed("till", 103, "SET a 1")))).toBe("OK");
    expect([driver.read("DBSIZE"), driver.machine.stats.tenants[0]!.keys]).toEqual(["(integer) 0", 1]);
    expect(driver.log(R1, encoded([databasePrefix(16), "CHANGES.RANGE"]))).not.toContain("NOPERM");
  });

  it("bind the user default, and never let it administer", () => {
    const driver = new Members();
    for (const line of ["USER.RULES default on nopass ~* +@all", "USER.SET default MEMBER r1"]) driver.admin(line);
    expect(driver.by(R1, "default", "SET a 1")).toBe("OK");
    expect(driver.by(EVIL, "default", "SET a 2")).toContain("not bound");
    expect(driver.by(R1, "default", "USER.RULES ann +@all")).toContain("only a user with a key");
  });

  it("cannot take the last key administrator its permission", () => {
    for (const rule of ["-acl", "reset"])
      expect(new Members().admin(`USER.RULES admin ${rule}`)).toContain("needs a key");
  });
});

describe("the audit log", () => {
  const entries = (driver: Members, trail: string): Record<string, unknown>[] =>
    driver
      .entries()
      .flatMap(([key, record]) => (key.startsWith(`u\0\x05audite${trail[0]}`) ? JSON.parse(record.slice(32)) : []));

  it("has the same entries for all times that the author of a block states", () => {
    const [honest, forged] = [0, 900_000].map((lie) => {
      const driver = new Members();
      driver.author = EVIL;
      driver.aheadMs = lie;
      const signed = ["AUDIT.RULE ADD *", "TIMER.AT t 0 SET b 1"].map((line) =>
        driver.signed("admin", ADMIN_KEY, line),
      );
      const own = ["SET a 1", "SETTING.SET step-limit 0"].map((line) => encoded(splitLine(line), { user: "eve" }));
      driver.apply([...signed.map(encodeCommand), ...own], driver.time - lie);
      driver.apply([]);
      return ["admin", "keys", "refused", "flushes"].flatMap((trail) => entries(driver, trail));
    });
    expect(honest!.map(({ via }) => via).join()).toBe("cluster,cluster,cluster,cluster,client,client,timer,client");
    expect(forged).toEqual(honest);
  });

  it("takes the report of a refusal only for a user that is bound to its author", () => {
    const driver = new Members();
    for (const user of ["", "admin", "ann", "ghost", "eve"]) driver.by(EVIL, "", `AUDIT.REFUSED "${user}" 0 USER.DROP`);
    expect(entries(driver, "refused")).toMatchObject([{ user: "eve", member: "r4", via: "server" }]);
  });

  it("hides the hashes in rules", () => {
    const driver = new Members();
    expect(driver.admin(`USER.RULES eve #${"ab".repeat(32)} resetkeys ~eve:*`)).toBe("OK");
    const trails = driver
      .entries()
      .filter(([key]) => key.startsWith("u\0\x05audit"))
      .join();
    expect(trails).toContain("~eve:*");
    expect(trails).not.toContain("abab");
  });
});

it("a signed command without a session is refused, and leaves no record, if it is valid for more than an hour", () => {
  const driver = new Members();
  const command = driver.signed("admin", ADMIN_KEY, "SET a 1", { notAfter: 2 ** 47 });
  expect(driver.log(R2, encodeCommand(command))).toContain("sign an earlier notAfter");
  expect([driver.read("GET a"), driver.recordsOf("replies.signature")]).toEqual(["(nil)", []]);
});

it("a signed command has one outcome, whether or not a member removes its outdated stamp", () => {
  const members = new Members();
  members.commit([]);
  const command = members.signed("app", APP_KEY, "INCR n");
  const stamped = encodeCommand({ ...command, stamp: { usersRevision: 0, isConfirmed: false } });
  expect([members.log(R1, stamped), members.log(EVIL, encodeCommand(command))]).toEqual(Array(2).fill("(integer) 1"));
});
