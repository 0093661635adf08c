// The chain of epoch certificates from the genesis to the newest epoch, and the signatures for the next certificate.
//
// An epoch certificate needs a quorum, even in crash mode (safety.md, rule 24). The signers then include an honest member that stays
// up and holds the last state of the epoch. With fewer signers, the only holder could crash after the other members have stopped
// their runtimes.
import {
  type CommitIndex,
  type Committee,
  createCommittee,
  type Digest,
  decodeEpochCertificate,
  type Epoch,
  type EpochCertificate,
  type EpochEnd,
  type EpochMember,
  encodeEpochCertificate,
  epochEndStatement,
  invariant,
  isCertificateOf,
  type MemberNumber,
  removesKey,
  signedStake,
} from "@quorate/core";
import type { Keys } from "../supervisor-interface.ts";

/**
 * The progress of signing the end of the current epoch: the statement, this replica's signature, and the valid signatures so far.
 */
interface Signing {
  readonly header: EpochEnd;
  readonly statement: Uint8Array;
  readonly own: Uint8Array;
  readonly signatures: Map<MemberNumber, Uint8Array>;
}

export function stakeOf({ members }: Epoch, numbers: readonly MemberNumber[]): number {
  return members.reduce((sum, { number, stake }) => sum + (numbers.includes(number) ? stake : 0), 0);
}

export class EpochChain {
  readonly #cluster: string;
  readonly #keys: Keys;
  readonly #encoded: Uint8Array[] = [];
  /** The newest epoch that this replica knows. `committee` is the committee of that epoch. */
  epoch: Epoch;
  committee: Committee;
  /** The epoch before the newest one. `last` is the certificate that ended it. */
  previous: Epoch | undefined;
  last: EpochCertificate | undefined;
  /** This replica's entry among the members of the newest epoch; undefined if it is not a member. */
  self: EpochMember | undefined;
  /** The last epoch in which this replica was a member, and its entry in that epoch. */
  lastSeat: { readonly epoch: number; readonly member: EpochMember } | undefined;
  /** The member numbers that occur in any epoch so far. */
  readonly numbers: Set<MemberNumber> = new Set();
  /**
   * The newest epoch that may no longer trust a key that an earlier epoch trusted, because it runs in Byzantine mode or has
   * removed a member's key. If there is no such epoch, it is the first epoch. A state that the replica obtained before this epoch
   * may have been forged by the holder of such a key, so it must be proven again.
   */
  distrusting: Epoch;
  /**
   * The digest that a correct state has at the start of the epoch in the field `distrusting`, which is the newest epoch that runs
   * in Byzantine mode or has removed a key. The digest comes from the certificate that starts that epoch. It is a cryptographic
   * hash, whereas other epoch certificates may contain only a checksum.
   */
  provenDigest: Digest | undefined;
  /** The stake that may be Byzantine (f) in each epoch, indexed by epoch. */
  readonly bounds: number[] = [];
  /** The start of each epoch, which is the last commit of the previous epoch. Indexed by epoch. */
  readonly #starts: CommitIndex[] = [];
  readonly #first: Epoch;
  #signing: Signing | undefined;
  /**
   * The signatures that members have sent for the certificate that ends the current epoch, and that are not verified yet. A
   * member may send one signature per connection.
   */
  readonly #unchecked = new Map<MemberNumber, Uint8Array>();

  constructor(cluster: string, first: Epoch, keys: Keys) {
    this.#cluster = cluster;
    this.#keys = keys;
    this.epoch = this.distrusting = this.#first = first;
    this.committee = createCommittee(first);
    this.#enter(first);
  }

  /** Returns the encoded certificates that end this epoch and later ones, at most `limit` of them. */
  from(epoch: number, limit: number = Number.POSITIVE_INFINITY): readonly Uint8Array[] {
    return this.#encoded.slice(epoch, epoch + limit);
  }

  /** Returns a known epoch by its number. */
  at(epoch: number): Epoch {
    return epoch === 0 ? this.#first : decodeEpochCertificate(this.#encoded[epoch - 1]!)!.next;
  }

  /** Returns the epoch that contains this commit, according to the known certificates. */
  epochOf(index: CommitIndex): number {
    return this.#starts.findLastIndex((start, epoch) => epoch === 0 || start < index);
  }

  /**
   * Checks whether an encoded certificate is valid and ends the newest epoch. Returns `other` if it concerns another epoch, and
   * `false` if it is malformed or not validly signed.
   */
  check(bytes: Uint8Array): "valid" | "other" | "false" {
    const certificate = decodeEpochCertificate(bytes);
    if (certificate === undefined) return "false";
    if (certificate.next.epoch !== this.epoch.epoch + 1) return "other";
    return this.isValid(certificate) ? "valid" : "false";
  }

  isValid(certificate: EpochCertificate): boolean {
    return isCertificateOf(this.#cluster, this.epoch, certificate, this.#keys.verify);
  }

  /** Appends a certificate that has already been verified, and enters the epoch that it starts. */
  add(bytes: Uint8Array): void {
    const certificate = decodeEpochCertificate(bytes);
    invariant(certificate?.next.epoch === this.epoch.epoch + 1, "a stored certificate does not follow the one before");
    this.#encoded.push(bytes);
    this.previous = this.epoch;
    this.last = certificate;
    if (certificate.next.fault.byzantine > 0 || removesKey(this.epoch, certificate.next)) {
      this.distrusting = certificate.next;
      this.provenDigest = certificate.digest;
    }
    this.committee = createCommittee(certificate.next);
    this.#signing = undefined;
    this.#unchecked.clear();
    this.#enter(certificate.next);
  }

  /** This replica's signature of the newest epoch's end; undefined until `sign` is called. */
  get ownSignature(): Uint8Array | undefined {
    return this.#signing?.own;
  }

  /** Signs the end of the newest epoch. Call it when the last state of that epoch is durable. */
  sign(header: EpochEnd): void {
    const { number, publicKey } = this.self!;
    const statement = epochEndStatement(this.#cluster, header);
    const own = this.#keys.sign(publicKey, statement);
    this.#signing = { header, statement, own, signatures: new Map([[number, own]]) };
  }

  signed(member: MemberNumber, signature: Uint8Array): void {
    this.#unchecked.set(member, signature);
  }

  /** Returns the encoded epoch certificate if a quorum has signed the same statement as this replica, and otherwise undefined. */
  assemble(): Uint8Array | undefined {
    if (this.#signing === undefined) return undefined;
    const { header, signatures, statement } = this.#signing;
    for (const { number, publicKey } of this.epoch.members) {
      const signature = this.#unchecked.get(number);
      if (signature !== undefined && this.#keys.verify(publicKey, statement, signature))
        signatures.set(number, signature);
    }
    this.#unchecked.clear();
    return signedStake(this.epoch, signatures) >= this.stakeNeeded
      ? encodeEpochCertificate({ ...header, signatures })
      : undefined;
  }

  get stakeNeeded(): number {
    return this.committee.thresholds.quorum;
  }

  #enter(epoch: Epoch): void {
    this.epoch = epoch;
    this.#starts.push(epoch.start);
    this.bounds.push(epoch.fault.byzantine);
    for (const { number } of epoch.members) this.numbers.add(number);
    this.self = epoch.members.find(({ publicKey }) => this.#keys.owns(publicKey));
    if (this.self !== undefined) this.lastSeat = { epoch: epoch.epoch, member: this.self };
  }
}
