import type { StatusReport } from "@quorate/client/api";
import { expect, it } from "vitest";
import { statusReport } from "../../test/status-report.ts";
import { Events } from "./events.ts";

const DOWN = { up: false };

/**
 * Feeds the status reports in order to a new `Events`, which derives events from the differences between reports. Returns these
 * events as text, without the initial event for the start of the replica.
 */
function eventsOf(...statuses: readonly StatusReport[]): readonly string[] {
  const events = new Events(0);
  for (const [at, status] of statuses.entries()) events.observe(status, at + 1);
  return events.after(0).map((event) => Object.values(event).join(" ").trim());
}

const upFor = (uptimeSeconds: number, status: StatusReport) => ({
  ...status,
  replica: { ...status.replica, uptimeSeconds },
});

it("events name each member and each quorum that is lost or returns, once", () => {
  const lost = statusReport({ members: [{}, {}, DOWN, DOWN, DOWN] });
  expect(eventsOf(statusReport(), lost, lost, statusReport({ members: [{}, {}, {}, DOWN, DOWN] }))).toEqual([
    "2 member-down c",
    "2 member-down d",
    "2 member-down e",
    "2 quorum-lost",
    "4 member-up c",
    "4 quorum-regained",
  ]);
});

it("a start is no loss, unless a member stays away", () => {
  const alone = statusReport({ members: [{}, DOWN, DOWN, DOWN, DOWN] });
  const most = statusReport({ members: [{}, {}, {}, {}, DOWN] });
  expect(eventsOf(upFor(1, alone), upFor(3, most), upFor(30, most), statusReport())).toEqual([
    "3 member-down e",
    "4 member-up e",
  ]);
});

it("events name new epochs and levels, but not those through which a replica catches up", () => {
  const at = (epoch: number, current: number, count: number, ready = true): StatusReport => {
    const status = statusReport({ count });
    return { ...status, epoch, ready, level: { ...status.level, current } };
  };
  const statuses = [at(0, 1, 3, false), at(1, 1, 4), at(2, 1, 5), at(2, 2, 5), at(0, 1, 3, false), at(2, 2, 5)];
  expect(eventsOf(...statuses, at(3, 2, 4))).toEqual(["3 epoch 2 e", "4 level 2", "7 epoch 3  e"]);
});

it("events name new flushes and changes of import mode, but no flush from before the start", () => {
  const events = new Events(0);
  for (const [at, number] of [4, 4, 5, 5, 8].entries())
    events.observeData(
      { isImporting: at === 1, lastFlush: { number, commit: 10 * number, command: "FLUSHDB" } },
      at + 1,
    );
  expect(events.after(0).map((event) => Object.values(event).join(" "))).toEqual([
    "2 import-began",
    "3 import-ended",
    "3 flush FLUSHDB 50 1",
    "5 flush FLUSHDB 80 3",
  ]);
});

it("events keep only the newest flushes", () => {
  const events = new Events(0);
  for (let number = 1; number <= 300; number++)
    events.observeData({ isImporting: false, lastFlush: { number, commit: number, command: "FLUSHDB" } }, number);
  expect([events.after(0).length, events.after(280).length]).toEqual([20, 20]);
});

it("a member that comes and goes cannot fill the memory with events", () => {
  const statuses = Array.from({ length: 300 }, (_, at) => statusReport({ members: [{}, { up: at % 2 === 0 }] }));
  expect(eventsOf(...statuses)).toHaveLength(200);
});
