// Decides how many steps of background work a commit does. The decision depends only on the log. A commit gets a share of
// `backgroundStepsPerCommit`:
//
// - If no client has written recently, it gets all of them, so that the work uses the whole replica.
// - While clients write, it gets a small share, and a gap follows that is longer than the work.
// - A commit inside a gap gets very little, so that a lock still ends on time while a million keys expire.
//
// In addition to its share, a commit earns a multiple of the steps of its commands. So the work keeps up with any sustained load.
import type { Millis } from "@quorate/core";
import { WRITE_STEPS } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { KernelContext } from "./kernel-context.ts";
import type { Account, Source } from "./turns.ts";

/** How long after a commit with a command the cluster counts as busy with writes. */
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

/** The share of a commit, and the gap that follows if the commit uses all of it. */
const SHARES = {
  /** One round can produce several commits, and this short gap ensures that only one of them gets all steps. */
  idle: { fraction: 1, gapMs: 4 },
  writing: { fraction: 1 / 8, gapMs: 16 },
  gap: { fraction: 1 / 320, gapMs: 0 },
} as const;

/** The most steps that a commit can earn, because it keeps the records of its work in memory. */
const EARNED_STEPS_MAX = 1_600_000;
/**
 * The steps that a commit earns for each field of a hash that gets an expiry. Commands write such fields in whole nodes, but expiry
 * removes them one by one, so the steps of the commands would not earn enough.
 */
const STEPS_PER_FIELD = 200;
/**
 * The written bytes that earn one more step, for each unit of `backgroundStepsPerStep`. Writing a large value takes far fewer steps
 * than deleting it, so the steps of the commands would not earn enough.
 */
const BYTES_PER_EARNING_STEP = 64;
/** The fewest steps that a turn gets, unless fewer are left. They suffice for the expiry of one key. */
const TURN_STEPS_MIN = 50;
/** The records that are hashed again while the digester changes. A record takes about 8 µs. Other values need a feature level. */
const REHASHED = { perCommit: 128, perMs: 8 };

/**
 * Returns how many records a commit may hash with the next digester. A write waits for several commits, so commits that follow each
 * other closely hash few records. The log time since the previous commit keeps the rate up if distant replicas make few commits.
 * The steps of the commands keep the hashing ahead of the records that these commands add.
 */
export const rehashedRecords = (elapsedMs: Millis, usedSteps: number): number =>
  Math.floor(REHASHED.perCommit + REHASHED.perMs * elapsedMs + usedSteps / WRITE_STEPS);

/** A number of steps that sources share. It also limits the bytes of their records, which stay in memory until the commit ends. */
export class StepAccount implements Account {
  /** The steps that the turns have used. They can exceed the steps of the account, because a unit of work is never interrupted. */
  used = 0;
  readonly #context: KernelContext;
  #steps = 0;
  /** The part of `used` that the turns were granted. */
  #usedAsGranted = 0;
  #granted = 0;
  #bytesEnd = 0;
  /** The names of the sources that have had a turn. */
  #served: Set<ByteString> | undefined;

  constructor(context: KernelContext) {
    this.#context = context;
  }

  add(steps: number): void {
    const { budget, config } = this.#context;
    this.#steps += steps;
    this.#bytesEnd = budget.recordBytes + Math.max(config.writtenBytesPerCommit, budget.writtenBytes);
  }

  /**
   * A turn gets half of the steps that are left, so that work with many items leaves steps for the work behind it. If a unit takes
   * somewhat more, the other sources still get their first turns.
   */
  grantFor({ name }: Source): number {
    const { budget, config } = this.#context;
    const left = this.#steps - (this.#served?.has(name) === true ? this.used : this.#usedAsGranted);
    const excessMax = SHARES.writing.fraction * config.backgroundStepsPerCommit;
    if (left <= 0 || this.used - this.#steps >= excessMax || budget.recordBytes >= this.#bytesEnd) return 0;
    return (this.#granted = Math.min(left, Math.max(TURN_STEPS_MIN, Math.ceil(left / 2))));
  }

  pay({ name }: Source, steps: number): void {
    (this.#served ??= new Set()).add(name);
    this.#usedAsGranted += Math.min(steps, this.#granted);
    this.used += steps;
  }
}

export class Pace {
  /** The steps that the commit gets before its commands have earned any. */
  readonly share: number;
  readonly #context: KernelContext;
  readonly #kind: (typeof SHARES)[keyof typeof SHARES];
  readonly #fieldsBefore: number;
  #earned = 0;

  constructor(context: KernelContext, hasCommands: boolean) {
    const { config, deadlines, meta } = context;
    this.#context = context;
    this.#fieldsBefore = deadlines.addedFields;
    if (hasCommands) meta.writingUntil = meta.time + WRITING_MS;
    const writtenAt = meta.writingUntil - WRITING_MS;
    const isExtended = meta.gapCommits > 0 && meta.time < Math.min(meta.gapUntil, writtenAt) + GAP_EXTENSION_MS;
    const isInGap = meta.time < meta.gapUntil || isExtended;
    this.#kind = SHARES[isInGap ? "gap" : meta.time < meta.writingUntil ? "writing" : "idle"];
    this.share = Math.ceil(this.#kind.fraction * config.backgroundStepsPerCommit);
    if (meta.gapCommits > 0) meta.gapCommits--;
  }

  /** Returns the steps that the commands of the commit have earned. Commands that write nothing cause no work, and earn none. */
  earn(): number {
    const { budget, config, deadlines } = this.#context;
    const { usedBytes, usedSteps } = budget;
    const ofCommands =
      config.backgroundStepsPerStep * (Math.min(usedSteps, usedBytes) + usedBytes / BYTES_PER_EARNING_STEP);
    const ofFields = STEPS_PER_FIELD * (deadlines.addedFields - this.#fieldsBefore);
    return (this.#earned = Math.min(EARNED_STEPS_MAX, Math.floor(ofCommands + ofFields)));
  }

  /**
   * Begins the gap that follows the commit, in proportion to the part of its share that it has used. `used` are all its steps of
   * background work. Returns false if the work was too small for a gap.
   */
  end(used: number): boolean {
    const { meta } = this.#context;
    const part = Math.min(1, (used - this.#earned) / this.share);
    const gapMs = Math.floor(part * this.#kind.gapMs);
    if (gapMs <= 0) return false;
    meta.gapUntil = meta.time + gapMs;
    meta.gapCommits = Math.floor(GAP_COMMITS * Math.min(1, (part * this.#kind.fraction) / SHARES.writing.fraction));
    return true;
  }
}

/**
 * Returns the log time at which a commit is needed for background work that is due at `dueAt`. Work that is already overdue waits
 * until the current gap ends.
 */
export const pacedAt = ({ gapUntil, time }: Meta, dueAt: Millis): Millis =>
  dueAt > time ? dueAt : Math.max(time + 1, gapUntil);
