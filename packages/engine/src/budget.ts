// Limits the time that a replica spends on one kind of request, for all peers together.
import type { MemberNumber, Millis } from "@quorate/core";
import type { Loop } from "./ports.ts";

/** The measured time of work can include a pause of the process. */
const REST_MS_MAX: Millis = 1000;

export class TimeBudget {
  readonly #loop: Loop;
  readonly share: number;
  readonly #burstMs: Millis;
  /** The work so far is within the share from then on. */
  #paidAt: Millis = Number.NEGATIVE_INFINITY;

  /** `share` is a fraction of the time. The work may be `burstMs` ahead of it, because timers are not exact. */
  constructor(loop: Loop, share: number, burstMs: Millis) {
    this.#loop = loop;
    this.share = share;
    this.#burstMs = burstMs;
  }

  /** The earliest time of the next work. */
  get dueAt(): Millis {
    return this.#paidAt - this.#burstMs;
  }

  /** Call it after the work. `intervalMs` is the shortest time from its start to that of the next work. */
  charge(startedAt: Millis, intervalMs: Millis = 0): void {
    const tookMs = this.#loop.now() - startedAt;
    const chargedMs = Math.min(tookMs / this.share, tookMs + REST_MS_MAX);
    this.#paidAt = Math.max(this.#paidAt, startedAt) + Math.max(intervalMs, chargedMs);
  }
}

/** The peers that wait for a budget. A peer keeps its position if it replaces its request. */
export class BudgetQueue {
  readonly #peers = new Set<MemberNumber>();

  /** The entries of the peers that have waited longest come first. */
  sorted<V>(byPeer: ReadonlyMap<MemberNumber, V>): ReadonlyMap<MemberNumber, V> {
    if (this.#peers.size === 0) return byPeer;
    const peers = [...this.#peers, ...byPeer.keys()].filter((peer) => byPeer.has(peer));
    return new Map(peers.map((peer) => [peer, byPeer.get(peer)!]));
  }

  /** Whether the budget allows work now. If not, the peer waits. */
  admits(peer: MemberNumber, budget: TimeBudget, now: Millis): boolean {
    if (now < budget.dueAt) this.#peers.add(peer);
    else this.#peers.delete(peer);
    return now >= budget.dueAt;
  }
}
