// Byzantine mode: blocks count by certificates, which are the signatures of a quorum. Every member sends its signatures to all,
// so each one makes the certificates itself.
import { type AuthorIndex, type Committee, equalBytes, type Millis } from "@quorate/core";
import { Block, isBlock, isProposal, withSignatures } from "./block.ts";
import type { EngineCore } from "./core.ts";
import { CoveredBlocks } from "./covered-blocks.ts";
import type { Crypto, Links } from "./ports.ts";
import {
  type BlockSignature,
  decodeSignatures,
  encodeSignatures,
  isFor,
  nameOf,
  type Signatures,
} from "./signatures.ts";
import type { Signer } from "./signer.ts";

const RESEND_MS = 50;

export class Certifier {
  readonly #core: EngineCore;
  readonly #committee: Committee;
  readonly #signer: Signer;
  readonly #crypto: Crypto;
  readonly #links: Links;
  readonly #signatures: Signatures;
  /** The own block that is proposed, and when to propose it again. */
  #own: Block | undefined;
  #resendAt: Millis = 0;
  readonly #covered: CoveredBlocks;
  /** Members that sent a false signature. No honest member does, so nothing of theirs is read any more. */
  readonly isIgnored: boolean[];
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(
    core: EngineCore,
    signer: Signer,
    { crypto, links, signatures }: { readonly crypto: Crypto; readonly links: Links; readonly signatures: Signatures },
  ) {
    this.#core = core;
    this.#committee = core.committee;
    this.#signer = signer;
    this.#crypto = crypto;
    this.#links = links;
    this.#signatures = signatures;
    this.#covered = new CoveredBlocks(core.dag.members);
    this.isIgnored = core.committee.members.map(() => false);
  }

  /** Computes what members sign. */
  identify(block: Block): void {
    block.digest = this.#crypto.hash(block.content);
  }

  /** Takes a block from another member: one that it proposes, or any one that a certificate proves. */
  receive(bytes: Uint8Array, from: AuthorIndex, now: Millis): void {
    const { epoch, members } = this.#committee;
    if (!isBlock(bytes, epoch, members.length)) return;
    const block = new Block(bytes, members.length);
    this.identify(block);
    if (isProposal(bytes)) {
      if (block.author !== from) return;
      this.#signer.proposed(block, now);
      this.#signatures.proposed(nameOf(block.digest));
    } else if (block.isCovered) this.#covered.add(from, block);
    else this.#receiveSigned(block, from);
  }

  #receiveSigned(block: Block, from: AuthorIndex): void {
    const { dag, intake } = this.#core;
    const covered = this.#covered.take(from, block);
    if (covered.length === 0 && !intake.isNew(block)) return;
    const accepted = dag.get(block.round, block.author);
    if (accepted !== undefined ? equalBytes(accepted.digest, block.digest) : this.#isCertified(block))
      for (const proved of [...covered, block]) intake.offer(proved, from);
    else this.isIgnored[from] = true;
  }

  /** A member signed blocks. */
  signed(from: AuthorIndex, signed: BlockSignature): void {
    this.#signatures.add(from, signed);
  }

  /** Accepts the proposals that a quorum has signed. */
  turn(now: Millis): void {
    const own = this.#core.proposed;
    if (own !== undefined && own !== this.#own) {
      this.#own = own;
      this.#resendAt = 0;
      this.identify(own);
    }
    // A proposal that waits for long needs a new own signature: signatures for later blocks of others displace the first one.
    if (own !== undefined && now >= this.#resendAt && !this.#signatures.of(nameOf(own.digest)).has(this.#core.self))
      this.#signer.signOwn(own, now);
    for (const name of this.#signatures.takeChanged()) {
      const block = this.#signer.proposal(name);
      if (block !== undefined && this.#core.intake.isNew(block)) this.#certify(block, name);
    }
  }

  /** Sends the own block to members that have not signed it, at once and then from time to time. */
  run(now: Millis): void {
    const block = this.#core.proposed;
    this.wakeAt = block === undefined ? Number.POSITIVE_INFINITY : this.#resendAt;
    if (block === undefined || now < this.#resendAt) return;
    this.wakeAt = this.#resendAt = now + RESEND_MS + 4 * this.#core.pace.messageMs;
    const signers = this.#signatures.of(nameOf(block.digest));
    for (const [member, isLinked] of this.#core.pace.linked.entries())
      if (isLinked && !signers.has(member)) this.#links.send(member, "blocks", block.bytes!);
  }

  /** Accepts a proposal if a quorum signed it. Checks no more signatures than that takes. */
  #certify(block: Block, name: string): void {
    const { stakes, thresholds } = this.#committee;
    const known = this.#signatures.of(name);
    let offeredStake = 0;
    for (const member of known.keys()) if (!this.isIgnored[member]) offeredStake += stakes[member]!;
    if (offeredStake < thresholds.quorum) return;
    const offered = [...known].filter(([member]) => !this.isIgnored[member]);
    // Checked signatures first, then those that cover the most blocks.
    offered.sort(([, a], [, b]) => Number(b.isValid) - Number(a.isValid) || b.digests.length - a.digests.length);
    const signatures = new Map<AuthorIndex, BlockSignature>();
    let stake = 0;
    for (const [member, signed] of offered) {
      if (stake >= thresholds.quorum) break;
      if (!this.#signatures.isValid(member, signed)) {
        this.isIgnored[member] = true;
        this.#certify(block, name);
        return;
      }
      signatures.set(member, signed);
      stake += stakes[member]!;
    }
    const certified = new Block(withSignatures(block.content, encodeSignatures(signatures)), this.#core.dag.members);
    certified.digest = block.digest;
    this.#core.intake.offer(certified, block.author);
  }

  /** Whether a quorum signed the block. Signatures beyond a quorum are not read. */
  #isCertified({ digest, signatures }: Block): boolean {
    const { stakes, thresholds } = this.#committee;
    let stake = 0;
    let last = -1;
    for (const [member, signed] of decodeSignatures(signatures)) {
      if (member <= last || member >= stakes.length) return false;
      if (!isFor(signed, digest) || !this.#signatures.isValid(member, signed)) return false;
      last = member;
      stake += stakes[member]!;
      if (stake >= thresholds.quorum) return true;
    }
    return false;
  }
}
