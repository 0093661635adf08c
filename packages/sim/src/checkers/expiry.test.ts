import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Value } from "../history/event.ts";
import { pairOperations } from "../history/operation.ts";
import { HistoryRecorder } from "../history/recorder.ts";
import { checkExpiry, type ExpiryClocks } from "./expiry.ts";

/** One action in a test history: a write with a time to live, or a read. A write without `to` never got a reply. */
type Action =
  | { readonly write: number; readonly ttlMs: number; readonly from: number; readonly to?: number }
  | { readonly read: number | null; readonly from: number; readonly to: number };

const RIGHT: ExpiryClocks = { clocksRight: true, expiryLateMs: 0 };

function check(all: readonly Action[], clocks: ExpiryClocks = RIGHT) {
  const history = new HistoryRecorder();
  const steps: { readonly at: number; readonly run: () => void }[] = [];
  for (const [process, done] of all.entries()) {
    const f = "write" in done ? ("write" as const) : ("read" as const);
    const value = "write" in done ? done.write : null;
    steps.push({ at: done.from, run: () => history.invoke({ process, f, key: "k", value, time: done.from }) });
    const { to } = done;
    if (to === undefined) continue;
    const answer = "write" in done ? {} : { value: done.read };
    steps.push({ at: to, run: () => history.complete({ process, type: "ok", ...answer, time: to }) });
  }
  for (const { run } of steps.toSorted((left, right) => left.at - right.at)) run();
  const ttls = new Map(all.flatMap((done): [Value, number][] => ("write" in done ? [[done.write, done.ttlMs]] : [])));
  return checkExpiry(pairOperations(history.events), history.events, ttls, clocks);
}

const faultOf = (all: readonly Action[], clocks?: ExpiryClocks): string => {
  const verdict = check(all, clocks);
  return verdict.kind === "violated" ? verdict.evidence.fault : verdict.kind;
};

describe("checkExpiry", () => {
  it.each<[string, string, readonly Action[]]>([
    ["a read within the time to live", "holds", [write(1, 100, 0, 10), read(1, 20, 30)]],
    ["a missing key after the time to live", "holds", [write(1, 100, 0, 10), read(null, 90, 101)]],
    ["a missing key before the end of the time to live", "early", [write(1, 10_000, 0, 10), read(null, 20, 30)]],
    ["the same with a later write", "early", [write(1, 10_000, 0, 10), read(null, 20, 30), write(2, 10, 1_000, 1_010)]],
    [
      "the same with an earlier write that was over",
      "early",
      [write(1, 10, 0, 10), write(2, 10_000, 20, 30), read(null, 40, 50)],
    ],
    [
      "the same beside a write that has time left as well",
      "early",
      [write(1, 10_000, 0, 10), write(2, 10_000, 15), read(null, 20, 30)],
    ],
    [
      "a key that a short write without a reply may have overwritten",
      "holds",
      [write(1, 10_000, 0, 10), write(2, 5, 15), read(null, 20, 30)],
    ],
    ["a read before the write has completed", "holds", [write(1, 100, 0, 30), read(null, 5, 10)]],
    ["a read long after the time to live", "late", [write(1, 1, 0, 10), read(1, 1_000_000, 1_000_001)]],
    ["the same without a reply to the write", "late", [write(1, 50, 0), read(1, 10, 20), read(1, 100, 110)]],
    ["a read of an overwritten value", "stale", [write(1, 100, 0, 10), write(2, 100, 20, 30), read(1, 40, 50)]],
    [
      "a read of a value that was missing before",
      "came-back",
      [write(1, 100, 0, 10), write(2, 5, 20), read(null, 40, 50), read(1, 60, 70)],
    ],
    ["a value that was never written", "never-written", [write(1, 100, 0, 10), read(7, 20, 30)]],
    ["a value that is written later", "never-written", [read(1, 0, 10), write(1, 100, 20, 30)]],
  ])("classifies %s as %s", (_, fault, all) => expect(faultOf(all)).toBe(fault));

  it("with wrong clocks, allows later reads and earlier expiry", () => {
    const wrong = { clocksRight: false, expiryLateMs: 500 };
    expect(faultOf([write(1, 100, 0, 10), read(null, 20, 30)], wrong)).toBe("holds");
    expect(faultOf([write(1, 100, 0, 10), read(1, 610, 611)], wrong)).toBe("holds");
    expect(faultOf([write(1, 100, 0, 10), read(1, 611, 612)], wrong)).toBe("late");
  });

  it("accepts every history of a correct key", async () => {
    const went = fc.record({ ttlMs: fc.option(fc.integer({ min: 1, max: 40 }), { nil: undefined }), takes: fc.nat(9) });
    await fc.assert(
      fc.property(fc.array(went, { maxLength: 40 }), (all) => {
        let held: { readonly value: number; readonly until: number } | undefined;
        const done = all.map(({ takes, ttlMs }, place): Action => {
          // Operations overlap, and take effect in the middle.
          const at = 10 * place + 10;
          if (held !== undefined && held.until <= at) held = undefined;
          const from = at - takes;
          const to = at + takes;
          if (ttlMs === undefined) return read(held?.value ?? null, from, to);
          held = { value: place, until: at + ttlMs };
          return write(place, ttlMs, from, to);
        });
        expect(faultOf(done)).toBe("holds");
      }),
    );
  });
});

function write(value: number, ttlMs: number, from: number, to?: number): Action {
  return { write: value, ttlMs, from, ...(to === undefined ? {} : { to }) };
}

function read(value: number | null, from: number, to: number): Action {
  return { read: value, from, to };
}
