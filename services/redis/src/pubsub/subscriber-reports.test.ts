// The simulator runs the reports through faults (scenarios `subscribers-…`). These tests cover the tenants and the patience.
import { ByteMap, OK, type Reply, tenantPrefix } from "@quorate/machine";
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
  return { reports, sent };
}

it("a tenant's subscription does not wait for the many subscriptions of another tenant", () => {
  const { reports, sent } = open();
  const confirmed: number[] = [];
  for (let at = 0; at < 1000; at++) reports.count("channel", tenantPrefix(16) + at, 1);
  reports.count("channel", `${tenantPrefix(17)}news`, 1);
  for (const tenant of [16, 17]) reports.whenCounted(tenant, () => confirmed.push(tenant));
  const afterEachReport = Array.from({ length: 4 }, () => {
    vi.advanceTimersByTime(900);
    sent.at(-1)!.answer(OK);
    vi.advanceTimersByTime(1);
    return [...confirmed];
  });
  expect(afterEachReport).toEqual([[17], [17], [17], [17, 16]]);
});

it("a report does not search the start of a long backlog for each of its names", () => {
  const { reports, sent } = open();
  for (let at = 0; at < 1000; at++) reports.count("channel", String(at), 1);
  const values = vi.spyOn(ByteMap.prototype, "values");
  vi.advanceTimersByTime(1);
  const searches = values.mock.calls.length;
  values.mockRestore();
  expect([searches, sent[0]!.words.length]).toEqual([1, 5 + 3 * 256]);
});

it("without a quorum, subscriptions are confirmed after a second, and those that have ended are never reported", () => {
  const { reports, sent } = open();
  const done = vi.fn();
  reports.count("channel", "kept", 1);
  reports.whenCounted(0, done);
  vi.advanceTimersByTime(999);
  expect(done).not.toHaveBeenCalled();
  for (let at = 0; at < 100; at++) {
    reports.count("channel", `short ${at}`, 1);
    sent.at(-1)!.answer(undefined);
    vi.advanceTimersByTime(500);
    reports.count("channel", `short ${at}`, -1);
  }
  sent.at(-1)!.answer(OK);
  vi.advanceTimersByTime(5000);
  expect([done.mock.calls.length, [...new Set(sent.map(({ words }) => words.slice(5).join(" ")))]]).toEqual([
    1,
    ["channel kept 1"],
  ]);
});
