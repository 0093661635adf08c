// No way through a vote gives a user a permission that the user lacks.
import { moduleOf } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { NO_KEYS } from "../../src/base/command.ts";
import { integer, OK } from "../../src/base/reply.ts";
import { createOperators } from "../../src/features/votes/operators.ts";
import type { KernelContext } from "../../src/run/kernel-context.ts";
import type { CommandDefinition } from "../../src/run/module.ts";
import { Key, type VoteDriver, withUsers } from "./fixtures.ts";

const FLUSH = "1 FLUSHALL";
const isIntact = (driver: VoteDriver): boolean => driver.cli("EXISTS precious") === "(integer) 1";
const approve = (driver: VoteDriver, id: number, ...voters: string[]): string | undefined =>
  voters.map((voter) => driver.as(voter, `VOTE.CAST ${id} ${voter} yes`)).at(-1);

/**
 * Returns a test driver for a state machine with the panel `ops`, whose voters are `ann`, `bob` and `cy`. If two of them approve
 * a vote of this panel, the commands attached to the vote may be dangerous ones, such as FLUSHALL. `ann` and `eve` may open such
 * votes.
 */
function guarded(): VoteDriver {
  const driver = withUsers();
  driver.as("eve", "PANEL.SET ops VOTERS ann bob cy");
  driver.as("root", "PANEL.GRANT ops 1 THRESHOLD 2 OPENER ann OPENER eve +@dangerous");
  return driver;
}

describe("a panel with a grant", () => {
  it("runs a command that none of its voters may run", () => {
    const driver = guarded();
    expect(driver.as("ann", "FLUSHALL")).toContain("NOPERM");
    driver.as("ann", `VOTE.OPEN ops wipe 1000 THEN ${FLUSH}`);
    expect([approve(driver, 1, "ann"), isIntact(driver)]).toEqual(["open", true]);
    expect([approve(driver, 1, "bob"), isIntact(driver)]).toEqual(["approved", false]);
  });

  it("does not lend its permissions to the next command of the commit", () => {
    const driver = guarded();
    driver.as("ann", "VOTE.OPEN ops list 1000 THEN 2 KEYS *");
    approve(driver, 1, "ann");
    driver.user = "bob";
    const replies = driver.commit([["VOTE.CAST", "1", "bob", "yes"], ["FLUSHALL"]]);
    expect(replies.map(({ kind }) => kind)).toEqual(["simple", "error"]);
  });

  it.each([
    ["for rejection", `ELSE ${FLUSH}`, "NOPERM this user has no permissions"],
    ["with a low threshold", `THRESHOLD 1 THEN ${FLUSH}`, "threshold of at least 2"],
    ["with the rule agree", `AGREE THEN ${FLUSH}`, "NOPERM this user has no permissions"],
    ["with the rule median", `MEDIAN 0 THEN ${FLUSH}`, "NOPERM this user has no permissions"],
    ["outside of the grant", "THEN 2 PANEL.REVOKE ops", "NOPERM this user has no permissions"],
    ["that vote", "THEN 4 VOTE.CAST 1 eve yes", "cannot be run inside"],
  ])("refuses commands %s", (_, options, error) => {
    expect(guarded().as("eve", `VOTE.OPEN ops s 1000 ${options}`)).toContain(error);
  });

  it("refuses other openers, also through a timer or a vote", () => {
    const driver = guarded();
    const open = `VOTE.OPEN ops s 1000 THEN ${FLUSH}`;
    expect(driver.as("bob", open)).toContain("may not open votes");
    driver.as("bob", `TIMER.SET t 1 ${open}`);
    driver.as("bob", "PANEL.SET own VOTERS bob");
    driver.as("bob", `VOTE.OPEN own s 1000 THEN 7 ${open}`);
    driver.pass(1);
    expect(approve(driver, 1, "bob")).toBe("failed");
    expect(driver.machine.stats.polls.open).toBe(0);
  });

  // The check at the opening sees only the outer command.
  const HIDDEN = `5 EVAL "return redis.call(ARGV[1])" 0 FLUSHALL x`;
  const FENCED = "4 FENCE lock 1 FLUSHALL";

  it.each([
    ["expiry", (driver: VoteDriver) => driver.pass(1000), "expired"],
    ["rejection", (driver: VoteDriver) => ["ann", "bob"].map((v) => driver.as(v, `VOTE.CAST 1 ${v} no`)), "rejected"],
  ])("runs the commands for %s with the permissions of the opener", (_, end, state) => {
    const driver = guarded();
    driver.cli("LOCK.TRY lock eve 100000");
    driver.as("eve", `VOTE.OPEN ops s 1000 ELSE ${FENCED}`);
    end(driver);
    expect([driver.field(1, "state"), isIntact(driver)]).toEqual([state, true]);
    expect(driver.field(1, "failure")).toContain("NOPERM");
  });

  it("does not lend its permissions to scripts, timers or later votes", () => {
    const driver = guarded();
    driver.as("eve", "PANEL.SET own VOTERS eve");
    const attached = [HIDDEN, "4 TIMER.SET t 1 FLUSHALL", `7 VOTE.OPEN own s 1 ELSE ${FLUSH}`];
    const states = attached.map((command, at) => {
      driver.as("eve", `VOTE.OPEN ops s 1000 THEN ${command}`);
      return approve(driver, at + 1, "ann", "bob");
    });
    driver.pass(10);
    expect([states, isIntact(driver)]).toEqual([["failed", "approved", "failed"], true]);
  });

  it("changes only by its own vote", () => {
    const driver = guarded();
    driver.as("eve", "PANEL.SET own SELF 1 VOTERS eve");
    for (const user of ["eve", "ann", "root", ""])
      for (const line of ["PANEL.SET ops VOTERS eve", "PANEL.DROP ops"])
        expect(driver.as(user, line)).toContain("changes only by its own vote");
    driver.as("eve", "VOTE.OPEN own s 1000 THEN 4 PANEL.SET ops VOTERS eve");
    expect(approve(driver, 1, "eve")).toBe("failed");
    driver.as("ann", "VOTE.OPEN ops s 1000 THEN 4 PANEL.SET ops VOTERS ann");
    expect(approve(driver, 2, "ann", "bob")).toBe("failed");
    expect(driver.field(2, "failure")).toContain("a weight from 1 to 1");
    driver.as("ann", "VOTE.OPEN ops s 1000 THEN 5 PANEL.SET ops VOTERS ann bob");
    expect(approve(driver, 3, "ann", "bob")).toBe("approved");
    expect(driver.cli("PANEL.VOTERS ops")).not.toContain("cy");
    expect(driver.cli("PANEL.GET ops")).toContain("dangerous");
  });

  it.each([
    ["new voters", "THEN 5 PANEL.SET ops VOTERS ann eve", undefined],
    ["a revoked grant", "", "PANEL.REVOKE ops"],
    ["a new grant", "", "PANEL.GRANT ops 2 THRESHOLD 3 OPENER ann +@dangerous"],
  ])("takes its permissions from open votes after %s", (_, attached, line) => {
    const driver = guarded();
    driver.as("eve", `VOTE.OPEN ops s 1000 THEN ${FLUSH}`);
    driver.as("ann", `VOTE.OPEN ops change 1000 ${attached}`);
    approve(driver, 2, "ann", "bob");
    if (line !== undefined) driver.as("root", line);
    expect([approve(driver, 1, "bob", "cy"), isIntact(driver)]).toEqual(["failed", true]);
    expect(driver.field(1, "failure")).toMatch(/^CHANGED the panel has changed/);
  });
});

describe("a grant", () => {
  const GRANT = "THRESHOLD 1 OPENER eve +@dangerous";

  it("needs an administrator, also in the vote of an own panel", () => {
    const driver = withUsers();
    driver.as("eve", "PANEL.SET own SELF 1 VOTERS eve");
    expect(driver.as("eve", `PANEL.GRANT own 1 ${GRANT}`)).toContain("NOPERM");
    expect(driver.as("eve", `VOTE.OPEN own s 1000 THEN 8 PANEL.GRANT own 1 ${GRANT}`)).toContain("NOPERM");
    expect(driver.as("eve", `VOTE.OPEN own s 1000 THEN ${FLUSH}`)).toContain("NOPERM");
  });

  it("is refused if the voters have changed since the administrator read them", () => {
    const driver = withUsers();
    driver.as("eve", "PANEL.SET ops VOTERS ann bob");
    driver.as("eve", "PANEL.DROP ops");
    driver.as("eve", "PANEL.SET ops VOTERS eve");
    expect(driver.as("root", `PANEL.GRANT ops 1 ${GRANT}`)).toMatch(/CHANGED the panel has revision 2/);
  });

  it("does not reach a vote that earlier voters of the panel decide", () => {
    const driver = withUsers();
    driver.cli("LOCK.TRY lock eve 100000");
    driver.as("eve", "PANEL.SET ops VOTERS eve");
    driver.as("eve", "VOTE.OPEN ops s 1000 THEN 4 FENCE lock 1 FLUSHALL");
    driver.as("eve", "PANEL.SET ops VOTERS ann bob");
    expect(driver.as("root", `PANEL.GRANT ops 2 ${GRANT}`)).toBe("(integer) 3");
    expect([approve(driver, 1, "eve"), isIntact(driver)]).toEqual(["failed", true]);
  });
});

describe("a panel without a grant", () => {
  it("is changed only by its creator or an administrator", () => {
    const driver = withUsers();
    driver.as("ann", "PANEL.SET p VOTERS ann");
    for (const line of ["PANEL.SET p VOTERS eve", "PANEL.DROP p"]) expect(driver.as("eve", line)).toContain("NOPERM");
    expect(["root", "ann"].map((user) => driver.as(user, "PANEL.SET p VOTERS bob"))).toEqual([
      "(integer) 2",
      "(integer) 3",
    ]);
  });

  it("with SELF is not changed by a vote with a lower threshold", () => {
    const driver = withUsers();
    driver.as("eve", "PANEL.SET p SELF ALL VOTERS ann eve");
    driver.as("eve", "VOTE.OPEN p s 1000 THRESHOLD 1 THEN 4 PANEL.SET p VOTERS eve");
    expect(approve(driver, 1, "eve")).toBe("failed");
  });

  it.each(["USER.SET ann -@string", "USER.SET ann OFF", "USER.DROP ann CASCADE"])(
    "runs no command after %s",
    (line) => {
      const driver = withUsers();
      driver.as("ann", "PANEL.SET p VOTERS root");
      driver.as("ann", "VOTE.OPEN p s 1000 THEN 2 GETDEL precious");
      // The next commit would remove the vote of a dropped user.
      driver.user = "root";
      const [, verdict] = driver.commit([line.split(" "), ["VOTE.CAST", "1", "root", "yes"]]);
      expect([verdict, isIntact(driver)]).toEqual([{ kind: "simple", text: "failed" }, true]);
    },
  );
});

it("only the voter casts a ballot and only the opener cancels, even against an administrator", () => {
  const driver = guarded();
  driver.as("ann", "VOTE.OPEN ops s 1000");
  for (const user of ["eve", "root"])
    for (const line of ["VOTE.CAST 1 bob yes", "VOTE.CANCEL 1"]) expect(driver.as(user, line)).toContain("NOPERM");
  expect(driver.as("ann", "VOTE.CANCEL 1")).toBe("OK");
});

describe("a panel of the cluster", () => {
  const NAME = "system:operators";
  const keys = [new Key(1), new Key(2)];
  const base = { arity: 1, flags: ["write"], keys: NO_KEYS, summary: "", syntax: "", examples: [] } as const;

  function withOperators(): { driver: VoteDriver; approvals: boolean[] } {
    const approvals: boolean[] = [];
    const create: CommandDefinition["run"] = (context) => {
      createOperators(
        context as KernelContext,
        keys.map(({ voter }) => voter.slice("key:".length)),
        "all",
      );
      return OK;
    };
    const commands: CommandDefinition[] = [
      { ...base, name: "CREATE", run: create },
      {
        ...base,
        name: "PROBE",
        categories: ["admin"],
        run: (it) => integer(approvals.push(it.access.isApprovedBy(NAME))),
      },
    ];
    const driver = withUsers({ modules: [moduleOf({ name: "probe", title: "", commands })] });
    driver.cli("CREATE");
    return { driver, approvals };
  }

  it.each(["root", ""])("is out of reach for a member that logs commands as '%s'", (user) => {
    const { driver, approvals } = withOperators();
    driver.as("ann", `VOTE.OPEN ${NAME} s 1000 THEN 1 PROBE`);
    for (const line of [
      "PANEL.SET system:other VOTERS eve",
      `PANEL.SET ${NAME} VOTERS eve`,
      `PANEL.DROP ${NAME}`,
      `PANEL.REVOKE ${NAME}`,
      `PANEL.GRANT ${NAME} 1 THRESHOLD 1 OPENER * +@all`,
      `VOTE.OPEN ${NAME} s 1000 THRESHOLD 1 THEN 1 PROBE`,
      `VOTE.CAST 1 ${keys[0]!.voter} yes`,
    ])
      expect(driver.as(user, line)).toContain("NOPERM");
    expect(driver.as("ann", "VOTE.CANCEL 1")).toContain("NOPERM");
    driver.as(user, "PROBE");
    driver.as(user, `VOTE.OPEN ${NAME} s 1 ELSE 1 PROBE`);
    driver.pass(1);
    for (const key of keys) driver.as(user, key.ballot(driver, 1, "yes"));
    expect(approvals).toEqual([false, false, true]);
  });

  it("replaces its voters by its own signed vote", () => {
    const { driver } = withOperators();
    driver.as("ann", `VOTE.OPEN ${NAME} s 1000 THEN 4 PANEL.SET ${NAME} VOTERS ${new Key(3).voter}`);
    for (const key of keys) driver.as("ann", key.ballot(driver, 1, "yes"));
    expect(driver.cli(`PANEL.VOTERS ${NAME}`)).toBe(`1) 1) "${new Key(3).voter}"\n   2) (integer) 1`);
  });
});

describe("a grant", () => {
  it("never permits administration", () => {
    const driver = withUsers();
    driver.as("root", "PANEL.SET ops VOTERS ann");
    for (const rule of ["+@admin", "+audit.rule"])
      expect(driver.as("root", `PANEL.GRANT ops 1 THRESHOLD 1 OPENER ann ${rule}`)).toContain("system:operators");
    driver.as("root", "PANEL.GRANT ops 1 THRESHOLD 1 OPENER ann +@all");
    expect(driver.as("ann", "VOTE.OPEN ops s 1000 THEN 3 AUDIT.RULE ADD *")).toContain("NOPERM");
    expect(driver.as("ann", "VOTE.OPEN ops s 1000 THEN 1 FLUSHALL")).toBe("(integer) 1");
  });
});

describe("a stored command", () => {
  it.each([
    ["a vote", `PANEL.SET own VOTERS eve`, `VOTE.OPEN own s 1000 ELSE 3 EVAL "return redis.call('FLUSHALL')" 0`],
    ["a timer", "PING", `TIMER.SET t 1000 EVAL "return redis.call('FLUSHALL')" 0`],
  ])("of %s gets no permission from a later user with the name of its own", (_, ...lines) => {
    const survives = (change: string): boolean => {
      const driver = withUsers();
      for (const line of lines) driver.as("eve", line);
      driver.as("root", change);
      driver.as("root", "USER.SET eve +@all +@dangerous");
      driver.pass(1000);
      driver.user = "root";
      return isIntact(driver);
    };
    expect(["USER.DROP eve CASCADE", "USER.SET eve RESET"].map(survives)).toEqual([true, false]);
  });
});
