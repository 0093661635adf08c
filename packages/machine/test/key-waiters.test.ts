import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { bytesOf } from "../src/base/byte-string.ts";
import { errors } from "../src/base/errors.ts";
import { NULL_ARRAY, withEffect } from "../src/base/reply.ts";
import { ChangeReader } from "../src/waiting/change-reader.ts";
import { KeyWaiters } from "../src/waiting/key-waiters.ts";
import type { ObservedState } from "../src/waiting/observed-state.ts";

it.each([
  ["keeps waiting", "WRONGTYPE", withEffect(errors.wrongType.reply(), "none"), false],
  // A rejected command must never be applied.
  ["ends", "REJECTED", errors.commandExpired.reply(), true],
  ["ends", "WRONGTYPE after an effect", withEffect(errors.wrongType.reply(), "kept"), true],
])("BLMOVE %s if its early pop gets the error %s", (_, __, error, ends) => {
  const { commands } = new Driver().machine;
  const state: ObservedState = {
    readStale: () => ({ kind: "refused", reason: "recovering" }),
    onCommit: () => () => {},
  };
  const waiters = new KeyWaiters(state, new ChangeReader(state));
  let runs = 0;
  const waiter = waiters.add({
    command: commands.get("blmove")!,
    words: ["BLMOVE", "jobs", "taken", "LEFT", "RIGHT", "0"],
    database: 0,
    session: undefined,
    run: () => void (runs += 1),
    read: () => expect.unreachable(),
    answer: () => expect.unreachable(),
  });
  waiter.start(true);
  expect(waiter.receive(NULL_ARRAY)).toBeUndefined();
  waiters.popAfter(commands.get("rpush")!, ["RPUSH", "jobs", "a"].map(bytesOf), 0);
  expect(runs).toBe(2);
  expect(waiter.receive(error)).toEqual(ends ? error : undefined);
});

it.each([
  ["runs again", "arrive late", true, 2],
  ["sleeps", "precede later commits", false, 1],
])("BLPOP %s if its key has changed during an attempt, and replies %s", (_, __, repliesLate, expected) => {
  const state: ObservedState = {
    repliesLate,
    readStale: () => ({ kind: "refused", reason: "recovering" }),
    onCommit: () => () => {},
  };
  const waiters = new KeyWaiters(state, new ChangeReader(state));
  let runs = 0;
  const waiter = waiters.add({
    command: new Driver().machine.commands.get("blpop")!,
    words: ["BLPOP", "jobs", "0"],
    database: 0,
    session: undefined,
    run: () => void (runs += 1),
    read: () => expect.unreachable(),
    answer: () => expect.unreachable(),
  });
  waiter.start(true);
  waiters.wakeFor(["jobs"]);
  waiter.receive(NULL_ARRAY);
  expect(runs).toBe(expected);
  waiter.receive(NULL_ARRAY);
  expect(runs).toBe(expected);
});
