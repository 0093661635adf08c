import type { KeyRange } from "../../src/module/key-range.ts";
import { openingWords, type WatchEvent, Watches, type WatchStream } from "../../src/watch/watches.ts";
import type { EtcdDriver } from "./driver.ts";

/**
 * A test helper with one stream of etcd watches on a state machine, without a network. The watches make progress only when the
 * test calls `run`.
 */
export class Watcher {
  readonly driver: EtcdDriver;
  readonly stream: WatchStream;
  readonly progress: number[] = [];
  /**
   * The number of pages of events that the watch server has read from the state machine, both to scan for changed keys and for
   * individual watches.
   */
  pages = 0;
  readonly #watches: Watches;
  readonly #events: WatchEvent[][] = [];

  constructor(driver: EtcdDriver) {
    this.driver = driver;
    const read = (words: readonly string[]) => {
      this.pages++;
      return driver.read(...words);
    };
    this.#watches = new Watches(read, () => {});
    const unsent: WatchEvent[] = [];
    this.stream = this.#watches.open<readonly WatchEvent[]>({
      ...{ user: "", tenant: 0, format: "plain", isCongested: false },
      encode: (events) => events,
      add: (page) => unsent.push(...page),
      send: (id) => this.#events[Number(id)]!.push(...unsent.splice(0)),
      discard: () => unsent.splice(0),
      progress: (_, revision) => this.progress.push(revision),
      ended(id, reason) {
        throw new Error(`the watch ${id} has ended: ${JSON.stringify(reason)}`);
      },
    });
  }

  get lags(): number[] {
    return Array.from(this.#watches.list(), ({ lag }) => lag);
  }

  /** Adds a watch on a key range from revision `start`. Returns the array to which its events are appended. */
  add(range: KeyRange, start: number): WatchEvent[] {
    const id = this.#events.push([]) - 1;
    this.stream.add(String(id), { range, start, wantsPrevious: true }, this.driver.read(...openingWords(range, start)));
    return this.#events[id]!;
  }

  /** Lets the watch server do at most `steps` pieces of its pending work, or by default all of it. */
  run(steps = Infinity): void {
    this.#watches.changed();
    for (let left = steps; left > 0 && this.#watches.step(); left--);
  }
}
