// A Byzantine member, which can log any command as any user, must not stop the vote that removes it.
import { OPERATORS_PANEL } from "@quorate/core";
import { clusterOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Key, withUsers } from "./fixtures.ts";

const operator = new Key(1);
const successor = new Key(2);
const cluster = { ...clusterOf(5, 1), operators: { keys: [operator.voter.slice(4)], threshold: 1 } };
const OPEN = `VOTE.OPEN ${OPERATORS_PANEL} s 60000`;
const REMOVE = "THEN 2 MEMBER.REMOVE r5";

it("the operators vote at maxmemory, and other panels do not", () => {
  const driver = withUsers({ cluster });
  driver.cli("PANEL.SET p VOTERS ann");
  driver.cli("SETTING.SET memory-limit 1 noeviction");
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
  expect(driver.recordsOf("votes.poll", "votes.open", "votes.motion")).toEqual([]);
  expect(driver.recordsOf("votes").filter((key) => /^d|^c.* /.test(key))).toEqual([]);
});

it("an administrator does not end a vote of the operators by dropping its opener", () => {
  const driver = withUsers({ cluster: { ...clusterOf(5), operators: cluster.operators } });
  expect(driver.as("ann", `${OPEN} THEN 4 SETTING.SET memory-limit 0 noeviction`)).toBe("(integer) 1");
  expect(driver.as("root", "USER.DROP ann")).toBe("(integer) 1");
  driver.passDeadlines(100);
  expect(driver.cli(operator.ballot(driver, 1, "yes"))).toBe("approved");
});

it("only the opener, administrators and operators see the hashes in a vote of the operators", () => {
  const driver = withUsers({ cluster: { ...clusterOf(5), operators: cluster.operators } });
  const password = "scrypt$15$8$1$bWFyaw$bWFyaw";
  const token = "7".repeat(64);
  const changes = `6 USER.SET cy hash ${password} TOKENHASH ${token} 3 USER.RULES cy #${token}`;
  expect(driver.as("ann", `${OPEN} THEN ${changes}`)).toBe("(integer) 1");
  const hashesFor = (user: string): number => driver.as(user, "VOTE.GET 1").match(/bWFyaw"|7{64}/g)?.length ?? 0;
  expect(["ann", "root", OPERATORS_PANEL, "bob"].map(hashesFor)).toEqual([3, 3, 3, 0]);
  expect(driver.as("bob", "VOTE.GET 1")).toContain("USER.RULES");
});
