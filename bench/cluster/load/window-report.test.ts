// Tests the figures of `npm run bench -- failover` with connections whose pauses are known.
import { describe, expect, it } from "vitest";
import type { Window } from "./messages.ts";
import { reportWindow, type Seen } from "./window-report.ts";

const calm: Window = { name: "calm", from: 0, to: 1_000, unhealthy: [] };
const struck: Window = { name: "struck", from: 1_000, to: 2_000, unhealthy: [1] };
const later: Window = { name: "later", from: 2_000, to: 3_000, unhealthy: [] };

/**
 * Returns synthetic timings of the writes on one connection. A write is scheduled every 10 ms, and is answered 1 ms later. A
 * write that is scheduled during `pause` is answered when the pause ends.
 */
function connection(replica: number, pause?: { readonly from: number; readonly to: number }): Seen["writers"][number] {
  const dueAt = Array.from({ length: 300 }, (_, turn) => turn * 10);
  const doneAt = dueAt.map((due) => (pause !== undefined && due >= pause.from && due < pause.to ? pause.to : due + 1));
  return { replica, dueAt, doneAt };
}

function seen(...writers: Seen["writers"]): Seen {
  return { writers, errors: [], stalls: [], endedAt: 3_000, windows: [calm, struck, later] };
}

describe("the report of a window", () => {
  it("contains the interval between two writes as the pause if all writes are answered", () => {
    const report = reportWindow(calm, seen(connection(0), connection(1)));
    expect(report).toMatchObject({ pauseMs: 10, slowestMs: 1, p99Ms: 1, perConnection: 100, writes: 200 });
  });

  it("contains a pause of a replica only if none of its connections is answered", () => {
    const paused = connection(0, { from: 1_200, to: 1_500 });
    expect(reportWindow(struck, seen(paused, connection(0))).replicaPauseMs).toBe(10);
    expect(reportWindow(struck, seen(paused, paused, connection(2))).replicaPauseMs).toBe(309);
  });

  it("contains the longest pause of a single connection", () => {
    const report = reportWindow(struck, seen(connection(0), connection(2, { from: 1_200, to: 1_500 })));
    expect(report).toMatchObject({ pauseAt: 2, pauseMs: 1_500 - 1_191, pauseAfterMs: 191, slowestMs: 300 });
  });

  it("measures the delay of a write from the time it was due", () => {
    const { slowestMs } = reportWindow(struck, seen(connection(0, { from: 1_000, to: 1_700 })));
    expect(slowestMs).toBe(700);
  });

  it("contains the whole length of a pause that overlaps the window", () => {
    const all = seen(connection(0, { from: 1_900, to: 2_200 }));
    expect(reportWindow(struck, all).pauseMs).toBe(309);
    expect(reportWindow(later, all).pauseMs).toBe(309);
    expect(reportWindow(calm, all).pauseMs).toBe(10);
  });

  it("omits the pause of the faulty replica, also shortly before and after the fault", () => {
    const all = seen(connection(0), connection(1, { from: 995, to: 1_990 }));
    for (const window of all.windows) expect(reportWindow(window, all).pauseMs).toBeLessThanOrEqual(11);
  });

  it("contains a pause that never ended, until the end of the load", () => {
    expect(reportWindow(later, seen({ replica: 0, dueAt: [0], doneAt: [1] })).pauseMs).toBe(2_999);
  });

  it("separates errors at healthy replicas from those at the faulty one", () => {
    const errors = [
      { replica: 0, at: 1_500, heardAt: 1_500, kind: "NOQUORUM" },
      { replica: 1, at: 1_500, heardAt: 1_500, kind: "ECONNREFUSED" },
      { replica: 1, at: 1_600, heardAt: 1_600, kind: "ECONNREFUSED" },
      { replica: 0, at: 2_500, heardAt: 2_500, kind: "closed" },
    ];
    const report = reportWindow(struck, { ...seen(connection(0)), errors });
    expect(report).toMatchObject({ errors: { NOQUORUM: 1 }, errorsElsewhere: { ECONNREFUSED: 2 } });
  });

  it("counts a refusal in the window in which its write was due", () => {
    const errors = [
      { replica: 0, at: 1_500, heardAt: 2_500, kind: "late" },
      { replica: 1, at: 900, heardAt: 2_500, kind: "frozen" },
      { replica: 1, at: 1_500, heardAt: 2_500, kind: "frozen" },
      { replica: 1, at: 2_100, heardAt: 2_500, kind: "late" },
    ];
    const all = { ...seen(connection(0)), errors };
    expect(reportWindow(calm, all)).toMatchObject({ errors: {}, errorsElsewhere: { frozen: 1 } });
    expect(reportWindow(struck, all)).toMatchObject({ errors: { late: 1 }, errorsElsewhere: { frozen: 1 } });
    expect(reportWindow(later, all)).toMatchObject({ errors: { late: 1 }, errorsElsewhere: {} });
  });

  it("contains the time until clients of the faulty replica were served again", () => {
    const back: Window = { ...struck, name: "back" };
    const all = seen(connection(0), { replica: 1, dueAt: [900, 1_400], doneAt: [1_100, 1_450] });
    expect(reportWindow(back, all).backMs).toBe(450);
    expect(reportWindow(calm, all).backMs).toBe(-1);
  });
});
