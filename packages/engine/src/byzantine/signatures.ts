// Byzantine mode: makes, remembers and checks signatures for blocks. One signature covers all blocks that a member signs at the same
// time. Under load, a member therefore makes one or two signatures in a round. It checks only as many of the others as it needs.
import { type AuthorIndex, concatBytes, equalBytes } from "@quorate/core";
import { type BlockSignature, keysIn } from "../dag/certificate.ts";
import type { Counters, Crypto } from "../ports.ts";

/** Rounds whose signatures are remembered. A member makes at most one for each block of a round. */
const KEPT_ROUNDS = 2;
/** Fewer signatures are remembered if they cover the blocks of more rounds than this. */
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
  /** By member, oldest first. */
  readonly #kept: KeptSignature[][];
  /** By member: the number of digests in these signatures. */
  readonly #covered: number[];
  /** By the digest of a block: the newest signature of each member that covers it. */
  readonly #byBlock = new Map<string, Map<AuthorIndex, KeptSignature>>();
  /** The blocks for which there are new signatures. */
  #changed = new Set<string>();

  constructor(members: number, self: AuthorIndex, crypto: Crypto, counters: Counters) {
    this.#counters = counters;
    this.#self = self;
    this.#crypto = crypto;
    this.#kept = Array.from({ length: members }, () => []);
    this.#covered = this.#kept.map(() => 0);
  }

  /** Signs up to `CertificateForm.blocksMax` blocks. */
  sign(blocks: readonly Uint8Array[]): BlockSignature {
    const digests = concatBytes(blocks);
    return this.#keep(this.#self, { digests, signature: this.#crypto.sign(this.#crypto.hash(digests)) }, true);
  }

  /** Remembers a signature. It is checked when it is needed. */
  add(member: AuthorIndex, signed: BlockSignature): void {
    if (this.#find(member, signed) === undefined) this.#keep(member, signed, false);
  }

  /** The remembered signatures for a block, by member. */
  of(key: string): ReadonlyMap<AuthorIndex, KeptSignature> {
    return this.#byBlock.get(key) ?? NONE;
  }

  /** Call it when a proposal arrives. Signatures that arrived earlier then count as new. */
  proposed(key: string): void {
    if (this.#byBlock.has(key)) this.#changed.add(key);
  }

  /** The keys of the blocks that got signatures since the last call. */
  takeChanged(): Set<string> {
    const changed = this.#changed;
    if (changed.size > 0) this.#changed = new Set();
    return changed;
  }

  /**
   * Checks a signature, unless it is remembered as valid. A signature from a certificate is not remembered: any member can repeat
   * old certificates, and their signatures would evict the current ones.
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
