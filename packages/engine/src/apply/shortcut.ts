// Decides whether to copy a snapshot instead of applying the backlog. Such a snapshot is a *shortcut*: the member has all blocks,
// and keeps voting during the copy. Safety does not depend on the decision.
//
//   applying ──the copy is probably quicker──► wanted ──► copying ──it ends, or turns out slower──► applying
//
// Under load, new commits arrive during either way, and backpressure admits them at the same rate. Both ways then take longer by the
// same factor, so the comparison ignores that.
import type { Millis } from "@quorate/core";

/** The time of a copy apart from its bytes: the members' offers, and the syncs at its end. */
const COPY_MS_MIN: Millis = 750;
/** The speed of a copy, until this member has measured one. */
const COPY_BYTES_PER_MS = 20_000;
/** The time of a smaller state says nothing about the speed. */
const MEASURED_BYTES_MIN = 1024 * 1024;
/**
 * The time that a shortcut must save if the member has clients. They lose their subscriptions and the outcomes of their commands, which
 * is better than waiting only beyond the usual deadline.
 */
const SAVED_MS_MIN: Millis = 10_000;
/**
 * One stall makes the applier seem far slower than it is. So that saving must last through this much work on further commits, in which
 * one commit counts with all its slices, but for at most `CONFIRMING_COMMIT_MS_MAX`.
 */
const CONFIRMED_MS_MIN: Millis = 2000;
const CONFIRMING_COMMIT_MS_MAX: Millis = 250;
/** After a copy, the member applies commits for this multiple of its time, because a copy also takes the time of its sources. */
const PAUSE_FACTOR = 2;
/** One failed copy raises the expected time by at most this factor, so that a silent source does not rule out all later copies. */
const DOUBT_FACTOR = 4;
/** The speed of the applier counts from this much work on, and is an average over about `AVERAGED_MS` of work. */
const MEASURED_MS_MIN: Millis = 200;
const AVERAGED_MS: Millis = 5000;

export interface ShortcutInputs {
  /** The weight of the backlog (`EngineCommit.weight`). */
  readonly weight: number;
  readonly stateBytes: number;
  /** Whether the backlog has reached half of its limit. */
  readonly isUrgent: boolean;
  readonly hasClients: boolean;
  /** Whether an honest member has applied most of the backlog. */
  readonly hasSource: boolean;
}

/** The part of a `TransferStatus` that shows the speed of a copy. */
export interface CopyProgress {
  readonly bytes: number | undefined;
  readonly doneBytes: number;
}

interface Copy {
  readonly startedAt: Millis;
  readonly stateBytes: number;
  /** The time that the applier would have needed for the commits that the snapshot includes. */
  readonly applyMs: Millis;
  /** The expected time of the whole copy. */
  totalMs: Millis;
}

export class Shortcut {
  #applyMs: Millis = 0;
  #appliedWeight = 0;
  #copyMsPerByte = 1 / COPY_BYTES_PER_MS;
  #copy: Copy | undefined;
  #pausesUntil: Millis = Number.NEGATIVE_INFINITY;
  #hasFailed = false;
  /** The work on commits since a shortcut has begun to promise `SAVED_MS_MIN`. */
  #confirmedMs: Millis = 0;
  /** The time that the applier has needed since it last finished a commit. */
  #commitMs: Millis = 0;
  /** The inputs of the last decision for a shortcut; undefined while none is wanted. */
  #reason: ShortcutInputs | undefined;

  get isWanted(): boolean {
    return this.#reason !== undefined;
  }

  /** The speed that the applier had when the copy of a shortcut began; 0 without such a copy. */
  get weightPerMs(): number {
    return this.#copy === undefined ? 0 : this.#reason!.weight / this.#copy.applyMs;
  }

  /** Records that the applier has needed this time, including its waits for the disk, for commits of this weight. */
  applied(weight: number, ms: Millis): void {
    const kept = Math.exp(-ms / AVERAGED_MS);
    this.#applyMs = kept * this.#applyMs + Math.min(ms, AVERAGED_MS);
    this.#appliedWeight = kept * this.#appliedWeight + weight;
    this.#commitMs += ms;
    if (weight === 0) return;
    this.#confirmedMs += Math.min(this.#commitMs, CONFIRMING_COMMIT_MS_MAX);
    this.#commitMs = 0;
  }

  /** Decides whether a shortcut is wanted. `inputs` is undefined if the backlog is short. During the copy, `copied` decides. */
  decide(now: Millis, inputs: ShortcutInputs | undefined): void {
    if (inputs === undefined || this.#savedMs(inputs) <= SAVED_MS_MIN) this.#confirmedMs = 0;
    if (this.#copy === undefined) this.#reason = inputs !== undefined && this.#pays(now, inputs) ? inputs : undefined;
  }

  /** Follows the progress of a copy, and gives up the shortcut if the rest of that copy would take longer than the backlog. */
  copied(now: Millis, { bytes, doneBytes }: CopyProgress): void {
    if (this.#reason === undefined) return;
    const { stateBytes, weight } = this.#reason;
    const expectedMs = this.#copyMsOf(stateBytes);
    const copy = (this.#copy ??= { startedAt: now, stateBytes, applyMs: this.applyMsOf(weight), totalMs: expectedMs });
    const elapsedMs = now - copy.startedAt;
    if (elapsedMs <= expectedMs) return;
    const totalMs = (elapsedMs * (bytes ?? Math.max(stateBytes, 2 * doneBytes))) / Math.max(1, doneBytes);
    copy.totalMs = Math.min(totalMs, DOUBT_FACTOR * elapsedMs);
    if (totalMs - elapsedMs > copy.applyMs) this.ended(now, false);
  }

  /** Records the end of a copy, which has replaced the state or has failed. */
  ended(now: Millis, isRestored: boolean): void {
    const copy = this.#copy;
    if (copy === undefined && !isRestored) return;
    this.#copy = this.#reason = undefined;
    if (copy === undefined) return;
    const tookMs = now - copy.startedAt;
    const bytesMs = Math.max(0, (isRestored ? tookMs : copy.totalMs) - COPY_MS_MIN);
    this.#copyMsPerByte = bytesMs / Math.max(MEASURED_BYTES_MIN, copy.stateBytes);
    this.#pausesUntil = now + PAUSE_FACTOR * Math.max(COPY_MS_MIN, tookMs);
    this.#hasFailed = !isRestored;
  }

  #pays(now: Millis, inputs: ShortcutInputs): boolean {
    const { hasClients, hasSource, isUrgent, stateBytes, weight } = inputs;
    // The estimates waver, and each new search pins snapshots at the sources. So a search goes on unless the backlog has halved.
    if (this.isWanted) return this.applyMsOf(weight) > this.#copyMsOf(stateBytes) / 2;
    // No commit is applied during a copy. So copies that fail must leave time for the backlog, however long it is.
    if (!hasSource || (now < this.#pausesUntil && (this.#hasFailed || !isUrgent))) return false;
    return hasClients && !isUrgent ? this.#confirmedMs >= CONFIRMED_MS_MIN : this.#savedMs(inputs) > 0;
  }

  #savedMs({ stateBytes, weight }: ShortcutInputs): Millis {
    return this.applyMsOf(weight) - this.#copyMsOf(stateBytes);
  }

  /** Returns the time that the applier needs for commits of this weight; 0 until it has been measured. */
  applyMsOf(weight: number): Millis {
    return this.#applyMs < MEASURED_MS_MIN ? 0 : (weight * this.#applyMs) / Math.max(1, this.#appliedWeight);
  }

  #copyMsOf(stateBytes: number): Millis {
    return COPY_MS_MIN + this.#copyMsPerByte * Math.max(MEASURED_BYTES_MIN, stateBytes);
  }
}
