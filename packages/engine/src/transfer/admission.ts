// Chooses which non-members may hold a snapshot lease. Each admitted peer has a turn, which lasts across renewals of the lease.
//
// If all turns are taken, the peer that has had the least time is next. So a receiver soon has a turn at all members at the same
// time, and peers that renew their leases cannot keep it out.
import type { MemberNumber, Millis } from "@quorate/core";

const TURNS_MAX = 16;
/**
 * How long a peer may copy snapshots from this source before it has to give way to a waiting peer. Peers have to wait because
 * only `TURNS_MAX` non-members may copy at the same time. The time is extended in proportion to the bytes that the source has
 * read for the peer's current snapshot.
 */
const TURN_MS: Millis = 30_000;
const BYTES_PER_MS = 100;
/**
 * How long a peer that waits for permission to copy a snapshot stays in the queue after its last request. A peer that is still
 * interested repeats its request before this time is over.
 */
const WAIT_MS: Millis = 15_000;

interface AdmissionPorts {
  /**
   * Returns how many bytes this source has read from the snapshot that it has pinned for the peer. Bytes that were read
   * repeatedly count only once. Returns undefined if no snapshot is pinned for the peer, or if the peer has become a member.
   */
  readBytes(peer: MemberNumber): number | undefined;
  /** Ends the peer's state transfer, and releases the snapshot that is pinned for it. */
  revoke(peer: MemberNumber): void;
}

export class Admission {
  readonly #ports: AdmissionPorts;
  /** For each peer that is currently admitted to copy a snapshot, the time at which it was admitted. */
  readonly #turns = new Map<MemberNumber, Millis>();
  /** For each peer that waits for permission to copy a snapshot, the time of its last request. */
  readonly #waiting = new Map<MemberNumber, Millis>();
  /**
   * For each peer, the total time for which it was admitted to copy snapshots in the past. Peers with less time are admitted
   * first. The totals are reset whenever a place is free and no peer waits.
   */
  readonly #endedMs = new Map<MemberNumber, Millis>();

  constructor(ports: AdmissionPorts) {
    this.#ports = ports;
  }

  /**
   * Whether the peer may copy a snapshot from this replica now. Only a limited number of peers may do so at the same time. If the
   * peer is not one of them and cannot become one, it is queued.
   */
  admits(peer: MemberNumber, now: Millis): boolean {
    for (const other of this.#overdue(now)) if (this.#ports.readBytes(other) === undefined) this.#end(other, now);
    for (const [other, askedAt] of this.#waiting) if (now >= askedAt + WAIT_MS) this.#waiting.delete(other);
    if (this.#turns.size < TURNS_MAX && this.#waiting.size === 0) this.#endedMs.clear();
    if (!this.#turns.has(peer)) this.#waiting.set(peer, now);
    this.#beginTurns(now);
    return this.#turns.has(peer);
  }

  #beginTurns(now: Millis): void {
    const byTime = (left: MemberNumber, right: MemberNumber): number =>
      this.#hadMs(left, now) - this.#hadMs(right, now);
    const overdue = this.#overdue(now).sort(byTime);
    for (const next of [...this.#waiting.keys()].sort(byTime)) {
      if (this.#turns.size >= TURNS_MAX) {
        const longest = overdue.pop();
        if (longest === undefined || byTime(longest, next) <= 0) return;
        this.#ports.revoke(longest);
        this.#end(longest, now);
      }
      this.#waiting.delete(next);
      this.#turns.set(next, now);
    }
  }

  #overdue(now: Millis): MemberNumber[] {
    return [...this.#turns].flatMap(([peer, beganAt]) =>
      now >= beganAt + TURN_MS + (this.#ports.readBytes(peer) ?? 0) / BYTES_PER_MS ? peer : [],
    );
  }

  #hadMs(peer: MemberNumber, now: Millis): Millis {
    return (this.#endedMs.get(peer) ?? 0) + now - (this.#turns.get(peer) ?? now);
  }

  #end(peer: MemberNumber, now: Millis): void {
    this.#endedMs.set(peer, this.#hadMs(peer, now));
    this.#turns.delete(peer);
  }
}
