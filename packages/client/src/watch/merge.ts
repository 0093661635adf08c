// Merges the streams of several replicas, of which up to f are Byzantine, into one watch.
//
// Invariant: a change is delivered once, in order, and only if f + 1 streams contain it as their next change. In the same
// way, f + 1 streams must agree that there is no change before a revision. The first change of a stream implies both: the
// change itself, and that no change precedes it.
import type { Change, ChangeStreamEvent } from "../base/api.ts";
import { WatchError } from "../base/errors.ts";

/** Undelivered changes that are buffered per stream. */
const BUFFERED_MAX = 10_000;

interface Source {
  readonly events: AsyncGenerator<ChangeStreamEvent>;
  /** Received and not delivered yet. */
  readonly changes: Change[];
  /** The stream has covered all revisions before this one. */
  next: number;
  /** The running request for the next event. */
  reading: Promise<void> | undefined;
  /** The stream has failed. */
  error: Error | undefined;
  /** The stream has ended because the watch was cancelled. */
  isDone: boolean;
}

interface MergeOptions {
  readonly streams: readonly AsyncGenerator<ChangeStreamEvent>[];
  /** f + 1. */
  readonly needed: number;
  /** Ends the streams, also those that are waiting for an event. */
  readonly stop: AbortController;
}

export async function* merge(from: number, { needed, stop, streams }: MergeOptions): AsyncGenerator<ChangeStreamEvent> {
  const sources = streams.map(
    (events): Source => ({ events, changes: [], next: from, reading: undefined, error: undefined, isDone: false }),
  );
  let next = from;
  try {
    for (;;) {
      // Remove delivered changes. Otherwise streams that lag would agree on them a second time.
      for (const { changes } of sources) while (changes[0] !== undefined && changes[0].revision < next) changes.shift();
      const event = agreedEvent(sources, next, needed);
      if (event !== undefined) {
        next = event.next;
        yield event;
        continue;
      }
      const active = sources.filter(({ error }) => error === undefined);
      if (active.length < needed) throw commonError(sources, needed);
      for (const source of active) if (source.changes.length < BUFFERED_MAX) source.reading ??= readNext(source);
      const reading = active.flatMap((source) => (source.reading === undefined ? [] : [source.reading]));
      if (reading.length === 0) throw new WatchError("gap", "the replicas report different changes", next);
      await Promise.race(reading);
      if (sources.some(({ isDone }) => isDone)) return;
    }
  } finally {
    // `return` waits for the running `next` of a generator, so the streams must end first.
    stop.abort();
    await Promise.all(sources.map(({ events }) => events.return(undefined).catch(() => {})));
  }
}

/** The next change, or the revision up to which there is none. */
function agreedEvent(sources: readonly Source[], next: number, needed: number): ChangeStreamEvent | undefined {
  const first = sources.flatMap(({ changes: [change] }) => (change === undefined ? [] : [change]));
  for (const change of first) {
    const text = textOf(change);
    if (first.filter((other) => textOf(other) === text).length >= needed)
      return { kind: "changes", changes: [change], next: change.revision + 1 };
  }
  // Each stream reports no change before some revision. At least one correct replica confirms the (f + 1)th highest.
  const unchangedUntil = sources.map((source) => source.changes[0]?.revision ?? source.next).sort((a, b) => b - a);
  const confirmed = unchangedUntil[needed - 1] ?? next;
  return confirmed > next ? { kind: "progress", next: confirmed } : undefined;
}

function textOf({ revision, event, key, index, time }: Change): string {
  return JSON.stringify([revision, event, key, index, time]);
}

async function readNext(source: Source): Promise<void> {
  try {
    const { done, value } = await source.events.next();
    if (done === true) source.isDone = true;
    else {
      if (value.kind === "changes") source.changes.push(...value.changes);
      source.next = Math.max(source.next, value.next);
    }
  } catch (error) {
    source.error = error as Error;
  }
  source.reading = undefined;
}

/** The error that f + 1 streams share, else the first. */
function commonError(sources: readonly Source[], needed: number): Error {
  const errors = sources.flatMap(({ error }) => (error === undefined ? [] : [error]));
  const codeOf = (error: Error): unknown => (error as Partial<WatchError>).code;
  return (
    errors.find((error) => errors.filter((other) => codeOf(other) === codeOf(error)).length >= needed) ?? errors[0]!
  );
}
