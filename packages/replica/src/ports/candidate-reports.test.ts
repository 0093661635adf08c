import type { Command } from "@quorate/core";
import { integer } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import { expect, it } from "vitest";
import { CandidateReports } from "./candidate-reports.ts";

function memberWith({ areMembersSelected = true, signedCommands = 1 } = {}) {
  const clock = { now: 0 };
  const replica = {
    areMembersSelected,
    commands: new Map([
      ["eth.ready", { flags: ["overtakes"] }],
      ["eviction.touch", { flags: [] }],
    ]),
    readStale: () => ({ kind: "reply", reply: integer(signedCommands) }),
  };
  const reports = new CandidateReports(replica as unknown as RunningReplica, () => clock.now);
  /**
   * Simulates that the observer `from` forwards the same command to a member 100 times. Returns how many of these commands the
   * member's rate limit for candidates (`CandidateReports`) accepts.
   */
  const written = (from: number, line = "ETH.READY 1", user = ""): number => {
    const command = { user, words: line.split(" ").map((word) => Buffer.from(word)) } as unknown as Command;
    return Array.from({ length: 100 }).filter(() => reports.refusal(from, command) === undefined).length;
  };
  return { clock, written };
}

it("a member writes two reports a second for each candidate, and no other command without a user", () => {
  const { clock, written } = memberWith();
  expect([written(5, `ETH.READY ${"x".repeat(2000)}`), written(5, "EVICTION.TOUCH a")]).toEqual([0, 0]);
  expect([written(5), written(6), written(5, "SET a 1", "ann")]).toEqual([8, 8, 100]);
  clock.now += 1000;
  expect(written(5)).toBe(2);
  clock.now += 3_600_000;
  expect(written(5)).toBe(8);
});

it("observers have no such limit without stake, or outside signed-command mode", () => {
  for (const options of [{ areMembersSelected: false }, { signedCommands: 0 }])
    expect(memberWith(options).written(5)).toBe(100);
});
