import type { Command } from "@quorate/core";
import { array, bulk, byteString, integer, type Reply } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import { expect, it } from "vitest";
import { CandidateReports } from "./candidate-reports.ts";

function memberWith({ areMembersSelected = true, signedCommands = 1 } = {}) {
  const clock = { now: 0 };
  /** The replicas to which the only user is bound. */
  const bindings = ["paris"];
  const replyTo = (name: string): Reply =>
    name === "USER.SIGNED"
      ? integer(signedCommands)
      : name === "USER.LIST"
        ? array([bulk("shop")])
        : { kind: "map", entries: [[bulk("members"), array(bindings.map((each) => bulk(each)))]] };
  const replica = {
    areMembersSelected,
    usersRevision: 1,
    commands: new Map([
      ["eth.ready", { flags: ["overtakes"] }],
      ["eviction.touch", { flags: [] }],
    ]),
    readStale: ([name]: Uint8Array[]) => ({ kind: "reply", reply: replyTo(byteString(name!)) }),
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
  return { bindings, clock, replica, written };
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

it("a candidate reports subscribers only while a user is bound to it", () => {
  const { bindings, replica, written } = memberWith();
  const counts = () => ["paris", "rome"].map((name, at) => written(at, `SUBSCRIBERS.REPORT ${name} a 1 0`));
  expect(counts()).toEqual([100, 0]);
  bindings.pop();
  expect(counts()).toEqual([0, 0]);
  bindings.push("rome");
  replica.usersRevision++;
  expect(counts()).toEqual([0, 100]);
});

it("reports of subscribers are limited by their size, and leave the candidate its other reports", () => {
  const { clock, written } = memberWith();
  const reportOf = (bytes: number): string => `SUBSCRIBERS.REPORT paris a 1 0 channel ${"x".repeat(bytes)} 1`;
  expect([written(5, reportOf(1_000_000)), written(5, reportOf(40_000)), written(5)]).toEqual([0, 12, 8]);
  clock.now += 1000;
  expect(written(5, reportOf(40_000))).toBe(3);
});

it("reports of subscribers are limited by their number of names, even if these are short", () => {
  const { written } = memberWith();
  expect(written(5, `SUBSCRIBERS.REPORT paris a 1 0${" channel x 1".repeat(256)}`)).toBeLessThan(30);
});

it("observers have no such limit without stake, or outside signed-command mode", () => {
  for (const options of [{ areMembersSelected: false }, { signedCommands: 0 }])
    expect(memberWith(options).written(5)).toBe(100);
});
