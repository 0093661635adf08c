// Stores the commits that an observer has verified, with their proofs. The observer passes them on unchanged, so no observer has
// to trust another.
import type { CommitIndex } from "@quorate/core";
import type { Keys } from "../supervisor-interface.ts";
import { isProven } from "./attestations.ts";
import type { EpochChain } from "./epoch-chain.ts";
import { type Attested, LATER_CLAIMS_MAX } from "./frames.ts";

/** Consecutive encoded commits, together with a claim about them and the members' signatures of that claim. */
export interface Batch extends Attested {
  readonly bytes: Uint8Array;
}

/** The approximate memory that a stored batch of commits uses in addition to the encoded commits, in bytes. */
const BATCH_WEIGHT = 2048;
/** The size limit of an offer. Its last batch does not count. */
export const OFFER_BYTES_MAX: number = 2 * 1024 * 1024;

export class Relay {
  readonly #epochs: EpochChain;
  readonly #keys: Keys;
  readonly #weightMax: number;
  /**
   * The runs of consecutive commits that this observer keeps to pass on to other observers, each with the members' signatures
   * that prove it. They are ordered oldest first, and have no gaps between them. `epoch` is the last epoch in which the
   * signatures of a run were verified.
   */
  #batches: (Batch & { epoch: number })[] = [];
  #weight = 0;

  constructor(epochs: EpochChain, keys: Keys, weightMax: number) {
    this.#epochs = epochs;
    this.#keys = keys;
    this.#weightMax = weightMax;
  }

  /**
   * Stores a batch, which is a range of consecutive commits with the members' signatures for it, so that this replica can pass it
   * on to followers. `epoch` is the epoch against whose members these signatures were verified. Drops the oldest batches above
   * the memory limit, and all earlier batches if commits are missing before this one.
   */
  add(batch: Batch, epoch: number): void {
    if (batch.claim.first > this.last + 1) this.clear();
    this.#batches.push({ ...batch, epoch });
    this.#weight += BATCH_WEIGHT + batch.bytes.length;
    while (this.#weight > this.#weightMax && this.#batches.length > 1)
      this.#weight -= BATCH_WEIGHT + this.#batches.shift()!.bytes.length;
  }

  /** The index of the newest stored commit; 0 if there is none. */
  get last(): CommitIndex {
    return this.#batches.at(-1)?.claim.last ?? 0;
  }

  clear(): void {
    this.#batches = [];
    this.#weight = 0;
  }

  /**
   * Returns consecutive stored batches of commits to send to a follower in one answer. The first batch contains the commit after
   * `index`. No returned batch ends after the commit `until`.
   */
  after(index: CommitIndex, until: CommitIndex): readonly Batch[] {
    const offered: Batch[] = [];
    let next = index + 1;
    let bytes = 0;
    for (let at = this.#batches.findLastIndex(({ claim }) => claim.first <= next); next <= until; at++) {
      const batch = this.#batches[at];
      if (batch === undefined || bytes >= OFFER_BYTES_MAX || offered.length > LATER_CLAIMS_MAX) break;
      if (batch.claim.last < next) continue;
      if (batch.claim.last > until || !this.#isValid(batch)) break;
      offered.push(batch);
      bytes += batch.bytes.length;
      next = batch.claim.last + 1;
    }
    return offered;
  }

  /**
   * Whether a stored batch of commits has enough valid signatures to prove it in the newest epoch. Only the members of that epoch
   * count as signers.
   */
  #isValid(batch: Batch & { epoch: number }): boolean {
    const { epoch } = this.#epochs.epoch;
    if (batch.epoch !== epoch && isProven(this.#epochs, this.#keys, batch.claim, batch.signatures)) batch.epoch = epoch;
    return batch.epoch === epoch;
  }
}
