import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Change, ChangeStreamEvent } from "../base/api.ts";
import { merge } from "./merge.ts";

const change = (revision: number, event = "set"): Change => ({
  revision,
  event,
  key: `key ${revision}`,
  index: revision,
  time: 0,
});

/**
 * Returns the events of a watch stream in which one replica delivers the changes in `history`, up to revision `end`. The numbers
 * in `steps`, used cyclically, say how many revisions each event covers.
 */
function eventsOf(history: readonly Change[], end: number, steps: readonly number[]): ChangeStreamEvent[] {
  const events: ChangeStreamEvent[] = [];
  for (let at = 1, turn = 0; at < end; turn++) {
    const next = Math.min(end, at + (steps[turn % steps.length] ?? 1));
    const changes = history.filter(({ revision }) => revision >= at && revision < next);
    events.push(changes.length === 0 ? { kind: "progress", next } : { kind: "changes", changes, next });
    at = next;
  }
  return events;
}

/**
 * Merges the watch streams of several replicas, and returns the merged events up to revision `end`. `needed` is the number of
 * streams that must agree. Each stream awaits `turn` before each of its events, so that the test controls their interleaving.
 */
async function mergeAll(
  streams: readonly (readonly ChangeStreamEvent[])[],
  end: number,
  needed: number,
  turn: () => Promise<void>,
): Promise<ChangeStreamEvent[]> {
  const stop = new AbortController();
  const stopped = new Promise<void>((resolve) => stop.signal.addEventListener("abort", () => resolve()));
  const generators = streams.map(async function* (events): AsyncGenerator<ChangeStreamEvent> {
    for (const event of events) {
      await Promise.race([turn(), stopped]);
      yield event;
    }
    await stopped;
  });
  const merged: ChangeStreamEvent[] = [];
  for await (const event of merge(1, { streams: generators, needed, stop })) {
    merged.push(event);
    if (event.next >= end) break;
  }
  return merged;
}

const changesIn = (events: readonly ChangeStreamEvent[]): Change[] =>
  events.flatMap((event) => (event.kind === "changes" ? event.changes : []));

describe("merge", () => {
  it("delivers no field that only one stream has added to an agreed change", async () => {
    const forged = { ...change(1), type: "string", value: "forged" } as Change;
    const streams = [forged, change(1)].map((reported) => eventsOf([reported], 2, [1]));
    expect(changesIn(await mergeAll(streams, 2, 2, async () => {}))).toEqual([change(1)]);
  });

  it("stops reading a stream whose undelivered changes are large", async () => {
    const key = "k".repeat(2 ** 20);
    let sent = 0;
    async function* flood(): AsyncGenerator<ChangeStreamEvent> {
      while (++sent < 1000) yield { kind: "changes", changes: [{ ...change(sent), key }], next: sent + 1 };
    }
    const streams = [flood(), flood()];
    await expect(merge(1, { streams, needed: 2, stop: new AbortController() }).next()).rejects.toThrow("different");
    expect(sent).toBeLessThan(40);
  });

  it("delivers a change once when slow streams repeat it later", async () => {
    const events = eventsOf([change(10), change(11), change(12)], 13, [13]);
    let turns = 0;
    const slowAfterTwo = async (): Promise<void> => {
      if (turns++ >= 2) for (let wait = 0; wait < 100; wait++) await Promise.resolve();
    };
    const end: ChangeStreamEvent = { kind: "progress", next: 14 };
    const merged = await mergeAll([[...events, end], [...events, end], events, events], 14, 2, slowAfterTwo);
    expect(changesIn(merged).map(({ revision }) => revision)).toEqual([10, 11, 12]);
  });

  it("delivers the history of the correct streams when f streams contain false changes", async () => {
    const END = 30;
    const revisions = fc.uniqueArray(fc.integer({ min: 1, max: END - 1 }), { maxLength: 12 });
    const falseChanges = fc.uniqueArray(
      fc.record({ revision: fc.integer({ min: 1, max: END - 1 }), event: fc.constantFrom("set", "del") }),
      { selector: ({ revision }) => revision, maxLength: 10 },
    );
    const steps = fc.array(fc.integer({ min: 1, max: 12 }), { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(
        fc.scheduler(),
        fc.integer({ min: 1, max: 2 }),
        revisions,
        falseChanges,
        fc.array(steps, { minLength: 7, maxLength: 7 }),
        async (scheduler, f, places, forged, allSteps) => {
          const history = places.toSorted((a, b) => a - b).map((revision) => change(revision));
          const forgedHistory = forged
            .toSorted((a, b) => a.revision - b.revision)
            .map(({ revision, event }) => change(revision, event));
          const streams = allSteps
            .slice(0, 3 * f + 1)
            .map((cuts, at) => eventsOf(at < f ? forgedHistory : history, END, cuts));
          const merged = await scheduler.waitFor(
            mergeAll(streams, END, f + 1, () => scheduler.schedule(Promise.resolve())),
          );
          expect(changesIn(merged)).toEqual(history);
          const nexts = merged.map(({ next }) => next);
          expect(nexts).toEqual([...new Set(nexts)].sort((a, b) => a - b));
        },
      ),
    );
  });
});
