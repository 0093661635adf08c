import { expect, it } from "vitest";
import { Voters } from "./voters.ts";

const VOTING = { canVote: true, backlogMs: 7 };

/** Returns whether a member counts after ten keep-alives, while this replica makes 100 rounds a second. */
function canVoteWith(roundAt: (second: number) => number): boolean {
  const voters = new Voters();
  for (let second = 0; second <= 10; second++) voters.reported(1, VOTING, roundAt(second), 100 * second, 1000 * second);
  return voters.of(1, 10_000)!.canVote;
}

it("a member counts while it follows the rounds within seconds, whatever it says about itself otherwise", () => {
  expect(canVoteWith((second) => 100 * (second - 3))).toBe(true);
  expect(canVoteWith((second) => 100 * (second - 20))).toBe(false);
});

it("a member counts only while it says so on its current link, and not when it falls silent", () => {
  const voters = new Voters();
  expect(voters.of(1, 0)).toBeUndefined();
  voters.reported(1, VOTING, 5, 5, 0);
  expect([voters.of(1, 4999), voters.of(1, 5000)!.canVote]).toEqual([VOTING, false]);
  voters.reported(1, { ...VOTING, canVote: false }, 5, 5, 6000);
  expect(voters.of(1, 6000)!.canVote).toBe(false);
  voters.linkDown(1);
  expect(voters.of(1, 6000)).toBeUndefined();
});
