// What a replica must remember about its counters when it restarts with another build (safety.md, rules 32 and 33).
//
// The state cannot hold these facts, because it reaches the disk seconds after the replies have left.
import { type CommitIndex, Reader, Writer } from "@quorate/core";

/**
 * A member's promise that its counters will decide nothing up to the commit `until`, whichever build it runs. They have also decided
 * nothing in the commits after `after`, and the member has applied all of those but the last.
 */
export interface Waiver {
  readonly after: CommitIndex;
  readonly until: CommitIndex;
  /** Whether the member has applied the last of these commits too. */
  readonly isApplied: boolean;
}

export class CounterRecord {
  readonly #keep: (bytes: Uint8Array) => void;
  /** The last commit in which a counter has decided on this replica; 0 if there is none. It can be ahead of the state. */
  decidedAt: CommitIndex = 0;
  waiver: Waiver = { after: 0, until: 0, isApplied: true };

  /** `keep` replaces the stored record, which must be durable when it returns. `kept` is the last such record. */
  constructor(kept?: Uint8Array, keep: (bytes: Uint8Array) => void = () => undefined) {
    this.#keep = keep;
    if (kept === undefined) return;
    const reader = new Reader(kept);
    this.decidedAt = reader.varint();
    this.waiver = { after: reader.varint(), until: reader.varint(), isApplied: reader.flag() };
  }

  /** Records that a counter has decided in this commit. Call it before a result of that decision can leave the replica. */
  decided(index: CommitIndex): void {
    if (index > this.decidedAt) this.#write(index, this.waiver);
  }

  waive(waiver: Waiver): void {
    if (waiver.until > this.waiver.until) this.#write(this.decidedAt, waiver);
  }

  /** Records that the member has applied the last commit of its waiver, so that it needs no other member to repeat that. */
  waiverApplied(): void {
    this.#write(this.decidedAt, { ...this.waiver, isApplied: true });
  }

  /** Ends the waiver for its last commit, which the member has not applied. */
  lift(): void {
    const until = this.waiver.until - 1;
    this.#write(this.decidedAt, { after: Math.min(this.waiver.after, until), until, isApplied: true });
  }

  #write(decidedAt: CommitIndex, waiver: Waiver): void {
    const writer = new Writer(32);
    for (const index of [decidedAt, waiver.after, waiver.until]) writer.varint(index);
    writer.flag(waiver.isApplied);
    this.#keep(writer.finish());
    this.decidedAt = decidedAt;
    this.waiver = waiver;
  }
}

export const isWaived = ({ after, until }: Waiver, index: CommitIndex): boolean => after < index && index <= until;

/** Whether the waiver shows that its member has applied the commit, and that no counter has decided in it. */
export const isAppliedUnder = (waiver: Waiver, index: CommitIndex): boolean =>
  isWaived(waiver, index) && (index < waiver.until || waiver.isApplied);
