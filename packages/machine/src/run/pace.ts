// Decides how much background work a commit does: expiry and other deadlines, derived indexes, eviction and garbage. The decision
// depends only on the log, so all replicas do the same work in the same commit.
//
// Each kind of work has a limit for one commit, which stands for `FULL_STEPS`. A commit gets a share of those limits:
//
// - If no client has written recently, it gets the full limits, so that the work uses the whole replica.
// - While clients write, it gets a small share, and a gap follows that is longer than the work.
// - A commit inside a gap gets very little, so that a lock still ends on time while a million keys expire.
//
// In addition to its share, a commit may do as much work as its own commands can cause. So the work keeps up with any sustained
// load.
import type { Millis } from "@quorate/core";
import type { Budget } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";

/**
 * The steps that a commit is assumed to spend on one kind of background work, such as expiry or eviction, if it does as much of
 * that work as its limit allows. Each kind has its limit in a different unit, and this number converts all of them to steps.
 */
const FULL_STEPS = 100_000;
/**
 * How long after a commit with a command the cluster counts as busy with writes. During that time, background work gets only a
 * small share of each commit.
 */
const WRITING_MS = 1000;
/**
 * The minimum number of commits in the gap after a whole share, while clients write. On a slow or cold replica, a share can take
 * longer than its gap. Without this minimum, each commit would then get a share, and a write would wait for several of them. The
 * gap counts commits because slow replicas make fewer commits, whereas their log time advances as usual.
 */
const GAP_COMMITS = 8;
/**
 * The longest time for which a gap waits for those commits, because distant replicas make few commits even if they are fast. The
 * wait also ends this long after the last write, so that a rare write does not cause many empty commits.
 */
const GAP_EXTENSION_MS = 250;

/**
 * How many times longer eviction and the scheduled work of derived indexes take than their steps suggest, in a large state. Both
 * read several keys from the store for each one that they change. With the usual gap, the next share would begin before the last
 * one has ended, and the slowest replica would fall behind.
 */
export const SCAN_SLOWNESS = 4;

/**
 * The pace of background work in three situations: `idle` if no client has written recently, `writing` if one has, and `gap`
 * during a pause in background work. `steps` is the amount of background work that a commit may do. A pause follows each commit
 * that does such work. It lasts one millisecond of log time for every `stepsPerMs` steps that the commit has used. For
 * comparison, a replica does about 2,000 steps in a millisecond.
 */
const SHARES = {
  /**
   * The steps of background work that a commit gets when no client writes. Even then, background work pauses briefly afterwards.
   * One round can produce several commits, and the pause ensures that only one of them gets this many steps.
   */
  idle: { steps: FULL_STEPS, stepsPerMs: 25_000 },
  writing: { steps: FULL_STEPS / 8, stepsPerMs: 800 },
  gap: { steps: FULL_STEPS / 500, stepsPerMs: Infinity },
} as const;

/**
 * A lower bound for the steps that a command uses to cause one item of later background work, such as a key that will expire.
 * `BYTES_PER_CAUSED_ITEM` is the same bound for the bytes that it writes. Dividing the cost of a commit's commands by these
 * numbers gives an upper bound for the number of items that they have caused (`causedItems`).
 */
const STEPS_PER_CAUSED_ITEM = 16;
const BYTES_PER_CAUSED_ITEM = 32;
/**
 * The maximum number of extra items of background work, such as expired keys, that a commit may process to keep up with the work
 * that its own commands cause. It is limited because a commit keeps the records of its work in memory. Only a very large command
 * causes more items.
 */
export const CAUSED_ITEMS_MAX = 32_768;
/**
 * The maximum number of steps that a commit may spend on updating derived indexes, such as search indexes, for the keys that it
 * evicts to make room for its own writes.
 */
export const CAUSED_STEPS_MAX: number = CAUSED_ITEMS_MAX * STEPS_PER_CAUSED_ITEM;

/** Computes how much background work, such as expiry and eviction, one commit may do, and how long that work pauses afterwards. */
export class Pace {
  readonly #meta: Meta;
  readonly #share: (typeof SHARES)[keyof typeof SHARES];
  #usedSteps = 0;

  constructor(meta: Meta, hasCommands: boolean) {
    this.#meta = meta;
    if (hasCommands) meta.writingUntil = meta.time + WRITING_MS;
    const writtenAt = meta.writingUntil - WRITING_MS;
    const isExtended = meta.gapCommits > 0 && meta.time < Math.min(meta.gapUntil, writtenAt) + GAP_EXTENSION_MS;
    const isInGap = meta.time < meta.gapUntil || isExtended;
    this.#share = SHARES[isInGap ? "gap" : meta.time < meta.writingUntil ? "writing" : "idle"];
    if (meta.gapCommits > 0) meta.gapCommits--;
  }

  /**
   * Scales a limit on the background work of one commit, such as a number of items, to the pace that applies to this commit. The
   * limit shrinks in the same proportion as the commit's steps for background work. The result is at least 1.
   */
  shareOf(limit: number): number {
    return Math.ceil((limit * this.#share.steps) / FULL_STEPS);
  }

  /**
   * Records the background work of one kind that this commit has done. The more work is recorded, the longer background work
   * pauses after the commit. `work` is the amount, and `limit` is the most that any commit may do of this kind, in the same unit.
   *
   * At most `shareOf(limit)`, the part of the limit that is granted to this commit, is recorded. Work beyond that was needed only
   * to keep up with the commit's commands, and so does not lengthen the pause. While clients write, the pause for this work is
   * multiplied by `slowness`.
   */
  count(work: number, limit: number, slowness = 1): void {
    const factor = this.#share === SHARES.writing ? slowness : 1;
    this.#usedSteps += factor * Math.min(this.#share.steps, Math.floor((work * FULL_STEPS) / limit));
  }

  /**
   * Begins the pause that follows this commit's background work. During the pause, commits do very little background work. The
   * more steps this commit has used for such work, the longer the pause lasts. Returns false if the work was too small to cause a
   * pause.
   */
  end(): boolean {
    const gapMs = Math.floor(this.#usedSteps / this.#share.stepsPerMs);
    if (gapMs === 0) return false;
    this.#meta.gapUntil = this.#meta.time + gapMs;
    this.#meta.gapCommits = Math.floor(GAP_COMMITS * Math.min(1, this.#usedSteps / SHARES.writing.steps));
    return true;
  }
}

/**
 * Estimates how many items of background work the commands of this commit can have caused, from the steps and bytes that they
 * have used. An item is, for example, a key that must be removed when it expires. The result is an upper bound, and at most
 * `CAUSED_ITEMS_MAX`. `copied` is the number of items that the commands have copied as parts of whole records, which costs fewer
 * steps than the bound assumes.
 */
export const causedItems = ({ usedBytes, usedSteps }: Budget, copied: number): number =>
  Math.min(
    CAUSED_ITEMS_MAX,
    copied + Math.floor(Math.min(usedSteps / STEPS_PER_CAUSED_ITEM, usedBytes / BYTES_PER_CAUSED_ITEM)),
  );

/**
 * Returns the log time at which a commit is needed for background work that is due at `dueAt`. Work that is already overdue waits
 * until the current pause in background work ends.
 */
export const pacedAt = ({ gapUntil, time }: Meta, dueAt: Millis): Millis =>
  dueAt > time ? dueAt : Math.max(time + 1, gapUntil);
