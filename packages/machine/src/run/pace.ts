// Decides how much background work a commit does: expiry and other deadlines, derived indexes, eviction and garbage. The decision
// depends only on the log, so all replicas do the same work in the same commit.
//
// Each kind of work has a limit for one commit, which stands for `FULL_STEPS`. A commit gets a share of those limits:
//
// - If no client has written recently, it gets the full limits, so that the work uses the whole replica.
// - While clients write, it gets a small share, and a gap follows that is longer than the work.
// - A commit inside a gap gets very little, so that a lock still ends on time while a million keys expire.
//
// Besides its share, a commit may do as much work as its own commands can cause. So the work keeps up with any sustained load.
import type { Millis } from "@quorate/core";
import type { Budget } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";

/** The steps that one kind of work takes at its limit. */
const FULL_STEPS = 100_000;
/** Clients count as writing for this time after a commit with a command. */
const WRITING_MS = 1000;

/** `stepsPerMs` is the rate in log time, which gives the length of the gap. A replica does about 2,000 steps in a millisecond. */
const SHARES = {
  /** One round can make several commits. The short gap gives the share to only one of them. */
  idle: { steps: FULL_STEPS, stepsPerMs: 25_000 },
  writing: { steps: FULL_STEPS / 8, stepsPerMs: 800 },
  gap: { steps: FULL_STEPS / 500, stepsPerMs: Infinity },
} as const;

/** A command needs at least this many steps, and writes at least this many bytes, for each item of work that it leaves behind. */
const STEPS_PER_CAUSED_ITEM = 16;
const BYTES_PER_CAUSED_ITEM = 32;
/** A commit keeps the records of its work in memory. Only a large command causes more items. */
const CAUSED_ITEMS_MAX = 32_768;

/** The pace of one commit. */
export class Pace {
  readonly #meta: Meta;
  readonly #share: (typeof SHARES)[keyof typeof SHARES];
  #usedSteps = 0;

  constructor(meta: Meta, hasCommands: boolean) {
    this.#meta = meta;
    if (hasCommands) meta.writingUntil = meta.time + WRITING_MS;
    this.#share = SHARES[meta.time < meta.gapUntil ? "gap" : meta.time < meta.writingUntil ? "writing" : "idle"];
  }

  /** The part of a limit that this commit gets; at least 1. */
  shareOf(limit: number): number {
    return Math.ceil((limit * this.#share.steps) / FULL_STEPS);
  }

  /** Counts work in the unit of its limit. Work beyond the share causes no gap, because commands have earned it. */
  count(work: number, limit: number): void {
    this.#usedSteps += Math.min(this.#share.steps, Math.floor((work * FULL_STEPS) / limit));
  }

  /** Begins the gap after this commit. Returns whether there is one. */
  end(): boolean {
    const gapMs = Math.floor(this.#usedSteps / this.#share.stepsPerMs);
    if (gapMs > 0) this.#meta.gapUntil = this.#meta.time + gapMs;
    return gapMs > 0;
  }
}

/** An upper bound for the items of background work, such as keys that expire, which the commands of this commit have caused. */
export const causedItems = ({ usedBytes, usedSteps }: Budget): number =>
  Math.floor(Math.min(CAUSED_ITEMS_MAX, usedSteps / STEPS_PER_CAUSED_ITEM, usedBytes / BYTES_PER_CAUSED_ITEM));

/** The log time of the next commit for work that is due at `dueAt`. Work that is late waits for the end of the gap. */
export const pacedAt = ({ gapUntil, time }: Meta, dueAt: Millis): Millis =>
  dueAt > time ? dueAt : Math.max(time + 1, gapUntil);
