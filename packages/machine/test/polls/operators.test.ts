// A Byzantine member, which can log any command as any user, must not stop the vote that removes it.
import { OPERATORS_PANEL } from "@quorate/core";
import { clusterOf, splitLine } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { POSTPONED } from "../../src/state/postponed.ts";
import { Key, withUsers } from "./fixtures.ts";

const [operator, successor] = [new Key(1), new Key(2)] as const;
const cluster = { ...clusterOf(5, 1), operators: { keys: [operator.voter.slice(4)], threshold: 1 } };
const OPEN = `VOTE.OPEN ${OPERATORS_PANEL} s 60000`;
const REMOVE = "THEN 2 MEMBER.REMOVE r5";

it("the operators vote at maxmemory, and other panels do not", () => {
  const driver = withUsers({ cluster });
  driver.cli("PANEL.SET p VOTERS ann");
  driver.cli("EVICTION.SET 1 noeviction");
  for (const line of ["VOTE.OPEN p s 60000", "PANEL.SET p VOTERS bob"]) expect(driver.cli(line)).toContain("OOM");
  const change = `4 PANEL.SET ${OPERATORS_PANEL} VOTERS ${successor.voter}`;
  expect(driver.as("root", `${OPEN} ${REMOVE} ${change}`)).toBe("(integer) 1");
  expect(driver.cli(operator.ballot(driver, 1, "yes"))).toBe("approved");
});

it("a member that fills the quotas of a user does not stop that user's votes through other members", () => {
  const driver = withUsers({ cluster, config: { openVotesPerUserMax: 1, votesPerUserMax: 1 } });
  driver.author = 4;
  for (const line of ["PANEL.SET p VOTERS ann", "VOTE.OPEN p s 60000 KEEP 1", `${OPEN} KEEP 1`])
    expect(driver.as("root", line)).toContain("(integer)");
  expect(driver.as("root", OPEN)).toContain("may have 1 open and kept votes");
  driver.author = 0;
  expect(driver.as("root", `${OPEN} KEEP 1 ${REMOVE}`)).toBe("(integer) 3");
  expect(driver.cli(operator.ballot(driver, 3, "yes"))).toBe("approved");
  for (const ms of [60_000, 1, 1]) driver.pass(ms);
  expect(driver.entries().filter(([key]) => /^(vd|q[^p])/.test(key))).toEqual([]);
});

it("a timer that spends every commit postpones other ballots, but not each member's first one for the operators", () => {
  const driver = withUsers({ cluster, config: { stepsPerCommit: 2000 } });
  driver.cli(`PANEL.SET p VOTERS ${operator.voter}`);
  for (const line of ["VOTE.OPEN p s 60000", `${OPEN} ${REMOVE}`]) driver.cli(line);
  const ballot = (id: number, value: string): string[] => splitLine(operator.ballot(driver, id, value));
  const nextCommit = (...commands: string[][]) => {
    driver.time += 1;
    return driver.commit(commands);
  };
  const script =
    "for i = 1, 500 do redis.call('GET', 'a') end redis.call('TIMER.SET', 't', 1, 'EVAL', ARGV[1], 0, ARGV[1])";
  driver.run("EVAL", script, "0", script);
  for (let attempt = 0; attempt < 3; attempt++) expect(nextCommit(ballot(1, "yes"))).toEqual([POSTPONED]);
  const forged = [...ballot(2, "no").slice(0, -1), successor.sign(driver, 2, "no")];
  expect(nextCommit(forged, forged).map((reply) => reply === POSTPONED)).toEqual([false, true]);
  expect(nextCommit(ballot(2, "yes"))).toEqual([{ kind: "simple", text: "approved" }]);
  expect(driver.machine.membership.members).toHaveLength(4);
});
