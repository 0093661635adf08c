// The async iterator that `client.watch` returns. It requests changes only while the caller iterates, and can be cancelled
// while it waits.
import type { ChangeStreamEvent, Change as JsonChange } from "../base/api.ts";
import { fromJsonWord } from "../base/command.ts";
import { type KeyValue, keyValue } from "./values.ts";

/** One change of a key that a watch delivers. */
export interface Change {
  readonly revision: number;
  /** The name of the Redis keyspace event: `set`, `del`, `expired`, …; `current` for the state at the start of the watch. */
  readonly event: string;
  /** The key that changed: text, or bytes if the key is not valid UTF-8. Empty for `flushall`. */
  readonly key: string | Uint8Array;
  /** The commit that made the change, and its log time in Unix milliseconds. Both are 0 for the event `current`. */
  readonly index: number;
  readonly time: number;
}

/** A change, and the type and value of the key at that revision. */
export type ValuedChange = Change & KeyValue;

interface WatchSources {
  /**
   * The current values of the watched keys, which the watch delivers before any later change. Undefined if the watch delivers
   * only changes.
   */
  readonly state: AsyncIterable<JsonChange> | undefined;
  readonly follow: (from: number) => AsyncIterable<ChangeStreamEvent>;
  readonly stop: AbortController;
  readonly signal: AbortSignal | undefined;
}

/** The changes of keys, in order and without gaps. Read them with `for await`; leaving the loop ends the watch. */
export interface Watch<C extends Change = Change> extends AsyncIterableIterator<C> {
  /** A promise of the first watched revision. Once it has resolved, the watch reports all later writes. */
  readonly started: Promise<number>;
  /** A promise that resolves when the caller's loop has processed the initial state, or when the watch has ended. */
  readonly loaded: Promise<void>;
  /**
   * The revision to pass as `from` to a new watch that continues this one. It is 0 until this watch has started and has delivered
   * its initial state.
   */
  readonly resumeFrom: number;
  /** Ends the watch. */
  return(): Promise<IteratorResult<C>>;
}

export class OpenWatch<C extends Change = Change> implements Watch<C> {
  readonly started: Promise<number>;
  readonly loaded: Promise<void>;
  readonly #stop: AbortController;
  readonly #signal: AbortSignal | undefined;
  readonly #changes: AsyncGenerator<C>;
  #resumeFrom = 0;
  #setLoaded = (): void => {};

  constructor(started: Promise<number>, sources: WatchSources) {
    this.started = started;
    this.loaded = new Promise((resolve) => {
      this.#setLoaded = resolve;
    });
    this.#stop = sources.stop;
    this.#signal = sources.signal;
    // The iterator throws the same error. Without this, an unused `started` would be an unhandled rejection.
    started.catch(() => {});
    this.#changes = this.#run(sources) as AsyncGenerator<C>;
  }

  get resumeFrom(): number {
    return this.#resumeFrom;
  }

  next(): Promise<IteratorResult<C>> {
    return this.#changes.next();
  }

  async return(): Promise<IteratorResult<C>> {
    this.#stop.abort();
    this.#setLoaded();
    return await this.#changes.return(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async *#run({ state, follow }: WatchSources): AsyncGenerator<Change> {
    try {
      const first = await this.started;
      this.#signal?.throwIfAborted();
      /**
       * For each key that changed after the watch's first revision, but before the initial state read it: the revision that was
       * read. The initial state already includes the key's changes up to that revision, so the watch skips them.
       */
      const read = new Map<string, number>();
      for await (const change of state ?? []) {
        if (change.revision >= first) read.set(JSON.stringify(change.key), change.revision);
        yield toChange(change);
      }
      this.#setLoaded();
      this.#resumeFrom = first;
      for await (const event of follow(first)) {
        if (event.kind === "changes") {
          for (const change of event.changes) {
            this.#resumeFrom = change.revision + 1;
            // The caller discards the initial state at such a change, so it needs all later changes.
            if (change.key === "" && /^(flush|swap)/.test(change.event)) read.clear();
            if (!(change.revision <= read.get(JSON.stringify(change.key))!)) yield toChange(change);
          }
        }
        this.#resumeFrom = Math.max(this.#resumeFrom, event.next);
      }
      this.#signal?.throwIfAborted();
    } finally {
      this.#setLoaded();
    }
  }
}

function toChange({ type, value, ...change }: JsonChange): Change {
  const valued = type === undefined ? {} : keyValue({ type, value: value ?? null });
  return { ...change, key: fromJsonWord(change.key), ...valued };
}
