// Limits the time that a replica spends on one kind of request, for all peers together.
import type { MemberNumber, Millis } from "@quorate/core";
import type { Loop } from "./ports.ts";

/**
 * The longest pause that a `TimeBudget` imposes after one piece of work. The pause grows with the measured duration of the work,
 * and needs a limit because that duration can include a time in which the whole process was stopped.
 */
const REST_MS_MAX: Millis = 1000;

export class TimeBudget {
  readonly #loop: Loop;
  readonly share: number;
  readonly #burstMs: Millis;
  /**
   * The time at which the work done so far is paid off. Each piece of work moves this time forward by the work's duration divided
   * by `share`, the fraction of time that the work may use.
   */
  #paidAt: Millis = Number.NEGATIVE_INFINITY;

  /**
   * Creates a budget that allows work for the fraction `share` of the time. Because timers are not exact, a piece of work may
   * start up to `burstMs` earlier than this fraction alone would allow.
   */
  constructor(loop: Loop, share: number, burstMs: Millis) {
    this.#loop = loop;
    this.share = share;
    this.#burstMs = burstMs;
  }

  /** The earliest time at which this time budget allows the next piece of work to start. */
  get dueAt(): Millis {
    return this.#paidAt - this.#burstMs;
  }

  /**
   * Charges this time budget for a piece of work that began at `startedAt` and has just ended, which delays the next piece.
   * `intervalMs` is the minimum time from the start of this piece to the start of the next, however short the work was.
   */
  charge(startedAt: Millis, intervalMs: Millis = 0): void {
    const tookMs = this.#loop.now() - startedAt;
    const chargedMs = Math.min(tookMs / this.share, tookMs + REST_MS_MAX);
    this.#paidAt = Math.max(this.#paidAt, startedAt) + Math.max(intervalMs, chargedMs);
  }
}

/**
 * The queue of peers whose requests wait until a `TimeBudget` allows more work. A peer keeps its position if it replaces its
 * request.
 */
export class BudgetQueue {
  readonly #peers = new Set<MemberNumber>();

  /** Returns the entries of `byPeer`, ordered so that the peers that have waited longest come first. */
  sorted<V>(byPeer: ReadonlyMap<MemberNumber, V>): ReadonlyMap<MemberNumber, V> {
    if (this.#peers.size === 0) return byPeer;
    const peers = [...this.#peers, ...byPeer.keys()].filter((peer) => byPeer.has(peer));
    return new Map(peers.map((peer) => [peer, byPeer.get(peer)!]));
  }

  /**
   * Returns whether the time budget allows the peer's request to be handled now. If so, the peer leaves the queue. Otherwise it
   * joins the queue, or keeps its position there.
   */
  admits(peer: MemberNumber, budget: TimeBudget, now: Millis): boolean {
    if (now < budget.dueAt) this.#peers.add(peer);
    else this.#peers.delete(peer);
    return now >= budget.dueAt;
  }
}
