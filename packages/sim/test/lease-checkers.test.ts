// The models of queues and locks, and the checker of leases.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Acquisition, checkLeases, type LeaseUse } from "../src/checkers/leases.ts";
import { LockModel, type LockOperation } from "../src/checkers/lock-model.ts";
import { QueueModel, type QueueOperation, queueIntervals } from "../src/checkers/queue-model.ts";
import { type Interval, search } from "../src/checkers/search.ts";

const BUDGET = 100_000;
const OPEN = Number.POSITIVE_INFINITY;

/**
 * Turns operations that ran one after another into a history in which they overlap. It places them 10 time units apart. It then
 * moves the start of each operation earlier, and its end later, by the next two numbers of `widths`.
 */
function stretched<T extends object>(served: readonly T[], widths: readonly number[]): (T & Interval)[] {
  return served.map((operation, at) => ({
    ...operation,
    start: 10 * at - (widths[2 * at] ?? 0) - 0.25 * (at % 2),
    end: 10 * at + 1 + (widths[2 * at + 1] ?? 0),
  }));
}

const widths = fc.array(fc.integer({ min: 0, max: 35 }), { minLength: 60, maxLength: 60 });

describe("the queue model", () => {
  const check = (operations: readonly (QueueOperation & Interval)[]) => {
    const kept = queueIntervals(operations);
    return search(kept, new QueueModel(kept), BUDGET).kind;
  };
  const serve = (pushes: readonly boolean[]): QueueOperation[] => {
    const held: number[] = [];
    return pushes.map((isPush, at) => {
      if (isPush) held.push(at);
      return isPush ? { f: "push", value: at } : { f: "pop", value: held.shift() ?? null };
    });
  };

  it("accepts every history of a correct queue, with overlaps and unknown results", async () => {
    await fc.assert(
      fc.property(fc.array(fc.boolean(), { maxLength: 30 }), widths, fc.nat(29), (pushes, by, lost) => {
        const operations = stretched(serve(pushes), by);
        const open = operations.map((operation, at) =>
          at === lost ? { ...operation, end: OPEN, ...(operation.f === "pop" ? { value: undefined } : {}) } : operation,
        );
        return check(operations) === "possible" && check(open) === "possible";
      }),
    );
  });

  it("refuses elements out of order, repeated, missing, or never pushed", () => {
    const wrong: QueueOperation[][] = [
      [
        { f: "push", value: 1 },
        { f: "push", value: 2 },
        { f: "pop", value: 2 },
        { f: "pop", value: 1 },
      ],
      [
        { f: "push", value: 1 },
        { f: "pop", value: 1 },
        { f: "pop", value: 1 },
      ],
      [
        { f: "pop", value: 1 },
        { f: "push", value: 1 },
      ],
      [
        { f: "push", value: 1 },
        { f: "pop", value: null },
      ],
    ];
    for (const served of wrong) expect(check(stretched(served, []))).toBe("impossible");
  });
});

describe("the lock model", () => {
  const check = (operations: readonly (LockOperation & Interval)[]) =>
    search(operations, new LockModel(operations), BUDGET).kind;

  it("accepts every history of a correct lock, whose leases end at any time", async () => {
    const acts = fc.array(fc.constantFrom("ask", "use", "stale", "release", "end", "lost"), { maxLength: 30 });
    await fc.assert(
      fc.property(acts, widths, (actions, by) => {
        let token = 0;
        let held = false;
        const served = actions.flatMap((action): (LockOperation & { lost?: true })[] => {
          if (action === "end") held = false;
          if (action === "lost" && !held) {
            token += 1;
            held = true;
            return [{ f: "grant", token: undefined, lost: true }];
          }
          if (action === "ask") {
            if (held) return [{ f: "busy" }];
            token += 1;
            held = true;
            return [{ f: "grant", token }];
          }
          if (action === "stale") return token > 1 ? [{ f: "refused", token: token - 1 }] : [];
          if (action === "use") return [held ? { f: "use", token } : { f: "refused", token: token + 1 }];
          if (action !== "release" || !held) return [];
          held = false;
          return [{ f: "release", token }];
        });
        // A token without a reply cannot be used.
        const unknown = new Set<number>();
        let given = 0;
        for (const done of served) {
          if (done.f !== "grant") continue;
          given += 1;
          if (done.token === undefined) unknown.add(given);
        }
        const known = served.filter((done) => !("token" in done && done.f !== "grant" && unknown.has(done.token ?? 0)));
        const operations = stretched(known, by).map((done) => ("lost" in done ? { ...done, end: OPEN } : done));
        return check(operations) === "possible";
      }),
    );
  });

  it("refuses stale tokens, two holders, and a busy lock without a holder", () => {
    const wrong: LockOperation[][] = [
      [
        { f: "grant", token: 1 },
        { f: "grant", token: 2 },
        { f: "use", token: 1 },
      ],
      [
        { f: "grant", token: 2 },
        { f: "grant", token: 1 },
      ],
      [
        { f: "grant", token: 1 },
        { f: "release", token: 1 },
        { f: "use", token: 1 },
      ],
      [
        { f: "grant", token: 1 },
        { f: "refused", token: 1 },
        { f: "use", token: 1 },
      ],
      [{ f: "grant", token: 1 }, { f: "release", token: 1 }, { f: "busy" }],
      [{ f: "busy" }],
    ];
    for (const served of wrong) expect(check(stretched(served, []))).toBe("impossible");
  });
});

describe("checkLeases", () => {
  const asked = (owner: string, token: number, from: number, more: Partial<Acquisition> = {}): Acquisition => ({
    lease: "server",
    permits: 1,
    owner,
    start: from,
    startAt: from,
    leaseMs: 100,
    token,
    learned: from + 1,
    learnedAt: from + 1,
    ...more,
  });
  const used = (token: number, start: number, f: LeaseUse["f"] = "use"): LeaseUse => ({
    lease: "server",
    f,
    token,
    start,
    end: start + 1,
    endAt: start + 1,
  });
  const check = (acquisitions: readonly Acquisition[], uses: readonly LeaseUse[] = [], clocksRight = true) =>
    checkLeases({ acquisitions, uses, clocksRight, budget: BUDGET });
  const reportOf = (...given: Parameters<typeof check>): string => {
    const verdict = check(...given);
    return verdict.kind === "violated" ? verdict.report : verdict.kind;
  };

  it("accepts one holder after the other", () => {
    expect(check([asked("a", 1, 0), asked("b", 2, 200)], [used(1, 10), used(1, 210, "refused"), used(2, 220)])).toEqual(
      {
        kind: "holds",
        checked: 5,
      },
    );
  });

  it("reports each violation", () => {
    expect(reportOf([asked("a", 1, 0), asked("b", 2, 10)], [used(1, 20)])).toMatch(/a, b held it at once, and 1 may/);
    expect(reportOf([asked("a", 2, 0), asked("b", 1, 10)])).toMatch(/b asked after a had token 2, and got 1/);
    expect(reportOf([asked("a", 1, 0)], [used(1, 10, "release"), used(1, 20)])).toMatch(/after giving it up/);
    expect(reportOf([asked("a", 1, 0)], [used(1, 10, "refused")])).toMatch(/refused at 11 ms, and lasts until 100 ms/);
    expect(reportOf([], [used(7, 0)])).toBe("holds");
    expect(reportOf([asked("a", 1, 0)], [used(7, 5)])).toMatch(/used and never given/);
    const waited = asked("a", 9, 0, { queued: 5, learned: 50, learnedAt: 50 });
    expect(reportOf([waited, asked("b", 8, 10)])).toMatch(/b asked when a stood in line/);
    const three = [1, 2, 3].map((token) => asked(`o${token}`, token, token, { permits: 2 }));
    expect(reportOf(three, [used(1, 30), used(2, 30), used(3, 30)])).toMatch(/held it at once, and 2 may/);
  });

  it("allows an owner in the queue to get the lease without learning of it", () => {
    const waits = asked("b", 5, 2, { queued: 4, learned: 90, learnedAt: 90 });
    const busy = { ...used(0, 3, "busy"), queued: true };
    const acquisitions = [asked("a", 1, 0), waits];
    expect(reportOf(acquisitions, [busy, used(1, 20, "release"), used(0, 30, "busy")])).toBe("holds");
    const late = asked("b", 5, 40);
    expect(reportOf([asked("a", 1, 0), late], [used(1, 20, "release"), used(0, 30, "busy")])).toMatch(/no order/);
  });

  it("allows an early end of a lease with wrong clocks", () => {
    expect(reportOf([asked("a", 1, 0)], [used(1, 10, "refused")], false)).toBe("holds");
  });
});
