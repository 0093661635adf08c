// Reads the log and the state again, a little every second, to find data that the disk has changed. Corruption stops this
// instance of the replica; the next instance rebuilds its data from the other members.
//
// The scrubber also checks the free space, so that commands are accepted again after space was freed.
import type { SegmentLog } from "../log/block-log.ts";
import type { LmdbStore } from "./index.ts";

export interface ScrubberOptions {
  readonly blockLog: SegmentLog | undefined;
  readonly store: LmdbStore;
  readonly onFailure: (error: unknown) => void;
  /** Called once, as soon as every record of the state has been read and checked for corruption at least once. */
  readonly onStateRead: () => void;
}

const EVERY_MS = 1_000;
const LOG_BYTES = 128 * 1024;
const STATE_RECORDS = 250;
/**
 * The pause between two batches of records that are read to fill the store's Bloom filter. Reading a batch takes about a tenth of
 * this time.
 */
const FILTER_EVERY_MS = 20;

export class Scrubber {
  readonly #options: ScrubberOptions;
  readonly #timer: NodeJS.Timeout;
  #filterTimer: NodeJS.Timeout | undefined;
  #isStateRead = false;
  #busy = false;
  #from = "";
  #stopped = false;

  constructor(options: ScrubberOptions) {
    this.#options = options;
    this.#timer = setInterval(() => void this.#look(), EVERY_MS);
    this.#timer.unref();
    this.#guard(() => this.#planFilter());
  }

  stop(): void {
    this.#stopped = true;
    clearInterval(this.#timer);
    clearTimeout(this.#filterTimer);
  }

  #planFilter(): void {
    if (this.#options.store.unfilteredFrom !== undefined)
      this.#filterTimer ??= setTimeout(() => this.#fillFilter(), FILTER_EVERY_MS).unref();
    else if (!this.#isStateRead) {
      this.#isStateRead = true;
      this.#options.onStateRead();
    }
  }

  #fillFilter(): void {
    const { store } = this.#options;
    this.#filterTimer = undefined;
    this.#guard(() => {
      if (store.unfilteredFrom !== undefined) store.scrub(store.unfilteredFrom, STATE_RECORDS);
      this.#planFilter();
    });
  }

  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#options.onFailure(error);
    }
  }

  async #look(): Promise<void> {
    if (this.#busy) return;
    this.#busy = true;
    const { blockLog, onFailure, store } = this.#options;
    try {
      this.#planFilter();
      this.#from = store.scrub(this.#from, STATE_RECORDS) ?? "";
      await blockLog?.scrub(LOG_BYTES);
      await blockLog?.checkSpace();
    } catch (error) {
      if (!this.#stopped) onFailure(error);
    }
    this.#busy = false;
  }
}
