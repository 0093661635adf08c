// Merges the streams of several replicas, of which up to f are Byzantine, into one watch.
//
// Invariant: a change is delivered once, in order, and only if f + 1 streams contain it as their next change. In the same
// way, f + 1 streams must agree that there is no change before a revision. The first change of a stream implies both: the
// change itself, and that no change precedes it.
import type { Change, ChangeStreamEvent } from "../base/api.ts";
import { WatchError } from "../base/errors.ts";

/**
 * The maximum number of changes that the client buffers from one replica's event stream before it has delivered them to the
 * application. `BUFFERED_CHARS_MAX` limits their total size. At either limit, the client stops reading that stream.
 */
const BUFFERED_MAX = 10_000;
const BUFFERED_CHARS_MAX = 16 * 1024 * 1024;

interface Reported {
  readonly change: Change;
  /**
   * The change as JSON. The client compares these texts to find out whether the streams of different replicas report the same
   * change.
   */
  readonly text: string;
}

interface Source {
  readonly events: AsyncGenerator<ChangeStreamEvent>;
  /** The changes that were received from this stream and are not delivered yet. */
  readonly changes: Reported[];
  /** The total number of characters in the JSON texts of `changes`. */
  chars: number;
  /** The first revision that this replica's stream has not covered yet. The stream has reported all changes before it. */
  next: number;
  /** Whether a request for the next event is running. */
  isReading: boolean;
  /** The error with which the stream has failed, if any. */
  error: Error | undefined;
  /** Whether the stream has ended because the watch was cancelled. */
  isDone: boolean;
}

interface MergeOptions {
  readonly streams: readonly AsyncGenerator<ChangeStreamEvent>[];
  /** The number of replicas whose watch streams must agree on a change: f + 1, for f tolerated Byzantine replicas. */
  readonly needed: number;
  /** The controller that cancels the streams, including those that are waiting for an event. */
  readonly stop: AbortController;
}

export async function* merge(from: number, { needed, stop, streams }: MergeOptions): AsyncGenerator<ChangeStreamEvent> {
  const sources = streams.map(
    (events): Source => ({
      events,
      changes: [],
      chars: 0,
      next: from,
      isReading: false,
      error: undefined,
      isDone: false,
    }),
  );
  let next = from;
  // `Promise.race` would leave a reaction on the reads of the idle streams for each event of a busy stream.
  let wake = (): void => {};
  try {
    for (;;) {
      // Remove delivered changes. Otherwise streams that lag would agree on them a second time.
      for (const source of sources)
        while ((source.changes[0]?.change.revision ?? next) < next) source.chars -= source.changes.shift()!.text.length;
      const event = agreedEvent(sources, next, needed);
      if (event !== undefined) {
        next = event.next;
        yield event;
        continue;
      }
      const active = sources.filter(({ error }) => error === undefined);
      if (active.length < needed) throw commonError(sources, needed);
      for (const source of active) {
        const hasRoom = source.changes.length < BUFFERED_MAX && source.chars < BUFFERED_CHARS_MAX;
        if (hasRoom && !source.isReading) void readNext(source, () => wake());
      }
      if (!active.some(({ isReading }) => isReading))
        throw new WatchError("gap", "the replicas report different changes", next);
      await new Promise<void>((resolve) => (wake = resolve));
      if (sources.some(({ isDone }) => isDone)) return;
    }
  } finally {
    // `return` waits for the running `next` of a generator, so the streams must end first.
    stop.abort();
    await Promise.all(sources.map(({ events }) => events.return(undefined).catch(() => {})));
  }
}

/**
 * Returns the next event of a watch on which the event streams of `needed` (f + 1) replicas agree. The event is either a change,
 * or a report that there is no change up to a certain revision. Returns undefined if there is no agreement yet.
 */
function agreedEvent(sources: readonly Source[], next: number, needed: number): ChangeStreamEvent | undefined {
  const first = sources.flatMap(({ changes }) => changes.slice(0, 1));
  for (const { change, text } of first)
    if (first.filter((other) => other.text === text).length >= needed)
      return { kind: "changes", changes: [change], next: change.revision + 1 };
  // Each stream reports no change before some revision. At least one correct replica confirms the (f + 1)th highest.
  const unchangedUntil = sources
    .map((source) => source.changes[0]?.change.revision ?? source.next)
    .sort((a, b) => b - a);
  const confirmed = unchangedUntil[needed - 1] ?? next;
  return confirmed > next ? { kind: "progress", next: confirmed } : undefined;
}

/**
 * Takes a change that one replica has reported, and returns a copy with only the fields that the client compares between
 * replicas, together with the JSON text of that copy. Other fields are not compared, so they must not reach the application.
 */
function reportOf({ revision, event, key, index, time }: Change): Reported {
  const change = { revision, event, key, index, time };
  return { change, text: JSON.stringify(change) };
}

/**
 * Reads the next event from one replica's watch stream, and records it in `source`: its changes, or that the stream has ended or
 * failed. Then calls `onRead`.
 */
async function readNext(source: Source, onRead: () => void): Promise<void> {
  source.isReading = true;
  try {
    const { done, value } = await source.events.next();
    if (done === true) source.isDone = true;
    else {
      for (const reported of value.kind === "changes" ? value.changes.map(reportOf) : []) {
        source.changes.push(reported);
        source.chars += reported.text.length;
      }
      source.next = Math.max(source.next, value.next);
    }
  } catch (error) {
    source.error = error as Error;
  }
  source.isReading = false;
  onRead();
}

/**
 * Chooses the error with which a watch fails, from the errors of its event streams, which come from different replicas. It
 * prefers an error whose code `needed` (f + 1) streams share, because an honest replica has then reported it. Otherwise it
 * returns the first error.
 */
function commonError(sources: readonly Source[], needed: number): Error {
  const errors = sources.flatMap(({ error }) => (error === undefined ? [] : [error]));
  const codeOf = (error: Error): unknown => (error as Partial<WatchError>).code;
  return (
    errors.find((error) => errors.filter((other) => codeOf(other) === codeOf(error)).length >= needed) ?? errors[0]!
  );
}
