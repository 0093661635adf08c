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
 * After a refusal, the other members have this time to certify the proposal. A Byzantine member can refuse every proposal, so each
 * withdrawal in a row doubles the time.
 */
const REFUSED_MS = 250;
const REFUSED_DOUBLINGS_MAX = 6;

/** Valid signatures of members with a quorum of stake. */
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
  /** The own block that is proposed, and when to propose it again. */
  #own: Block | undefined;
  #resendAt: Millis = 0;
  /** When to withdraw the own proposal; `Infinity` while no member has refused it. */
  #withdrawAt: Millis = Number.POSITIVE_INFINITY;
  #withdrawalsInRow = 0;
  readonly #stripped: StrippedBlocks;
  /** By member: whether it sent a false signature. Such a member is Byzantine, so the replica drops all its frames. */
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

  /** Sets `block.digest`, which members sign. */
  identify(block: Block): void {
    block.digest = this.#crypto.hash(block.content);
  }

  /** Takes a proposal, a stripped block or a certified block from another member. */
  receive(block: Block, from: AuthorIndex, now: Millis): void {
    // A certificate proves only its block and older ones.
    if (block.round <= this.#core.committer.horizon) return;
    this.identify(block);
    if (isProposal(block.bytes!)) this.#receiveProposal(block, from, now);
    else if (block.isStripped) this.#stripped.add(from, block);
    else this.#receiveSigned(block, from, now);
  }

  /**
   * Takes a proposal only from its author (safety.md, rule 11). A proposal has no signature, so only the authenticated link proves
   * its author. Otherwise one Byzantine member could get a block certified in an honest member's name. That block would cast votes
   * of which the honest member knows nothing when it answers a read barrier, and would carry commands with that member's rights.
   */
  #receiveProposal(block: Block, from: AuthorIndex, now: Millis): void {
    if (block.author !== from) {
      this.#core.trace("proposal-forged", { member: from, round: block.round });
      return;
    }
    this.#signer.proposed(block, now);
    this.#signatures.proposed(keyOf(block.digest));
  }

  /** Checks a certificate only if it proves a block that the block manager takes. */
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

  /** Whether the author's proposal or the author's signature for this block is missing. */
  #isUnsent({ author, digest }: Block): boolean {
    const key = keyOf(digest);
    return this.#signer.proposal(key) === undefined || !this.#signatures.of(key).has(author);
  }

  #ignore(member: AuthorIndex): void {
    this.isIgnored[member] = true;
    this.#core.trace("member-ignored", { member });
  }

  /** Takes a member's refusal to sign the own proposal of this round, and schedules the withdrawal. */
  refused(from: AuthorIndex, round: Round, now: Millis): void {
    const { trace, own, pacemaker } = this.#core;
    if (own.proposed !== this.#own || round !== this.#own?.round || Number.isFinite(this.#withdrawAt)) return;
    const doublings = Math.min(REFUSED_DOUBLINGS_MAX, this.#withdrawalsInRow);
    this.#withdrawAt = now + (REFUSED_MS + 4 * pacemaker.messageMs) * 2 ** doublings;
    trace("proposal-refused", { member: from, round });
  }

  /** Takes a member's signature. */
  signed(from: AuthorIndex, signed: BlockSignature): void {
    this.#signatures.add(from, signed);
  }

  /** Accepts the proposals that a quorum has signed. */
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

  /** Withdraws a refused proposal, as soon as the DAG allows a block two rounds later. Members sign no earlier one. */
  #withdraw(now: Millis): void {
    const { dag, own } = this.#core;
    if (own.proposed === undefined || dag.tip < own.proposed.round + 2) return;
    this.#withdrawalsInRow += 1;
    own.withdraw(dag.tip, now);
  }

  /** Asks for withheld blocks. Sends the own block to members that have not signed it, at once and then periodically. */
  run(now: Millis): void {
    this.#withheld.run();
    const block = this.#core.own.proposed;
    this.wakeAt = block === undefined ? Number.POSITIVE_INFINITY : this.#resendAt;
    if (block === undefined) return;
    const patienceMs = RESEND_MS + 4 * this.#core.pacemaker.messageMs;
    const { joiningUntil } = this.#signer;
    // The other members probably wait too, and have not lost the proposal.
    if (this.#resendAt > 0 && joiningUntil !== undefined) this.wakeAt = this.#resendAt = joiningUntil + patienceMs;
    if (now < this.#resendAt) return;
    this.wakeAt = this.#resendAt = now + patienceMs;
    const signers = this.#signatures.of(keyOf(block.digest));
    for (const [member, isLinked] of this.#core.pacemaker.linked.entries())
      if (isLinked && !signers.has(member)) this.#links.send(member, "blocks", block.bytes!);
  }

  /** The proposal with this key, if it still needs a certificate and the block manager would take it. */
  #waiting(key: string): Block | undefined {
    const block = this.#signer.proposal(key);
    return block !== undefined && this.#core.blockManager.admits(block, block.author) ? block : undefined;
  }

  /** Valid signatures of a quorum for a block, if there are enough. Checks no more signatures than that takes. */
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
   * Accepts each of the `changed` proposals that all of these signatures cover, and removes its key: a full block manager drops the block,
   * which then still waits. The blocks get the same certificate, which the block log stores once.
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

  /** Whether each of these signatures covers the block. Members sign different lists, so one signature says nothing of the others. */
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

  /** A valid signature proves only the blocks in its list. */
  isFor(signed: BlockSignature, digest: Uint8Array): boolean {
    return isFor(signed, digest);
  }
}
