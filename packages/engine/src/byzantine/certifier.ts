// Byzantine mode: makes and checks certificates. A block counts only with a certificate: the signatures of a quorum.
// Every member sends its signatures to all members, and each member assembles the certificates itself.
import { type AuthorIndex, type Committee, equalBytes, invariant, type Millis, type Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { Block, isProposal, withSignatures } from "../dag/block.ts";
import { type BlockSignature, decodeSignatures, encodeSignatures, isFor, keyOf } from "../dag/certificate.ts";
import { StrippedBlocks } from "../dag/stripped-blocks.ts";
import type { Crypto, Links } from "../ports.ts";
import type { Budgets } from "../sync/budgets.ts";
import type { KeptSignature, Signatures } from "./signatures.ts";
import type { Signer } from "./signer.ts";
import type { WithheldBlocks } from "./withheld.ts";

const RESEND_MS = 50;
/**
 * How long this member keeps waiting for a certificate for its own proposal after another member has refused to sign it. Then the
 * proposal is withdrawn. Each consecutive withdrawal doubles the time, so that a Byzantine member that refuses every proposal
 * cannot get all of them withdrawn.
 */
const REFUSED_MS = 250;
const REFUSED_DOUBLINGS_MAX = 6;

/** Valid signatures of members that together have a quorum of stake. */
type Quorum = ReadonlyMap<AuthorIndex, KeptSignature>;

interface CertifierPorts {
  readonly budgets: Budgets;
  readonly crypto: Crypto;
  readonly links: Links;
  readonly signatures: Signatures;
  readonly withheld: WithheldBlocks;
}

export class Certifier {
  readonly #core: EpochCore;
  readonly #committee: Committee;
  readonly #signer: Signer;
  readonly #budgets: Budgets;
  readonly #crypto: Crypto;
  readonly #links: Links;
  readonly #signatures: Signatures;
  readonly #withheld: WithheldBlocks;
  /** The block that this member currently proposes. `#resendAt` is the time at which to send the proposal again. */
  #own: Block | undefined;
  #resendAt: Millis = 0;
  /**
   * The time at which this member withdraws its current proposal, because another member has refused to sign it. It is `Infinity`
   * while no member has refused.
   */
  #withdrawAt: Millis = Number.POSITIVE_INFINITY;
  #withdrawalsInRow = 0;
  readonly #stripped: StrippedBlocks;
  /** For each member, whether it has sent an invalid signature. Such a member is Byzantine, so the replica drops all its frames. */
  readonly isIgnored: boolean[];
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(core: EpochCore, signer: Signer, { budgets, crypto, links, signatures, withheld }: CertifierPorts) {
    this.#budgets = budgets;
    this.#core = core;
    this.#committee = core.committee;
    this.#signer = signer;
    this.#crypto = crypto;
    this.#links = links;
    this.#signatures = signatures;
    this.#withheld = withheld;
    this.#stripped = new StrippedBlocks(core.dag.members);
    this.isIgnored = core.committee.members.map(() => false);
  }

  /** Computes the hash of the block's content and stores it in `block.digest`. Members sign this digest. */
  identify(block: Block): void {
    block.digest = this.#crypto.hash(block.content);
  }

  /**
   * Handles a block from another member. It is a proposal, a block with a certificate, or a stripped block: one that is sent
   * without a certificate because the certificate of a later block proves it.
   */
  receive(block: Block, from: AuthorIndex, now: Millis): void {
    // A certificate proves only its block and older ones.
    if (block.round <= this.#core.committer.horizon) return;
    this.identify(block);
    if (isProposal(block.bytes!)) this.#receiveProposal(block, from, now);
    else if (block.isStripped) this.#stripped.add(from, block);
    else this.#receiveSigned(block, from, now);
  }

  /**
   * Handles a proposal, but only if its author sent it (safety.md, rule 11). A proposal has no signature, so only the
   * authenticated link proves its author.
   *
   * Without this check, one Byzantine member could get a block certified in an honest member's name. The honest member would not
   * know the votes in that block, and so would give too old an answer to a read barrier. The block's commands would also run with
   * that member's rights.
   */
  #receiveProposal(block: Block, from: AuthorIndex, now: Millis): void {
    if (block.author !== from) {
      this.#core.trace("proposal-forged", { member: from, round: block.round });
      return;
    }
    this.#signer.proposed(block, now);
    this.#signatures.proposed(keyOf(block.digest));
  }

  /**
   * Handles a block that arrives with a certificate. The sender may have sent earlier blocks of the same author just before,
   * without their certificates. This certificate proves those blocks too, because each block contains the digest of its
   * predecessor. The certificate is verified only if this replica needs at least one of all these blocks.
   */
  #receiveSigned(block: Block, from: AuthorIndex, now: Millis): void {
    const { dag, blockManager } = this.#core;
    const chain = [...this.#stripped.take(from, block), block];
    const needed = chain.find((proved) => blockManager.admits(proved, from));
    if (needed === undefined || !this.#budgets.allows(from, "certificates", now)) return;
    const accepted = dag.get(block.round, block.author);
    if (!(accepted !== undefined ? equalBytes(accepted.digest, block.digest) : this.#isCertified(block))) {
      this.#ignore(from);
      return;
    }
    for (const proved of chain) blockManager.offer(proved, from);
    // The block manager had no room, so the sender could repeat the certificate.
    if (blockManager.isNew(needed)) this.#budgets.charge(from, "certificates", 1, now);
    else this.#withheld.missed(block.author, this.#isUnsent(block));
  }

  /** Whether this replica lacks the author's proposal of this block, or the author's own signature for it. */
  #isUnsent({ author, digest }: Block): boolean {
    const key = keyOf(digest);
    return this.#signer.proposal(key) === undefined || !this.#signatures.of(key).has(author);
  }

  #ignore(member: AuthorIndex): void {
    this.isIgnored[member] = true;
    this.#core.trace("member-ignored", { member });
  }

  /** Handles a member's refusal to sign this member's proposal for the round, and schedules the withdrawal of the proposal. */
  refused(from: AuthorIndex, round: Round, now: Millis): void {
    const { trace, own, pacemaker } = this.#core;
    if (own.proposed !== this.#own || round !== this.#own?.round || Number.isFinite(this.#withdrawAt)) return;
    const doublings = Math.min(REFUSED_DOUBLINGS_MAX, this.#withdrawalsInRow);
    this.#withdrawAt = now + (REFUSED_MS + 4 * pacemaker.messageMs) * 2 ** doublings;
    trace("proposal-refused", { member: from, round });
  }

  /** Stores a block signature that a member has sent. */
  signed(from: AuthorIndex, signed: BlockSignature): void {
    this.#signatures.add(from, signed);
  }

  /**
   * Builds certificates for the waiting proposals that a quorum has signed, and passes the certified blocks on to be added to the
   * DAG. It also signs this member's own proposal again if necessary, and withdraws that proposal if a withdrawal is due.
   */
  certify(now: Millis): void {
    const own = this.#core.own.proposed;
    if (own !== undefined && own !== this.#own) {
      if (!own.recovered) this.#withdrawalsInRow = 0;
      this.#own = own;
      this.#resendAt = 0;
      this.#withdrawAt = Number.POSITIVE_INFINITY;
      this.identify(own);
    }
    // An old proposal needs a new own signature, because the signatures for later blocks evict the first one.
    if (own !== undefined && now >= this.#resendAt && !this.#signatures.of(keyOf(own.digest)).has(this.#core.self))
      this.#signer.signOwn(own, now);
    const changed = this.#signatures.takeChanged();
    for (const key of changed) {
      const signatures = this.#waiting(key) && this.#quorumFor(key);
      if (signatures !== undefined) this.#accept(signatures, changed);
    }
    if (now >= this.#withdrawAt) this.#withdraw(now);
  }

  /**
   * Withdraws this member's refused proposal, as soon as the DAG has advanced far enough for a new block two rounds after it. The
   * other members would not sign a replacement in an earlier round.
   */
  #withdraw(now: Millis): void {
    const { dag, own } = this.#core;
    if (own.proposed === undefined || dag.tip < own.proposed.round + 2) return;
    this.#withdrawalsInRow += 1;
    own.withdraw(dag.tip, now);
  }

  /**
   * Asks the other members for the blocks that their authors withhold from this member. Also sends this member's proposal to the
   * members that have not signed it, immediately and then periodically.
   */
  run(now: Millis): void {
    this.#withheld.run();
    const block = this.#core.own.proposed;
    this.wakeAt = block === undefined ? Number.POSITIVE_INFINITY : this.#resendAt;
    if (block === undefined) return;
    const patienceMs = RESEND_MS + 4 * this.#core.pacemaker.messageMs;
    const { joiningUntil } = this.#signer;
    // The other members are probably also waiting for joining members, and have not lost the proposal.
    if (this.#resendAt > 0 && joiningUntil !== undefined) this.wakeAt = this.#resendAt = joiningUntil + patienceMs;
    if (now < this.#resendAt) return;
    this.wakeAt = this.#resendAt = now + patienceMs;
    const signers = this.#signatures.of(keyOf(block.digest));
    for (const [member, isLinked] of this.#core.pacemaker.linked.entries())
      if (isLinked && !signers.has(member)) this.#links.send(member, "blocks", block.bytes!);
  }

  /**
   * Returns the proposal whose digest has the map key `key`, if that proposal still waits for a certificate. Returns undefined
   * otherwise, and also if its round is too old or too far ahead for it to be added to the DAG.
   */
  #waiting(key: string): Block | undefined {
    const block = this.#signer.proposal(key);
    return block !== undefined && this.#core.blockManager.admits(block, block.author) ? block : undefined;
  }

  /**
   * Returns valid signatures of a quorum for a block, or undefined if there are too few. Verifies only as many signatures as the
   * quorum needs.
   */
  #quorumFor(key: string): Quorum | undefined {
    const { stakes, thresholds } = this.#committee;
    const known = this.#signatures.of(key);
    let offeredStake = 0;
    for (const member of known.keys()) if (!this.isIgnored[member]) offeredStake += stakes[member]!;
    if (offeredStake < thresholds.quorum) return undefined;
    const offered = [...known].filter(([member]) => !this.isIgnored[member]);
    // Checked signatures first, then those that cover the most blocks.
    offered.sort(([, a], [, b]) => Number(b.isValid) - Number(a.isValid) || b.digests.length - a.digests.length);
    const signatures = new Map<AuthorIndex, KeptSignature>();
    let stake = 0;
    for (const [member, signed] of offered) {
      if (stake >= thresholds.quorum) break;
      if (!this.#signatures.isValid(member, signed)) {
        this.#ignore(member);
        return this.#quorumFor(key);
      }
      signatures.set(member, signed);
      stake += stakes[member]!;
    }
    return signatures;
  }

  /**
   * Builds a certificate from a quorum's signatures, and accepts each waiting proposal that all of these signatures cover. The
   * accepted blocks share the certificate, which the block log stores once.
   *
   * Only proposals in `changed`, the set of blocks with new signatures, are considered. Each accepted one is removed from that
   * set. Otherwise it would be handled again if the `BlockManager` drops it for lack of memory.
   */
  #accept(signatures: Quorum, changed: Set<string>): void {
    const { dag, blockManager } = this.#core;
    let stake = 0;
    for (const [member, { isValid }] of signatures) if (isValid) stake += this.#committee.stakes[member]!;
    invariant(
      stake >= this.#committee.thresholds.quorum,
      "rule 13: an own certificate lacks a quorum of valid signatures",
    );
    const certificate = encodeSignatures(signatures);
    const [first] = signatures.values();
    for (const key of first!.keys) {
      const block = changed.has(key) ? this.#waiting(key) : undefined;
      if (block === undefined || !this.isCovered(key, signatures)) continue;
      changed.delete(key);
      const certified = new Block(withSignatures(block.content, certificate), dag.members);
      certified.digest = block.digest;
      blockManager.offer(certified, block.author);
    }
  }

  /**
   * Whether each of these signatures covers the block with this key. One signature covers a list of blocks, and members sign
   * different lists, so each signature must be checked.
   */
  isCovered(key: string, signatures: Quorum): boolean {
    const known = this.#signatures.of(key);
    for (const [member, signed] of signatures) if (known.get(member) !== signed) return false;
    return true;
  }

  /**
   * Whether a quorum has signed the block (safety.md, rule 13). With less stake, two certificates need not share an honest signer,
   * and two blocks of one author could count in the same round. All signatures must be valid, because this replica passes them on.
   */
  #isCertified({ digest, signatures }: Block): boolean {
    const { stakes, thresholds } = this.#committee;
    let stake = 0;
    for (const [member, signed] of decodeSignatures(signatures, this.#core.form) ?? []) {
      if (!this.isFor(signed, digest) || !this.#signatures.isValid(member, signed)) return false;
      stake += stakes[member]!;
    }
    return stake >= thresholds.quorum;
  }

  /**
   * Whether the list of blocks that a signature covers includes this digest. A valid signature proves only the blocks in its
   * list.
   */
  isFor(signed: BlockSignature, digest: Uint8Array): boolean {
    return isFor(signed, digest);
  }
}
