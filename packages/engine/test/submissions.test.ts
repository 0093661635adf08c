import { expect, it } from "vitest";
import { COMMAND_OVERHEAD, commandEnd } from "../src/dag/payload.ts";
import { DEFAULT_RULES, DEFAULT_TUNING } from "../src/options.ts";
import type { Ticket } from "../src/ports.ts";
import { type Payload, Submissions } from "../src/propose/submissions.ts";

class Answer implements Ticket {
  outcome = "";
  fail(outcome: string): void {
    this.outcome = outcome;
  }
}

function open(payloadBytesMax: number, waitingBytesMax = 1000): Submissions<Answer> {
  const rules = { ...DEFAULT_RULES, payloadBytesMax };
  const submissions = new Submissions<Answer>(3, rules, { ...DEFAULT_TUNING, waitingBytesMax }, () => undefined);
  submissions.closed = false;
  return submissions;
}

function submit(submissions: Submissions<Answer>, text: string, ticket = new Answer()): boolean {
  const offset = submissions.begin(text.length + 5);
  if (offset < 0) return false;
  const { written } = new TextEncoder().encodeInto(text, submissions.buffer.subarray(offset));
  submissions.end(offset + written, ticket);
  return true;
}

function commandsIn({ buffer, end, start }: Payload): string[] {
  const payload = buffer.subarray(start, end);
  const commands: string[] = [];
  for (let at = 0; at < payload.length; at = commandEnd(payload, at))
    commands.push(new TextDecoder().decode(payload.subarray(at + COMMAND_OVERHEAD, commandEnd(payload, at))));
  return commands;
}

it("commands are taken in order, in payloads of limited size", () => {
  const submissions = open(40);
  for (const text of ["first", "second", "third", "fourth"]) expect(submit(submissions, text)).toBe(true);
  expect(commandsIn(submissions.take()!)).toEqual(["first", "second", "third"]);
  expect(commandsIn(submissions.take()!)).toEqual(["fourth"]);
  expect(submissions.take()).toBeUndefined();
});

it("a payload has a limited number of commands", () => {
  const submissions = open(1_000_000, 1_000_000);
  for (let nth = 0; nth < 5000; nth++) submit(submissions, "x");
  expect([1, 2, 3].map(() => submissions.take()?.tickets.length)).toEqual([2000, 2000, 1000]);
});

it("a command is refused if it is too large, or if too many bytes wait", () => {
  const submissions = open(1000, 30);
  expect(submissions.begin(submissions.bytesMax + 1)).toBe(-1);
  expect(submit(submissions, "x".repeat(40))).toBe(true);
  expect(submit(submissions, "y")).toBe(false);
  submissions.abandoned(submissions.waitingBytes);
  expect(submit(submissions, "z")).toBe(true);
});

it("commands that no block carries are refused as not applied", () => {
  const submissions = open(1000);
  const ticket = new Answer();
  submit(submissions, "command", ticket);
  submissions.refuseWaiting();
  expect(ticket.outcome).toBe("not-applied");
  expect(submissions.count).toBe(0);
  expect(submissions.waitingBytes).toBe(0);
});

it("fewer commands may wait while commits are slow, and as many as before afterwards", () => {
  const submissions = open(1000, 100_000);
  const fill = (): number => {
    while (submit(submissions, "x".repeat(900)));
    return submissions.waitingBytes;
  };
  const commit = (everyMs: number, count: number, from: number): void => {
    for (let nth = 1; nth <= count; nth++) submissions.committed(904, from + nth * everyMs);
  };
  expect(fill()).toBeGreaterThan(99_000);
  // At this pace, 20 commands take two seconds.
  commit(100, 95, 0);
  const slow = fill();
  expect(slow).toBeGreaterThan(10_000);
  expect(slow).toBeLessThan(25_000);
  commit(1, Math.floor(slow / 904), 20_000);
  for (let burst = 0; burst < 100; burst++) {
    submit(submissions, "y".repeat(900));
    commit(1, 1, 30_000 + burst);
  }
  expect(fill()).toBeGreaterThan(99_000);
});
