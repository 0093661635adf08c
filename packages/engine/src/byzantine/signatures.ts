// Byzantine mode: makes, remembers and checks signatures for blocks. One signature covers all blocks that a member signs at the same
// time. Under load, a member therefore makes one or two signatures in a round. It checks only as many of the others as it needs.
import { type AuthorIndex, concatBytes, equalBytes } from "@quorate/core";
import { type BlockSignature, keysIn } from "../dag/certificate.ts";
import type { Counters, Crypto } from "../ports.ts";

/**
 * The number of rounds' worth of signatures that this replica keeps from each member. A member makes at most one signature for
 * each block, and a round has at most one block per member. So the limit for one member's signatures is this number times the
 * size of the committee.
 */
const KEPT_ROUNDS = 2;
/**
 * The limit on the signatures that this replica keeps of one member, given in rounds. One signature can cover several blocks.
 * Together, the kept signatures may cover as many blocks as the whole committee makes in this many rounds. Above the limit, the
 * member's oldest signatures are dropped.
 */
const COVERED_ROUNDS_MAX = 8;

export interface KeptSignature extends BlockSignature {
  /** The keys (`keyOf`) of the blocks that the signature covers. */
  readonly keys: readonly string[];
  isValid: boolean;
}

const NONE: ReadonlyMap<AuthorIndex, KeptSignature> = new Map();

export class Signatures {
  readonly #self: AuthorIndex;
  readonly #crypto: Crypto;
  readonly #counters: Counters;
  /** For each member, its recent signatures of blocks that this replica still stores, oldest first. */
  readonly #kept: KeptSignature[][];
  /**
   * For each member, the total number of block digests that its signatures in `#kept` cover. One signature can cover several
   * blocks. If the total exceeds a limit, the member's oldest signatures are dropped.
   */
  readonly #covered: number[];
  /**
   * The stored signatures, by the block that they sign. The outer key is the block's map key (`keyOf`). The inner map has the
   * newest signature of each member for that block.
   */
  readonly #byBlock = new Map<string, Map<AuthorIndex, KeptSignature>>();
  /** The map keys (`keyOf`) of the blocks for which new signatures have arrived since the last call of `takeChanged`. */
  #changed = new Set<string>();

  constructor(members: number, self: AuthorIndex, crypto: Crypto, counters: Counters) {
    this.#counters = counters;
    this.#self = self;
    this.#crypto = crypto;
    this.#kept = Array.from({ length: members }, () => []);
    this.#covered = this.#kept.map(() => 0);
  }

  /** Makes one signature for a list of up to `CertificateForm.blocksMax` block digests. */
  sign(blocks: readonly Uint8Array[]): BlockSignature {
    const digests = concatBytes(blocks);
    return this.#keep(this.#self, { digests, signature: this.#crypto.sign(this.#crypto.hash(digests)) }, true);
  }

  /** Stores a member's signature without verifying it. The signature is verified when it is needed. */
  add(member: AuthorIndex, signed: BlockSignature): void {
    if (this.#find(member, signed) === undefined) this.#keep(member, signed, false);
  }

  /** Returns the signatures that this replica keeps for the block with this key (`keyOf`), by the member that signed. */
  of(key: string): ReadonlyMap<AuthorIndex, KeptSignature> {
    return this.#byBlock.get(key) ?? NONE;
  }

  /**
   * Call this when the proposal with this key arrives. If signatures for it have arrived earlier, the next `takeChanged` returns
   * its key, so that the caller checks these signatures for a quorum.
   */
  proposed(key: string): void {
    if (this.#byBlock.has(key)) this.#changed.add(key);
  }

  /**
   * Returns the blocks that have got new signatures since the last call. Each block is given by its digest as a string (`keyOf`).
   */
  takeChanged(): Set<string> {
    const changed = this.#changed;
    if (changed.size > 0) this.#changed = new Set();
    return changed;
  }

  /**
   * Verifies a member's signature, unless it is already known to be valid. The method does not store the signature. This replica
   * stores only a limited number of signatures of each member, and any member can replay an old certificate. If the signatures of
   * such a certificate were stored, they would evict those that are still needed.
   */
  isValid(member: AuthorIndex, signed: BlockSignature): boolean {
    const known = this.#find(member, signed);
    if (known?.isValid === true) return true;
    this.#counters.checks += 1;
    if (!this.#crypto.verify(member, this.#crypto.hash(signed.digests), signed.signature)) return false;
    if (known !== undefined) known.isValid = true;
    return true;
  }

  #find(member: AuthorIndex, { digests, signature }: BlockSignature): KeptSignature | undefined {
    return this.#kept[member]!.findLast(
      (kept) => equalBytes(kept.signature, signature) && equalBytes(kept.digests, digests),
    );
  }

  #keep(member: AuthorIndex, { digests, signature }: BlockSignature, isValid: boolean): BlockSignature {
    const kept = this.#kept[member]!;
    const signed = { digests, signature, keys: keysIn(digests), isValid };
    kept.push(signed);
    for (const key of signed.keys) {
      this.#changed.add(key);
      const signatures = this.#byBlock.get(key);
      if (signatures === undefined) this.#byBlock.set(key, new Map([[member, signed]]));
      else signatures.set(member, signed);
    }
    const members = this.#kept.length;
    this.#covered[member]! += signed.keys.length;
    while (kept.length > KEPT_ROUNDS * members || this.#covered[member]! > COVERED_ROUNDS_MAX * members)
      this.#forget(member, kept.shift()!);
    return signed;
  }

  #forget(member: AuthorIndex, signed: KeptSignature): void {
    this.#covered[member]! -= signed.keys.length;
    for (const key of signed.keys) {
      const signatures = this.#byBlock.get(key);
      if (signatures?.get(member) !== signed) continue;
      signatures.delete(member);
      if (signatures.size === 0) this.#byBlock.delete(key);
    }
  }
}
