import { createHash } from "node:crypto";
import {
  equalBytes,
  LEVEL_MAX,
  LevelError,
  memberStatement,
  OPERATORS_PANEL,
  supportStatement,
  toHex,
} from "@quorate/core";
import { clusterOf, type DriveOptions, moduleOf } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import {
  type CommandDefinition,
  defineModule,
  fastDigester,
  integer,
  MemoryStore,
  NO_KEYS,
  OK,
  restoreAsNew,
} from "../src/index.ts";
import { Key, VoteDriver } from "./polls/fixtures.ts";

const counts = "0".repeat(16);
const OLD = LEVEL_MAX;
const NEW = LEVEL_MAX + 1;
const RAISE = `LEVEL.RAISE ${NEW}`;

const answering = (name: string, answer: number, more: Partial<CommandDefinition> = {}): CommandDefinition => ({
  ...{ name, arity: 1, flags: ["readonly"], keys: NO_KEYS, summary: "", syntax: name, examples: [] },
  run: () => integer(answer),
  ...more,
});
const asking = defineModule({ name: "ask", commands: { level: (_state, _args, { level }) => level } });
const OLD_COMMANDS = [answering("CHANGED", 1)];
const NEW_COMMANDS = [answering("CHANGED", 2, { since: NEW, arity: -1 }), answering("ADDED.GET", 3, { since: NEW })];

function build(levelMax: number, options: DriveOptions = {}): VoteDriver {
  const commands = levelMax === OLD ? OLD_COMMANDS : [...NEW_COMMANDS, ...OLD_COMMANDS];
  const modules = [asking, moduleOf({ name: "test", title: "", commands })];
  return new VoteDriver({ cluster: { ...clusterOf(3), level: OLD }, levelMax, modules, ...options });
}

const signatureOf = (key: number): string => toHex(new Uint8Array(64).fill(key));

function report(driver: VoteDriver, level: number, ...authors: readonly number[]): VoteDriver {
  for (const author of authors) {
    driver.author = author;
    expect(driver.cli(`LEVEL.SUPPORT ${level} ${counts} ${signatureOf(author + 1)}`)).toBe("OK");
  }
  return driver;
}

describe("a raise", () => {
  it("is refused until each member has reported the level, and after a member has withdrawn its report", () => {
    const driver = report(build(NEW), NEW, 0);
    expect(driver.cli(RAISE)).toContain("first upgrade and start r2, r3");
    report(report(driver, NEW, 1, 2), OLD, 1);
    expect(driver.cli(RAISE)).toContain("first upgrade and start r2");
    expect([0, 1].map((member) => driver.machine.levelToReport(member)?.level)).toEqual([undefined, NEW]);
    expect(report(driver, NEW, 1).machine.level).toBe(OLD);
    expect([RAISE, RAISE, `LEVEL.RAISE ${OLD}`].map((line) => driver.cli(line))).toEqual([
      "OK",
      "OK",
      expect.stringContaining("cannot be lowered"),
    ]);
  });

  it("keeps the counts of late reports out of force, if their build lacks the new level", () => {
    const driver = report(build(NEW), NEW, 0, 1, 2);
    expect(driver.cli(RAISE)).toBe("OK");
    const { machine } = report(driver, OLD, 0, 1, 2);
    expect([machine.countsInForce, machine.levelToReport(0)?.level]).toEqual([undefined, NEW]);
    expect(report(driver, NEW, 0, 1, 2).machine.countsInForce).toBe(counts);
  });

  it("ignores a report without the signature of the block's author", () => {
    const driver = build(NEW);
    for (const signature of [signatureOf(2), "00", "zz".repeat(64)])
      expect(driver.cli(`LEVEL.SUPPORT ${NEW} ${counts} ${signature}`)).toContain("NOPERM");
    expect(driver.machine.levels.reports.size).toBe(0);
  });

  it("ignores an earlier report that a client repeats, even when the member has that level again", () => {
    const sign = (key: Uint8Array, message: Uint8Array) => createHash("sha512").update(key).update(message).digest();
    const verify = (key: Uint8Array, message: Uint8Array, given: Uint8Array) => equalBytes(sign(key, message), given);
    const cluster = { ...clusterOf(1), level: OLD, verify };
    const driver = build(NEW, { cluster });
    const sent: string[] = [];
    for (const level of [NEW, OLD, NEW, OLD]) {
      const statement = memberStatement(cluster.id, supportStatement(0, { level, counts, count: sent.length + 1 }));
      sent.push(`LEVEL.SUPPORT ${level} ${counts} ${toHex(sign(cluster.first.members[0]!.publicKey, statement))}`);
      expect(driver.cli(sent.at(-1)!)).toBe("OK");
      for (const line of sent) expect(driver.cli(line)).toContain("NOPERM");
    }
    expect(driver.cli(RAISE)).toContain("first upgrade and start r1");
  });

  it("is refused in the commit that removes a member without the level, which must still sign its end", () => {
    const driver = report(build(NEW), NEW, 0, 1);
    const [, raised] = driver.commit([["MEMBER.REMOVE", "r3", "FORCE"], RAISE.split(" ")]);
    expect(raised).toMatchObject({ text: expect.stringContaining("the members change in this commit") });
    expect(driver.cli(RAISE)).toBe("OK");
  });

  it("does not wait for an observer, which reports with its own signature", () => {
    const driver = report(build(NEW), NEW, 0, 1, 2);
    const [token, key] = [9, 4].map((byte) => signatureOf(byte).slice(64));
    driver.cli(`MEMBER.INVITE paris ${token} OBSERVER`);
    driver.cli(`MEMBER.JOIN paris ${key} paris:9001 ${signatureOf(9)} ${signatureOf(4)}`);
    for (const words of [`${signatureOf(3)} paris`, `${signatureOf(3)} r3`, signatureOf(4)])
      expect(driver.cli(`LEVEL.SUPPORT ${NEW} ${counts} ${words}`)).toContain("NOPERM");
    expect(driver.cli(`LEVEL.SUPPORT ${OLD} ${counts} ${signatureOf(4)} paris`)).toBe("OK");
    expect(driver.machine.levelToReport(3)).toEqual({ level: NEW, counts, count: 2 });
    expect(driver.cli(RAISE)).toBe("OK");
  });

  it("waits for a learner, and then for the report of the new member", () => {
    const driver = report(build(NEW), NEW, 0, 1, 2);
    const [token, key] = [9, 4].map((byte) => signatureOf(byte).slice(64));
    driver.cli(`MEMBER.INVITE r4 ${token} REPLACE r3`);
    driver.cli(`MEMBER.JOIN r4 ${key} r4:9001 ${signatureOf(9)} ${signatureOf(4)}`);
    expect(driver.cli(RAISE)).toContain("'r4' is joining");
    driver.cli(`MEMBER.READY r4 ${"0".repeat(32)} ${driver.machine.index} 0 ${signatureOf(4)}`);
    expect(driver.cli(RAISE)).toContain("first upgrade and start r4");
    expect([...report(driver, NEW, 3).machine.levels.reports.keys()]).toEqual([0, 1, 3]);
    expect(driver.cli(RAISE)).toBe("OK");
  });

  it("does not wait for a spare", () => {
    const driver = report(build(NEW), NEW, 0, 1, 2);
    const [token, key] = [9, 4].map((byte) => signatureOf(byte).slice(64));
    driver.cli(`MEMBER.INVITE r4 ${token} SPARE 1000`);
    expect(driver.cli(`MEMBER.JOIN r4 ${key} r4:9001 ${signatureOf(9)} ${signatureOf(4)}`)).toBe("(integer) 3");
    expect(driver.cli(RAISE)).toBe("OK");
  });

  it("needs the vote of the operators in Byzantine mode", () => {
    const operator = new Key(1);
    const cluster = { ...clusterOf(4, 1), level: OLD, operators: { keys: [operator.voter.slice(4)], threshold: 1 } };
    const driver = report(build(NEW, { cluster }), NEW, 0, 1, 2, 3);
    expect(driver.cli(RAISE)).toContain("only a vote of the operators");
    driver.cli(`VOTE.OPEN ${OPERATORS_PANEL} raise 60000 THEN 2 ${RAISE}`);
    expect(driver.machine.level).toBe(OLD);
    expect(driver.cli(operator.ballot(driver, 1, "yes"))).toBe("approved");
    expect(driver.machine.level).toBe(NEW);
  });

  it("counts from the next commit on, also after a restart", () => {
    const driver = report(build(NEW), NEW, 0, 1, 2);
    const probes = [["ask.level"], ["CHANGED"]];
    expect(driver.commit([RAISE.split(" "), ...probes])).toEqual([OK, integer(OLD), integer(1)]);
    for (const each of [driver, build(NEW, { store: driver.store })])
      expect([each.query(["ADDED.GET"]), each.query(["CHANGED", "x"])]).toEqual([integer(3), integer(2)]);
    expect(driver.commit(probes)).toEqual([integer(NEW), integer(2)]);
  });

  it("counts for the engine from the next epoch on, also after a restart and after a second raise", () => {
    let driver = report(build(NEW), NEW, 0, 1, 2);
    const levelsOf = ({ machine }: VoteDriver) => [0, 1].map((epoch) => machine.levelOfEpoch(epoch));
    expect(levelsOf(driver)).toEqual([OLD, OLD]);
    driver.cli(RAISE);
    expect(levelsOf(driver)).toEqual([OLD, NEW]);
    driver = report(build(NEW + 1, { store: driver.store }), NEW + 1, 0, 1, 2);
    driver.cli(`LEVEL.RAISE ${NEW + 1}`);
    report(driver, NEW + 1, 0).cli("MEMBER.SET r1 ADDRESS r1:9001");
    expect(driver.machine.membership.epoch).toBe(1);
    expect(levelsOf(driver)).toEqual([OLD, NEW + 1]);
    expect(levelsOf(build(NEW + 1, { store: driver.store }))).toEqual([OLD, NEW + 1]);
  });

  it("is undone with its transaction", () => {
    const driver = report(build(NEW), NEW, 0, 1, 2);
    expect(driver.cli(`TXN THEN 2 ${RAISE} 2 LEVEL.RAISE 99`)).toContain("level 99");
    expect(driver.machine.level).toBe(OLD);
  });
});

describe("a build without the level", () => {
  it("has the replies and the digest of the next build until the raise", () => {
    const drivers = [build(OLD), build(NEW)].map((driver) => report(driver, NEW, 0, 1));
    const lines = [
      "CHANGED",
      "CHANGED x",
      "ADDED.GET",
      "TIMER.SET t 1 ADDED.GET",
      "USER.SET u +@added",
      "LEVEL.GET",
      RAISE,
    ];
    const [old, next] = drivers.map((driver) => [...lines.map((line) => driver.cli(line)), driver.machine.digest]);
    expect(next).toEqual(old);
  });

  it("stops in the commit that raises the level, and keeps the state from before", () => {
    const driver = report(build(OLD), NEW, 0, 1, 2);
    const { index } = driver.store;
    expect(() => driver.cli(RAISE)).toThrow(LevelError);
    expect(driver.store.index).toBe(index);
    expect(build(NEW, { store: driver.store }).cli(RAISE)).toBe("OK");
  });

  it("refuses a state, a snapshot and a genesis of that level", () => {
    const raised = report(build(NEW), NEW, 0, 1, 2);
    raised.cli(RAISE);
    const snapshot = raised.snapshot();
    const old = build(OLD);
    expect(() => build(OLD, { store: raised.store })).toThrow(LevelError);
    expect(() => old.machine.restore(snapshot.pieces, snapshot)).toThrow(LevelError);
    expect(() => old.machine.restore(snapshot.pieces, { ...snapshot, digest: "00" })).toThrow(/does not match/);
    expect(old.machine.index).toBe(0);
    expect(() => build(OLD, { cluster: { ...clusterOf(3), level: NEW } })).toThrow(LevelError);
  });
});

it("a restored cluster has no reports of the old members", () => {
  const store = new MemoryStore();
  restoreAsNew(store, fastDigester, report(build(NEW), NEW, 0, 1, 2).snapshot().pieces);
  expect(build(NEW, { store }).cli(RAISE)).toContain("r1, r2, r3");
});

it("a patched member still owes its counts at each pause of the commit that turns the counters off", () => {
  const driver = build(OLD, { counts: "1".repeat(16) });
  const isOwed: boolean[] = [];
  driver.paused = () => isOwed.push(driver.machine.levelToReport(0) !== undefined);
  const first = ["LEVEL.SUPPORT", String(OLD), driver.machine.levelToReport(0)!.counts, signatureOf(1)];
  driver.commit([first]);
  expect(driver.machine.isUpgrading).toBe(true);
  expect(new Set(isOwed)).toEqual(new Set([true]));
});
