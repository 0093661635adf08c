// The unanswered commands of a connection, in their order. The first ones have been started, the others have not.
import type { Entry } from "./entry.ts";

export class EntryQueue {
  /** The number of queued commands. `bytes` is the memory that they use. */
  count = 0;
  bytes = 0;
  #head: Entry | undefined;
  #tail: Entry | undefined;
  /** The oldest command in the queue that has not been started yet, if there is one. */
  #parked: Entry | undefined;

  get head(): Entry | undefined {
    return this.#head;
  }

  /** Whether the next command that must start follows an unanswered one. */
  get hasFollower(): boolean {
    return this.#parked !== undefined && this.#parked !== this.#head;
  }

  add(entry: Entry): void {
    this.count++;
    this.bytes += entry.bytes;
    if (this.#tail === undefined) this.#head = entry;
    else this.#tail.next = entry;
    this.#tail = entry;
    this.#parked ??= entry;
  }

  /** Returns the first command that has not been started, and counts it as started. */
  startNext(): Entry | undefined {
    const entry = this.#parked;
    this.#parked = entry?.next;
    return entry;
  }

  /** Removes the first command from the queue. `startNext` must already have returned that command. */
  shift(): void {
    const entry = this.#head!;
    this.#head = entry.next;
    // The replica can keep a command after its time-out, and must not keep all later ones with it.
    entry.next = undefined;
    if (this.#head === undefined) this.#tail = undefined;
    this.count--;
    this.bytes -= entry.bytes;
  }

  /** Yields the connection's queued commands whose execution has started, in order, beginning with `from`. */
  *started(from: Entry | undefined = this.#head): Iterable<Entry> {
    for (let entry = from; entry !== undefined && entry !== this.#parked; entry = entry.next) yield entry;
  }

  /** Removes and returns all commands. */
  empty(): readonly Entry[] {
    const all: Entry[] = [];
    for (let entry = this.#head; entry !== undefined; entry = entry.next) all.push(entry);
    for (const entry of all) entry.next = undefined;
    this.#head = undefined;
    this.#tail = undefined;
    this.#parked = undefined;
    this.count = 0;
    this.bytes = 0;
    return all;
  }
}
