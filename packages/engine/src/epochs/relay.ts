// The commits that an observer has verified, with their proofs. It passes them on unchanged, so no observer trusts another one.
import type { CommitIndex } from "@quorate/core";
import type { Keys } from "../supervisor-interface.ts";
import { isProven } from "./attestations.ts";
import type { EpochChain } from "./epoch-chain.ts";
import { type Attested, LATER_CLAIMS_MAX } from "./frames.ts";

/** The bytes of the commits of a claim. */
export interface Batch extends Attested {
  readonly bytes: Uint8Array;
}

/** Memory of a batch besides its bytes, roughly. */
const BATCH_WEIGHT = 2048;
const OFFER_BYTES_MAX = 2 * 1024 * 1024;

export class Relay {
  readonly #epochs: EpochChain;
  readonly #keys: Keys;
  readonly #weightMax: number;
  /** Without gaps. `epoch` is the last one in which the signatures were checked. */
  #batches: (Batch & { epoch: number })[] = [];
  #weight = 0;

  constructor(epochs: EpochChain, keys: Keys, weightMax: number) {
    this.#epochs = epochs;
    this.#keys = keys;
    this.#weightMax = weightMax;
  }

  /** `epoch` is that in which the proof was valid. */
  add(batch: Batch, epoch: number): void {
    if (batch.claim.first > this.last + 1) this.clear();
    this.#batches.push({ ...batch, epoch });
    this.#weight += BATCH_WEIGHT + batch.bytes.length;
    while (this.#weight > this.#weightMax && this.#batches.length > 1)
      this.#weight -= BATCH_WEIGHT + this.#batches.shift()!.bytes.length;
  }

  /** The newest commit; 0 if there is none. */
  get last(): CommitIndex {
    return this.#batches.at(-1)?.claim.last ?? 0;
  }

  clear(): void {
    this.#batches = [];
    this.#weight = 0;
  }

  /** The batches for one offer, from the one with the commit after `index`. None ends after `until`. */
  after(index: CommitIndex, until: CommitIndex): readonly Batch[] {
    const offered: Batch[] = [];
    let [next, bytes] = [index + 1, 0];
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

  /** Only the members of the newest epoch count as signers. */
  #isValid(batch: Batch & { epoch: number }): boolean {
    const { epoch } = this.#epochs.epoch;
    if (batch.epoch !== epoch && isProven(this.#epochs, this.#keys, batch.claim, batch.signatures)) batch.epoch = epoch;
    return batch.epoch === epoch;
  }
}
