// A follow writes its stream long after its command, so it needs the permissions of its user each time.
import { fastDigester, MemoryStore, restoreAsNew } from "@quorate/machine";
import { clusterOf, splitLine } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { LOGGER, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const HASH = "scrypt$15$8$1$c2FsdA$U0VDUkVU";
const USERS = [`USER.SET root HASH ${HASH} ALLOW all`, "USER.RULES ann on +@all ~ann:*"];

/** Returns the length of the stream after one more event. */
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
  [["USER.DROP ann", USERS[1]!], 1],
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

it("a follow without a user writes nothing in a guarded cluster", () => {
  const cluster = clusterOf(4, 1);
  const open = new LedgerDriver({}, { cluster });
  open.cli(`ETH.FOLLOW ${LOGGER} * planted`);
  expect(emit(open, "planted")).toBe("(integer) 1");
  const store = new MemoryStore();
  restoreAsNew(store, fastDigester, open.snapshot().pieces);
  const users = [`admin KEY ${"65".repeat(32)} ALLOW all`, "eve MEMBER r1 ALLOW all"].map(splitLine);
  const guarded = new LedgerDriver({}, { cluster: { ...cluster, users }, store });
  guarded.alice.sign({ to: LOGGER });
  expect(emit(guarded, "planted", "eve")).toBe("(integer) 1");
});
