// Chooses the replicas without a seat that may have a lease. A turn lasts across renewals of the lease.
//
// If all turns are taken, the peer that has had the least time is next. So a receiver soon has a turn at all members at once,
// and peers that renew their leases cannot keep it out.
import type { MemberNumber, Millis } from "@quorate/core";

const TURNS_MAX = 16;
/** No other peer ends a turn within this time, plus the time for the bytes that the present lease has read. */
const TURN_MS: Millis = 30_000;
const BYTES_PER_MS = 100;
/** A peer waits for this long after its last request. A receiver repeats its request earlier. */
const WAIT_MS: Millis = 15_000;

interface AdmissionPorts {
  /** The bytes of progress that the lease of the peer has read; undefined without a lease. */
  readBytes(peer: MemberNumber): number | undefined;
  /** Ends the lease of the peer. */
  revoke(peer: MemberNumber): void;
}

export class Admission {
  readonly #ports: AdmissionPorts;
  /** When each present turn began. */
  readonly #turns = new Map<MemberNumber, Millis>();
  /** When each waiting peer last asked. */
  readonly #waiting = new Map<MemberNumber, Millis>();
  /** The length of the ended turns of each peer, since a turn was last free and not wanted. */
  readonly #endedMs = new Map<MemberNumber, Millis>();

  constructor(ports: AdmissionPorts) {
    this.#ports = ports;
  }

  /** Whether the peer has a turn. If not, it waits. */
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
