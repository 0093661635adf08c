// A follow writes its stream long after its command, so it needs the permissions of its user each time. Users share its limits.
import { fastDigester, MemoryStore, restoreAsNew } from "@quorate/machine";
import { clusterOf, splitLine } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { COUNTER, LOGGER, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const HASH = "scrypt$15$8$1$c2FsdA$U0VDUkVU";
const USERS = [`USER.SET root HASH ${HASH} +@all`, "USER.RULES ann on +@all ~ann:*"];

/**
 * Sends a transaction as this user that makes a contract emit one event. Returns the reply to `XLEN` for `stream`, which shows
 * whether the event was appended to that stream.
 */
function emit(ledger: LedgerDriver, stream: string, user = ""): string {
  ledger.user = user;
  expect(ledger.send(ledger.alice.sign({ to: LOGGER, data: word(1) }))).toEqual(["success"]);
  return ledger.cli(`XLEN ${stream}`);
}

it.each([
  [["USER.RULES ann +get"], 2],
  [["USER.RULES ann resetkeys"], 1],
  [["USER.RULES ann -xadd"], 1],
  [["USER.SET ann OFF"], 1],
  [["USER.DROP ann CASCADE", USERS[1]!], 1],
])("after %j, the stream of a follow has %i of two events", (changes, length) => {
  const ledger = new LedgerDriver();
  for (const line of USERS) ledger.cli(line);
  ledger.user = "ann";
  for (const verb of ["FOLLOW", "UNFOLLOW"]) expect(ledger.cli(`ETH.${verb} ${LOGGER} * other`)).toContain("NOPERM");
  ledger.cli(`ETH.FOLLOW ${LOGGER} * ann:events`);
  expect(emit(ledger, "ann:events")).toBe("(integer) 1");
  for (const line of changes) ledger.cli(line);
  expect(emit(ledger, "ann:events")).toBe(`(integer) ${length}`);
});

it("a follow cannot write to the stream of a feed", () => {
  const ledger = new LedgerDriver();
  ledger.cli("FEED.CREATE f PREFIX a");
  expect(ledger.cli(`ETH.FOLLOW ${LOGGER} * quorate:feed:f`)).toContain("only a feed may write");
  expect(emit(ledger, "quorate:feed:f")).toBe("(integer) 2");
});

it("a block loses the entries of a user whose key patterns need too many steps, and keeps those of others", () => {
  const ledger = new LedgerDriver();
  for (const line of [...USERS, `USER.RULES slow on +@all ~s* ~*${"b".repeat(1000)}`]) ledger.cli(line);
  const first = `${"s".repeat(1000)}1`;
  const second = `${"s".repeat(1000)}2`;
  for (const [user, stream] of [
    ["slow", first],
    ["slow", second],
    ["ann", "ann:events"],
  ] as const) {
    ledger.user = user;
    expect(ledger.cli(`ETH.FOLLOW ${LOGGER} * ${stream}`)).toBe("OK");
  }
  expect(emit(ledger, "ann:events")).toBe("(integer) 1");
  expect([first, second].map((stream) => ledger.cli(`XLEN ${stream}`))).toEqual(["(integer) 1", "(integer) 0"]);
});

it("the entries of a block, which feeds multiply, stay near the bytes of a commit", () => {
  const ledger = new LedgerDriver({}, { config: { writtenBytesPerCommit: 50_000 } });
  const streams = Array.from({ length: 16 }, (_, at) => `s${at}`.padEnd(1000, "s"));
  for (const [at, stream] of streams.entries()) {
    ledger.cli(`FEED.CREATE feed${at} PREFIX s`);
    ledger.cli(`ETH.FOLLOW ${LOGGER} * ${stream}`);
  }
  expect(emit(ledger, streams[0]!)).toBe("(integer) 1");
  expect(ledger.cli(`XLEN ${streams.at(-1)}`)).toBe("(integer) 0");
});

it("a follow without a user writes nothing in signed-command mode", () => {
  const cluster = clusterOf(4, 1);
  const open = new LedgerDriver({}, { cluster });
  open.cli(`ETH.FOLLOW ${LOGGER} * planted`);
  expect(emit(open, "planted")).toBe("(integer) 1");
  const store = new MemoryStore();
  restoreAsNew(store, fastDigester, open.snapshot().pieces);
  const users = [`admin KEY ${"65".repeat(32)} +@all`, "eve MEMBER r1 +@all"].map(splitLine);
  const secured = new LedgerDriver({}, { cluster: { ...cluster, users }, store });
  secured.alice.sign({ to: LOGGER });
  expect(emit(secured, "planted", "eve")).toBe("(integer) 1");
});

class Users extends LedgerDriver {
  constructor(...names: readonly string[]) {
    super();
    this.cli(USERS[0]!);
    for (const name of names) this.cli(`USER.RULES ${name} on +@read +@write ~${name}:*`);
  }

  by(user: string, line: string): string {
    this.user = user;
    return this.cli(line);
  }

  /**
   * Runs `ETH.FOLLOW`, which copies a contract's events into a stream, as this user with one new stream after another, until the
   * command is refused. Returns how many calls succeeded.
   */
  takeAll(user: string, addressAt: (at: number) => string): number {
    let count = 0;
    while (this.by(user, `ETH.FOLLOW ${addressAt(count)} * ${user}:${count}`) === "OK") count++;
    return count;
  }
}

describe.each([
  ["one address", 4, () => LOGGER],
  ["the ledger", 256, (at: number) => `0x${`${at}`.padStart(40, "0")}`],
])("of the follows of %s", (_, share, addressAt) => {
  it("a user gets a quarter, and those of a deleted user make room", () => {
    const names = ["a", "b", "c", "d", "e"];
    const ledger = new Users(...names);
    expect(names.map((name) => ledger.takeAll(name, addressAt))).toEqual([share, share, share, share, 0]);
    expect(ledger.by("a", `ETH.FOLLOW ${addressAt(0)} * a:0 MAXLEN 5`)).toBe("OK");
    expect(ledger.by("root", "USER.DROP b")).toContain("owns follows of the ledger");
    ledger.by("root", "USER.DROP b CASCADE");
    expect(ledger.takeAll("e", addressAt)).toBe(share);
    expect(ledger.by("root", "ETH.FOLLOWS")).not.toContain('"b:');
  });
});

it("the events of one user leave room in their block for those of another user", () => {
  const ledger = new Users("ann", "eve");
  ledger.by("ann", `ETH.FOLLOW ${COUNTER} * ann:events`);
  for (const stream of [1, 2, 3, 4]) ledger.by("eve", `ETH.FOLLOW ${LOGGER} * eve:${stream} MAXLEN 1`);
  const flood = ledger.alice.sign({ to: LOGGER, data: word(4096), gas: 3_000_000 });
  expect(ledger.send(flood, ledger.alice.sign({ to: COUNTER }))).toEqual(["success", "success"]);
  expect(ledger.by("ann", "XLEN ann:events")).toBe("(integer) 1");
});

it("ETH.FOLLOWS shows only the streams that the user may access", () => {
  const ledger = new Users("ann", "eve");
  for (const user of ["ann", "eve"]) ledger.by(user, `ETH.FOLLOW ${LOGGER} * ${user}:events`);
  const streams = ["eve", "root"].map((user) => ledger.by(user, "ETH.FOLLOWS").match(/\w+:events/g));
  expect(streams).toEqual([["eve:events"], ["ann:events", "eve:events"]]);
});
