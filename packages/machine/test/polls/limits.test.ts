// The work and the sizes of votes are bounded, and a failure of their commands stays inside the vote.
import { scaled } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { Budget } from "../../src/accounts/budget.ts";
import { POSTPONED, RESUME } from "../../src/accounts/postponed.ts";
import { NUMBERS_MAX } from "../../src/features/votes/median.ts";
import { VOTERS_MAX } from "../../src/features/votes/panels.ts";
import { VoteDriver, withUsers } from "./fixtures.ts";

const names = (count: number): string[] => Array.from({ length: count }, (_, at) => `v${at}`);
const ENDLESS = '3 EVAL "while true do end" 0';
const COUNTING = `3 EVAL "for i = 1, 1500 do redis.call('INCR', 'n') end" 0`;

function withPanel(voters: number, driver = new VoteDriver()): VoteDriver {
  driver.run("PANEL.SET", "p", "VOTERS", ...names(voters));
  return driver;
}

it.each(["", "AGREE", "MEDIAN 0"])(
  "a ballot of the rule '%s' takes as many steps with 1,000 voters as with 3",
  (rule) => {
    const [few, many] = [3, 1000].map((voters) => {
      const driver = withPanel(voters);
      driver.cli(`VOTE.OPEN p s 1000 ${rule} THRESHOLD ALL`);
      const [last, ...others] = names(voters - 1).map((name) => ["VOTE.CAST", "1", name, rule === "" ? "yes" : "1"]);
      driver.commit(others);
      const step = vi.spyOn(Budget.prototype, "step");
      expect(driver.run(...last!)).toEqual({ kind: "simple", text: "open" });
      const steps = step.mock.calls.reduce((sum, [count = 1]) => sum + count, 0);
      step.mockRestore();
      return steps;
    });
    expect(many).toBe(few);
  },
);

it.each([1, VOTERS_MAX])("the largest median of %i voters is computed", (voters) => {
  const driver = withPanel(voters);
  const length = NUMBERS_MAX / voters;
  expect(driver.cli(`VOTE.OPEN p s 1000 MEDIAN 0 LENGTH ${length + 1}`)).toContain(`from 1 to ${length}`);
  driver.cli(`VOTE.OPEN p s 1000 MEDIAN 0 LENGTH ${length}`);
  const vector = (number: number): string => Array(length).fill(number).join(",");
  driver.commit(names(voters).map((name, at) => ["VOTE.CAST", "1", name, vector(at + 1)]));
  expect(driver.field(1, "result")).toBe(vector(Math.ceil(voters / 2)));
});

it.each(["nan", "NaN", "inf", "Infinity", "1e999", '""', "0x10", '" 1"', "1".repeat(33), "1,2"])(
  "the ballot %s for a median is refused and changes nothing",
  (value) => {
    const driver = withPanel(1);
    driver.cli("VOTE.OPEN p s 1000 MEDIAN 0");
    expect(driver.cli(`VOTE.CAST 1 v0 ${value}`)).toMatch(
      /ERR (number 1 of the ballot|a ballot of this vote must have 1)/,
    );
    expect(driver.cli("VOTE.CAST 1 v0 -0")).toBe("approved");
    expect(driver.field(1, "result")).toBe("0");
  },
);

describe("attached commands", () => {
  it("are all undone if one exceeds the steps of a vote, with their messages", () => {
    const driver = withPanel(1);
    driver.cli(`VOTE.OPEN p s 1000 THEN 3 SET a 1 3 PUBLISH news x ${ENDLESS}`);
    expect(driver.cli("VOTE.CAST 1 v0 yes")).toBe("failed");
    expect(driver.machine.publication?.messages).toEqual([]);
    expect(driver.field(1, "failure")).toContain("the commands of a vote exceed the limit of 200000 steps");
    expect(driver.cli("GET a")).toBe("(nil)");
  });

  it("succeed although other commands have used nearly all steps of the commit", () => {
    const driver = withPanel(1, new VoteDriver({ config: { stepsPerCommit: 2000 } }));
    driver.cli(`VOTE.OPEN p s 1000 THEN ${COUNTING}`);
    driver.commit([
      ["EVAL", "for i = 1, 2000 do end", "0"],
      ["VOTE.CAST", "1", "v0", "yes"],
    ]);
    expect(driver.cli("GET n")).toBe('"1500"');
  });

  it("have the lower step limit of their opener, unless their panel has a grant, and never that of a voter", () => {
    const driver = withUsers();
    driver.cli("USER.SET eve STEPS 20000");
    driver.cli("PANEL.SET plain VOTERS eve");
    driver.cli("PANEL.SET own SELF 1 VOTERS eve");
    driver.cli("PANEL.SET granted VOTERS eve");
    driver.cli("PANEL.GRANT granted 3 THRESHOLD 1 OPENER eve +@read");
    const states = ["eve plain", "eve own", "eve granted", "ann plain"].map((line, at) => {
      const [opener, panel] = line.split(" ");
      driver.as(opener!, `VOTE.OPEN ${panel} s 1000 THEN ${COUNTING}`);
      return driver.as("eve", `VOTE.CAST ${at + 1} eve yes`);
    });
    expect(states).toEqual(["failed", "failed", "approved", "approved"]);
  });

  it("run in the database of the opener, and can read the result", () => {
    const driver = withPanel(1);
    const script = "redis.call('SET', 'a', redis.call('VOTE.RESULT', 1)[2])";
    driver.cli(`"\\x00\\x03" VOTE.OPEN p s 1000 AGREE THEN 3 EVAL "${script}" 0`);
    driver.cli('"\\x00\\x05" VOTE.CAST 1 v0 blue');
    expect(["03", "05"].map((database) => driver.cli(`"\\x00\\x${database}" GET a`))).toEqual(['"blue"', "(nil)"]);
  });

  it("leave only the beginning of a long error", () => {
    const driver = withPanel(1);
    driver.cli(`VOTE.OPEN p s 1000 THEN 3 EVAL "return redis.error_reply(string.rep('x', 1000000))" 0`);
    driver.cli("VOTE.CAST 1 v0 yes");
    expect(driver.field(1, "failure")).toMatch(/^ABORTED 'eval': .{500,512}$/);
  });

  it("do not take the start of their deadlines from a timestamp far ahead", () => {
    const driver = withPanel(1);
    driver.cli("VOTE.OPEN p s 1000 THEN 5 SET a 1 PX 50");
    driver.commit([["VOTE.CAST", "1", "v0", "yes"]], 2 ** 46);
    expect(driver.cli("PTTL a")).toBe("(integer) 1050");
  });
});

describe("many votes at once", () => {
  const config = { stepsPerVote: 10_000, stepsPerCommit: 25_000, stepsPerCommand: 25_000 };

  it("expire over several commits, each once, and take no ballot meanwhile", () => {
    const count = scaled({ small: 2500, all: 10_000 });
    const driver = withPanel(1);
    for (let opened = 0; opened < count; opened += 500)
      driver.commit(Array(500).fill("VOTE.OPEN p s 10 ELSE 2 INCR n".split(" ")));
    driver.pass(10);
    expect(driver.machine.stats.polls.open).toBe(count - driver.machine.config.timersPerCommit);
    expect(driver.cli(`VOTE.CAST ${count} v0 yes`)).toContain("CLOSED the deadline");
    while (driver.machine.stats.polls.open > 0) driver.pass(1);
    expect(driver.cli("GET n")).toBe(`"${count}"`);
  });

  it("with long commands expire a few in each commit", () => {
    const driver = withPanel(1, new VoteDriver({ config }));
    for (let vote = 0; vote < 7; vote++) driver.cli(`VOTE.OPEN p s 1 ELSE ${ENDLESS}`);
    const open = [1, 2, 3].map(() => {
      driver.pass(1);
      return driver.machine.stats.polls.open;
    });
    expect(open).toEqual([4, 1, 0]);
  });

  it("with long commands postpone the ballots that would decide more of them", () => {
    const driver = withPanel(1, new VoteDriver({ config }));
    const ids = ["1", "2", "3", "4"];
    for (const _ of ids) driver.cli(`VOTE.OPEN p s 1000 THEN ${ENDLESS}`);
    const replies = driver.commit(ids.map((id) => ["VOTE.CAST", id, "v0", "yes"]));
    expect(replies.indexOf(POSTPONED)).toBe(3);
    driver.run(RESUME);
    expect([driver.field(4, "cast"), driver.cli("VOTE.CAST 4 v0 yes")]).toEqual(["0", "failed"]);
  });
});

it("each user has quotas for panels, open votes and kept votes", () => {
  const driver = withUsers({ config: { panelsPerUserMax: 1, openVotesPerUserMax: 1, votesPerUserMax: 2 } });
  const open = "VOTE.OPEN p s 10 KEEP 100";
  driver.as("ann", "PANEL.SET p VOTERS ann");
  expect(driver.as("ann", "PANEL.SET q VOTERS ann")).toContain("may have 1 panels");
  driver.as("ann", open);
  expect(driver.as("ann", open)).toContain("may have 1 open votes");
  driver.pass(10);
  driver.as("ann", open);
  driver.pass(10);
  expect([driver.as("ann", open), driver.as("bob", open)]).toEqual([expect.stringContaining("kept"), "(integer) 3"]);
  driver.pass(100);
  expect(driver.as("ann", open)).toBe("(integer) 4");
});

it.each([
  ["voters", ["PANEL.SET", "q", "VOTERS", ...names(VOTERS_MAX + 1)], "1 to 1024 voters"],
  ["subject", ["VOTE.OPEN", "p", "s".repeat(1025), "10"], "1 to 1024 bytes"],
  ["commands", ["VOTE.OPEN", "p", "s", "10", "THEN", "3", "SET", "a", "x".repeat(65_536)], "65536 bytes"],
  ["value", ["VOTE.CAST", "1", "v0", "x".repeat(4097)], "4096 bytes"],
])("the size of the %s has a limit", (_, words, error) => {
  const driver = withPanel(1);
  driver.cli("VOTE.OPEN p s 1000 AGREE");
  expect(driver.run(...words)).toMatchObject({ text: expect.stringContaining(error) });
});
