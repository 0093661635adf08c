// The simulator runs the reports through faults (scenarios `subscribers-…`). These tests cover the turns of users and the patience.
import { OK, type Reply, tenantPrefix } from "@quorate/machine";
import { afterEach, expect, it, vi } from "vitest";
import { SubscriberReports } from "./subscriber-reports.ts";

afterEach(() => void vi.useRealTimers());

function open() {
  vi.useFakeTimers();
  const sent: { readonly words: readonly string[]; answer(reply: Reply | undefined): void }[] = [];
  const reports = new SubscriberReports({
    self: () => ({ number: 0, isMember: true, observer: "" }),
    submit: (words, answer) => void sent.push({ words, answer }),
    query: () => undefined,
    askSeries: () => {},
    newSeries: () => "series",
    now: Date.now,
    after: (delay, run) => void setTimeout(run, delay),
  });
  /** Applies the report that is under way after some time, and lets the next one begin. */
  function commit(afterMs = 1): void {
    vi.advanceTimersByTime(afterMs);
    sent.at(-1)!.answer(OK);
    vi.advanceTimersByTime(1);
  }
  function countMany(user: string, prefix: string, names: number, more: 1 | -1): void {
    for (let at = 0; at < names; at++) reports.count(user, "channel", prefix + at, more);
  }
  return { commit, countMany, reports, sent };
}

it.each([
  ["a channel of its own", "news"],
  ["the last channel of that backlog", "mine:999"],
])("a user does not wait for the backlog of another user when it subscribes to %s", (_, channel) => {
  const { commit, countMany, reports, sent } = open();
  const confirmed: string[] = [];
  countMany("greedy", "mine:", 1000, 1);
  reports.count("ann", "channel", channel, 1);
  for (const user of ["greedy", "ann"]) reports.whenCounted(user, 0, () => confirmed.push(user));
  const afterEachReport = Array.from({ length: 4 }, () => {
    commit();
    return confirmed.join();
  });
  expect(afterEachReport).toEqual(["ann", "ann", "ann", "ann,greedy"]);
  expect(sent[0]!.words).toContain(channel);
});

it("a publisher waits for one report of the changes of another user, and for none of another tenant", () => {
  const { commit, countMany, reports } = open();
  countMany("greedy", "mine:", 1000, 1);
  reports.count("greedy", "pattern", "mine:*", 1);
  const waits = () => [
    reports.isPending("greedy", "channel", "news"),
    reports.isPending("ann", "channel", "news"),
    reports.isPending("shop", "channel", `${tenantPrefix(16)}news`),
    reports.whenCounted("shop", 16, () => {}) !== undefined,
  ];
  expect(waits()).toEqual([true, true, false, false]);
  commit();
  expect(waits()).toEqual([true, false, false, false]);
});

it("a confirmation waits for at most a second, even if reports are applied meanwhile", () => {
  const { commit, countMany, reports } = open();
  const done = vi.fn();
  countMany("greedy", "mine:", 10_000, 1);
  reports.whenCounted("greedy", 0, done);
  for (let count = 0; count < 9; count++) commit(100);
  expect(done).not.toHaveBeenCalled();
  commit(100);
  expect(done).toHaveBeenCalled();
});

it("removals are reported although their user and others go on subscribing", () => {
  const { commit, countMany, reports, sent } = open();
  countMany("ann", "old:", 512, 1);
  while (!reports.isCurrent) commit();
  countMany("ann", "old:", 512, -1);
  for (let round = 0; round < 4; round++) {
    for (const user of ["ann", "bob"]) countMany(user, `${user}:${round}:`, 1000, 1);
    commit();
  }
  expect(sent.flatMap(({ words }) => words.slice(5)).filter((word) => word === "0")).toHaveLength(512);
});

it("a report does not search the start of a long backlog for each of its names", () => {
  const { countMany, sent } = open();
  countMany("ann", "", 1000, 1);
  const spies = [vi.spyOn(Map.prototype, "entries"), vi.spyOn(Map.prototype, "values")];
  vi.advanceTimersByTime(1);
  const searches = spies
    .flatMap(({ mock }) => mock.contexts as Map<unknown, unknown>[])
    .filter(({ size }) => size > 700);
  for (const spy of spies) spy.mockRestore();
  expect([searches.length, sent[0]!.words.length]).toEqual([1, 5 + 3 * 256]);
});

it("without a quorum, subscriptions are confirmed after a second, and those that have ended are never reported", () => {
  const { reports, sent } = open();
  const done = vi.fn();
  reports.count("ann", "channel", "kept", 1);
  reports.whenCounted("ann", 0, done);
  vi.advanceTimersByTime(999);
  expect(done).not.toHaveBeenCalled();
  for (let at = 0; at < 100; at++) {
    for (const user of ["ann", "bob"]) reports.count(user, "channel", `short ${at}`, 1);
    sent.at(-1)!.answer(undefined);
    vi.advanceTimersByTime(500);
    for (const user of ["ann", "bob"]) reports.count(user, "channel", `short ${at}`, -1);
  }
  sent.at(-1)!.answer(OK);
  vi.advanceTimersByTime(5000);
  expect([done.mock.calls.length, [...new Set(sent.map(({ words }) => words.slice(5).join(" ")))]]).toEqual([
    1,
    ["channel kept 1"],
  ]);
});
