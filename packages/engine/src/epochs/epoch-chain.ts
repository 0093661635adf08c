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

/** The own signature of the present epoch's end, and the valid signatures so far. */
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
  /** The newest epoch, and its committee. */
  epoch: Epoch;
  committee: Committee;
  /** The epoch before it, and the certificate that ended that epoch. */
  previous: Epoch | undefined;
  last: EpochCertificate | undefined;
  /** This replica in the newest epoch. */
  self: EpochMember | undefined;
  /** This replica in the last epoch that named it. */
  lastSeat: { readonly epoch: number; readonly member: EpochMember } | undefined;
  /** The members of all epochs. */
  readonly numbers: Set<MemberNumber> = new Set();
  /**
   * The newest epoch that distrusts a key which an earlier epoch may have trusted, because it has a Byzantine bound or has removed
   * the key. Otherwise the first epoch. A state from before this epoch needs a proof.
   */
  distrusting: Epoch;
  /**
   * The digest in the epoch certificate before that epoch. The machine makes it a cryptographic one; other epoch certificates may
   * have a checksum.
   */
  provenDigest: Digest | undefined;
  /** By epoch: its Byzantine bound. */
  readonly bounds: number[] = [];
  /** By epoch: the last commit of the epoch before. */
  readonly #starts: CommitIndex[] = [];
  #signing: Signing | undefined;
  /** Signatures that are not checked yet. Each member has one attempt on each link. */
  readonly #unchecked = new Map<MemberNumber, Uint8Array>();

  constructor(cluster: string, first: Epoch, keys: Keys) {
    this.#cluster = cluster;
    this.#keys = keys;
    this.epoch = this.distrusting = first;
    this.committee = createCommittee(first);
    this.#enter(first);
  }

  /** The certificates that end this epoch and later ones. */
  from(epoch: number, limit: number = Number.POSITIVE_INFINITY): readonly Uint8Array[] {
    return this.#encoded.slice(epoch, epoch + limit);
  }

  /** The epoch of this commit, as far as the certificates tell. */
  epochOf(index: CommitIndex): number {
    return this.#starts.findLastIndex((start, epoch) => epoch === 0 || start < index);
  }

  /** Whether the certificate is valid, and ends the newest epoch. `other`: it concerns another epoch. */
  check(bytes: Uint8Array): "valid" | "other" | "false" {
    const certificate = decodeEpochCertificate(bytes);
    if (certificate === undefined) return "false";
    if (certificate.next.epoch !== this.epoch.epoch + 1) return "other";
    return this.isValid(certificate) ? "valid" : "false";
  }

  isValid(certificate: EpochCertificate): boolean {
    return isCertificateOf(this.#cluster, this.epoch, certificate, this.#keys.verify);
  }

  /** Takes a certificate that was valid. */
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

  /** Defined after `sign`. */
  get ownSignature(): Uint8Array | undefined {
    return this.#signing?.own;
  }

  /** Call it when the last state of the newest epoch is durable. */
  sign(header: EpochEnd): void {
    const { number, publicKey } = this.self!;
    const statement = epochEndStatement(this.#cluster, header);
    const own = this.#keys.sign(publicKey, statement);
    this.#signing = { header, statement, own, signatures: new Map([[number, own]]) };
  }

  signed(member: MemberNumber, signature: Uint8Array): void {
    this.#unchecked.set(member, signature);
  }

  /** The certificate, if a quorum has signed what this replica has signed. */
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
