// Byzantine mode: signatures for blocks. One signature covers all blocks that a member signs at the same time. Under
// load, a member therefore makes one or two signatures in a round. It checks only as many of the others as it needs.
import { type AuthorIndex, concatBytes, equalBytes, SIGNATURE_BYTES, Writer } from "@quorate/core";
import { DIGEST_BYTES } from "../dag/block.ts";
import type { Crypto } from "../ports.ts";

/** A member's signature for the hash of several digests. */
export interface BlockSignature {
  /** Digests of the blocks, one after the other. */
  readonly digests: Uint8Array;
  readonly signature: Uint8Array;
}

/** Each certificate contains all digests of its signatures. */
export const SIGNED_TOGETHER_MAX = 4;
/** Rounds whose signatures are remembered. A member makes at most one for each block of a round. */
const KEPT_ROUNDS = 2;

export interface KeptSignature extends BlockSignature {
  /** The keys (`keyOf`) of the blocks that the signature covers. */
  readonly keys: readonly string[];
  isValid: boolean;
}

const NONE: ReadonlyMap<AuthorIndex, KeptSignature> = new Map();

export class Signatures {
  readonly #self: AuthorIndex;
  readonly #crypto: Crypto;
  /** By member, oldest first. */
  readonly #kept: KeptSignature[][];
  /** By the digest of a block: the newest signature of each member that covers it. */
  readonly #byBlock = new Map<string, Map<AuthorIndex, KeptSignature>>();
  /** The blocks for which there are new signatures. */
  #changed = new Set<string>();

  constructor(members: number, self: AuthorIndex, crypto: Crypto) {
    this.#self = self;
    this.#crypto = crypto;
    this.#kept = Array.from({ length: members }, () => []);
  }

  /** Whether a signature has its exact size, and covers one to `SIGNED_TOGETHER_MAX` whole digests. */
  static isWellFormed({ digests, signature }: BlockSignature): boolean {
    const count = digests.length / DIGEST_BYTES;
    const isWhole = Number.isInteger(count) && count >= 1 && count <= SIGNED_TOGETHER_MAX;
    return isWhole && signature.length === SIGNATURE_BYTES;
  }

  /** Signs up to `SIGNED_TOGETHER_MAX` blocks. */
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
  takeChanged(): ReadonlySet<string> {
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
    if (!this.#crypto.verify(member, this.#crypto.hash(signed.digests), signed.signature)) return false;
    if (known !== undefined) known.isValid = true;
    return true;
  }

  #find(member: AuthorIndex, { digests, signature }: BlockSignature): KeptSignature | undefined {
    return this.#kept[member]!.find(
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
    if (kept.length > KEPT_ROUNDS * this.#kept.length) this.#forget(member, kept.shift()!);
    return signed;
  }

  #forget(member: AuthorIndex, signed: KeptSignature): void {
    for (const key of signed.keys) {
      const signatures = this.#byBlock.get(key);
      if (signatures?.get(member) !== signed) continue;
      signatures.delete(member);
      if (signatures.size === 0) this.#byBlock.delete(key);
    }
  }
}

function keysIn(digests: Uint8Array): readonly string[] {
  const keys: string[] = [];
  for (let at = 0; at < digests.length; at += DIGEST_BYTES) keys.push(keyOf(digests.subarray(at, at + DIGEST_BYTES)));
  return keys;
}

/** The digest of a block as a key of a map. */
export const keyOf = (digest: Uint8Array): string =>
  String.fromCharCode.apply(undefined, digest as unknown as number[]);

export function isFor({ digests }: BlockSignature, digest: Uint8Array): boolean {
  for (let at = 0; at < digests.length; at += DIGEST_BYTES)
    if (equalBytes(digests.subarray(at, at + DIGEST_BYTES), digest)) return true;
  return false;
}

/** The signatures of a certificate, in the order of the members. */
export function encodeSignatures(signatures: ReadonlyMap<AuthorIndex, BlockSignature>): Uint8Array {
  const writer = new Writer(signatures.size * (2 + SIGNED_TOGETHER_MAX * DIGEST_BYTES + SIGNATURE_BYTES));
  for (const member of [...signatures.keys()].sort((a, b) => a - b)) {
    const { digests, signature } = signatures.get(member)!;
    writer.byte(member);
    writer.byte(digests.length / DIGEST_BYTES);
    writer.raw(digests);
    writer.raw(signature);
  }
  return writer.finish();
}

/** The signatures of a certificate by member; undefined if `encodeSignatures` does not write these bytes. */
export function decodeSignatures(
  bytes: Uint8Array,
  members: number,
): ReadonlyMap<AuthorIndex, BlockSignature> | undefined {
  const signatures = new Map<AuthorIndex, BlockSignature>();
  for (let at = 0, last = -1; at < bytes.length; ) {
    const member = bytes[at]!;
    const end = at + 2 + (bytes[at + 1] ?? 0) * DIGEST_BYTES;
    const signed = { digests: bytes.subarray(at + 2, end), signature: bytes.subarray(end, end + SIGNATURE_BYTES) };
    if (member <= last || member >= members || !Signatures.isWellFormed(signed)) return undefined;
    signatures.set(member, signed);
    last = member;
    at = end + SIGNATURE_BYTES;
  }
  return signatures;
}
