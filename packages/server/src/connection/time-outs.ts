// The time-outs of one connection's commands. They expire in the order of the commands, so one timer serves all of them.
//
// A command's time excludes the blocks that a large command fills, and a backlog with which the replica makes progress.
import { performance } from "node:perf_hooks";
import type { Millis } from "@quorate/core";
import { PAUSE_MS_MAX } from "../replica-api.ts";
import type { RunningReplica } from "../running-replica.ts";
import type { Entry } from "./entry.ts";
import type { EntryQueue } from "./queue.ts";

/**
 * The time by which the time-out of a large command is extended for each block that it fills. A command that is too large for one
 * block goes into the log in parts.
 */
const BLOCK_MS = 1000;

/** Answers the commands that have timed out. It must take each command before the next one is examined. */
type OnExpired = (entries: Iterable<Entry>) => void;

export class TimeOuts {
  readonly #replica: Pick<RunningReplica, "pausedMs">;
  readonly #queue: EntryQueue;
  readonly #deadlineMs: Millis;
  readonly #onExpired: OnExpired;
  #timer: NodeJS.Timeout | undefined;

  constructor(replica: Pick<RunningReplica, "pausedMs">, queue: EntryQueue, deadlineMs: Millis, onExpired: OnExpired) {
    this.#replica = replica;
    this.#queue = queue;
    this.#deadlineMs = deadlineMs;
    this.#onExpired = onExpired;
  }

  /** Starts the command's time-out, or starts it again. */
  start(entry: Entry): void {
    entry.dueAt = performance.now() + this.#deadlineMs;
    this.#timer ??= this.#checkAfter(this.#deadlineMs);
  }

  /** Extends the time-out of a command that fills this many blocks, and returns the command's whole time. */
  extend(entry: Entry, blocks: number): Millis {
    entry.partsMs = Math.min(PAUSE_MS_MAX, BLOCK_MS * Math.floor(blocks));
    entry.dueAt += entry.partsMs;
    return this.#deadlineMs + entry.partsMs;
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #checkAfter(ms: Millis): NodeJS.Timeout {
    return setTimeout(() => this.#onExpired(this.#expired()), ms).unref();
  }

  /** Yields the commands that have timed out, and sets the timer for the first one that has not. */
  *#expired(): Iterable<Entry> {
    this.#timer = undefined;
    const now = performance.now();
    for (const entry of this.#queue.started()) {
      const hasTimeOut = entry.reply === undefined && entry.dueAt !== Infinity;
      if (!hasTimeOut) continue;
      const waitedMs = now - entry.dueAt + this.#deadlineMs + entry.partsMs;
      const dueAt = entry.dueAt + Math.min(PAUSE_MS_MAX, this.#replica.pausedMs(waitedMs));
      if (dueAt > now) {
        this.#timer = this.#checkAfter(Math.ceil(dueAt - now));
        return;
      }
      yield entry;
    }
  }
}
