// Byzantine mode: decides which proposals of other members this member signs.
//
// A block counts only with the signatures of a quorum, and two quorums share an honest member. An honest member signs the blocks of
// an author in the order of their rounds, and only if they keep the rules of the graph (`dag/rules.ts`). So for any two certified
// blocks of an author, one honest member has checked that the later one continues the chain from the earlier one's round or above.
// If they lie in consecutive rounds, it has also checked that the votes are repeated. A Byzantine author can therefore do no more harm
// to the graph than an author that crashes and loses its disk, and both fault models use the same rule for decisions.

import {
  type AuthorIndex,
  type BlockRef,
  equalBytes,
  invariant,
  MEMBERS_MAX,
  type Millis,
  Reader,
  type Round,
  Writer,
} from "@quorate/core";
import type { EpochCore } from "../core.ts";
import type { Block } from "../dag/block.ts";
import { type BlockSignature, keyOf } from "../dag/certificate.ts";
import { hasMember } from "../dag/mask.ts";
import { continuesChain } from "../dag/rules.ts";
import { FETCH, REFUSAL, SIGNATURE } from "../frame-kinds.ts";
import type { Message } from "../messages.ts";
import { blockCommandsMax } from "../propose/submissions.ts";
import { SIGNED_RECORD } from "../record-kinds.ts";
import type { SyncedBlockLog } from "../synced-block-log.ts";
import { type ClusterClock, STAMP_AHEAD_MS_MAX } from "../time/cluster-clock.ts";
import { Joining } from "./joining.ts";
import type { PayloadRateLimit } from "./payload-rate-limit.ts";
import type { Signatures } from "./signatures.ts";

/** Proposals of each author that are kept. */
const PROPOSALS_MAX = 2;
/** Replaces a digest that was lost with the disk. */
const UNKNOWN = new Uint8Array(0);

interface Proposal {
  readonly block: Block;
  /** When to fetch the missing blocks that the proposal references. */
  fetchAt: Millis;
  isSigned: boolean;
}

/** The newest block of an author that this member signed. */
interface SignedBlock {
  readonly author: AuthorIndex;
  readonly round: Round;
  readonly digest: Uint8Array;
  /** The position of its first record in the block log, or that of the own proposal. */
  readonly position: number;
  /** The record is durable, so the signature may be sent. */
  isDurable: boolean;
  /** Made when it is first sent. */
  signature?: BlockSignature;
}

interface SignerPorts {
  /** Sends to all linked members. */
  readonly broadcast: (message: Message) => void;
  readonly blockLog: SyncedBlockLog;
  readonly payloads: PayloadRateLimit;
  readonly signatures: Signatures;
}

export class Signer {
  readonly #core: EpochCore;
  readonly #clock: ClusterClock;
  readonly #blockLog: SyncedBlockLog;
  readonly #payloads: PayloadRateLimit;
  readonly #signatures: Signatures;
  readonly #send: (to: AuthorIndex, message: Message) => void;
  readonly #broadcast: SignerPorts["broadcast"];
  /** The newest proposals of each author, oldest first. The next one may come before the signatures for the last. */
  readonly #proposals: Proposal[][];
  /** These proposals and the newest one of this member, by their keys (`keyOf`). */
  readonly #byKey = new Map<string, Block>();
  #ownKey = "";
  readonly #signed: SignedBlock[];
  /** Blocks to sign whose records are not durable yet. */
  #unsent: SignedBlock[] = [];
  /** The newest own proposal. */
  #own: SignedBlock | undefined;
  /** The start and the end of the wait for more proposals to sign together. */
  #heldAt: Millis = 0;
  #holdUntil: Millis = 0;
  readonly #joining: Joining;
  /** The end of the wait for joining members, as of the last `run`; undefined if there is no such wait. */
  joiningUntil: Millis | undefined;
  /** How often each member proposed another block than the one that was signed in the round. */
  readonly equivocations: number[];
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(
    core: EpochCore,
    clock: ClusterClock,
    { broadcast, blockLog, payloads, signatures }: SignerPorts,
    send: (to: AuthorIndex, message: Message) => void,
  ) {
    this.#core = core;
    this.#clock = clock;
    this.#blockLog = blockLog;
    this.#payloads = payloads;
    this.#signatures = signatures;
    this.#send = send;
    this.#broadcast = broadcast;
    this.#joining = new Joining(core);
    this.equivocations = core.committee.members.map(() => 0);
    this.#proposals = core.committee.members.map(() => []);
    this.#signed = core.committee.members.map((_, author) => ({
      author,
      round: 0,
      digest: UNKNOWN,
      position: 0,
      isDurable: true,
    }));
  }

  /** Whether signatures wait for a sync that should begin now. */
  isWriting(now: Millis): boolean {
    return this.#unsent.length > 0 && this.#isDue(now);
  }

  /** Takes a proposal. Repeats the signature if the block is signed, and refuses a block that can never be signed. */
  proposed(block: Block, now: Millis): void {
    // No rate limit covers the time to decode and postpone a command. The size of a block alone would allow 65,536 of them.
    let isValid = block.commands <= blockCommandsMax(this.#core.committee.members.length);
    block.forEachWeakParent(this.#core.committee.members.length, (round) => {
      if (!this.#core.isInReach(block.round, round)) isValid = false;
    });
    if (!isValid) return;
    const { digest } = block;
    const signed = this.#signed[block.author]!;
    const isSigned = equalBytes(signed.digest, digest);
    if (isSigned && signed.isDurable) {
      // The author has sent the proposal again.
      if (signed.signature === undefined) this.#sign([signed]);
      else this.#send(block.author, { kind: SIGNATURE, ...signed.signature });
    } else if (!isSigned && !this.mayFollow(signed.round, block)) {
      if (signed.round === block.round && signed.digest.length > 0) this.equivocations[block.author]! += 1;
      this.#send(block.author, { kind: REFUSAL, round: block.round });
    }
    const proposals = this.#proposals[block.author]!;
    if (proposals.some((proposal) => equalBytes(proposal.block.digest, digest))) return;
    proposals.push({ block, fetchAt: now + this.#patienceMs, isSigned });
    this.#byKey.set(keyOf(digest), block);
    if (proposals.length > PROPOSALS_MAX) this.#byKey.delete(keyOf(proposals.shift()!.block.digest));
  }

  /** The proposal with this key (`keyOf`). */
  proposal(key: string): Block | undefined {
    return this.#byKey.get(key);
  }

  /** Signs the proposals that can be signed now. */
  run(now: Millis, wall: Millis): void {
    this.wakeAt = Number.POSITIVE_INFINITY;
    this.joiningUntil = undefined;
    if (this.#core.own.chain.kind === "unknown" || this.#core.committer.isRestoring) return;
    const latest = Math.max(this.#clock.reached(now, wall) + STAMP_AHEAD_MS_MAX, this.#core.committer.point.time);
    for (const proposals of this.#proposals)
      for (const proposal of proposals) {
        const { block } = proposal;
        const last = this.#signed[block.author]!;
        if (proposal.isSigned || this.#core.isTooOld(block.round) || !this.mayFollow(last.round, block)) continue;
        const allowedAt = block.commands > 0 ? this.#payloads.allowedAt(block.author) : now;
        if (allowedAt > now) {
          this.wakeAt = Math.min(this.wakeAt, allowedAt);
          continue;
        }
        const lacking = this.#lackingOf(block);
        if (lacking.length === 0 && this.#keepsRules(block) && this.#isTimely(block, latest)) {
          proposal.isSigned = true;
          this.#payloads.count(block, now);
          const signed = this.#remember(block);
          this.#hold(block, now);
          this.#unsent.push(signed);
          continue;
        }
        if (now >= proposal.fetchAt) {
          proposal.fetchAt = now + 4 * this.#patienceMs;
          if (lacking.length > 0) this.#send(block.author, { kind: FETCH, blocks: lacking });
        }
        this.wakeAt = Math.min(this.wakeAt, proposal.fetchAt);
      }
    if (!this.#hasWaiting) return;
    this.#awaitJoining(now);
    if (!this.#isDue(now)) this.wakeAt = Math.min(this.wakeAt, this.joiningUntil ?? this.#holdUntil);
    // The own proposal is durable already, so its signature needs no sync.
    else if (this.#unsent.length === 0) this.#sign([]);
  }

  #awaitJoining(now: Millis): void {
    // The author of an older proposal cannot join before it has the signatures.
    if (this.#unsent.some(({ round }) => round < this.#core.dag.top)) return;
    const until = this.#joining.until(this.#heldAt, now, (member) => this.#signed[member]!.round);
    if (until > now) this.joiningUntil = until;
  }

  get #hasWaiting(): boolean {
    return this.#unsent.length > 0 || (this.#own !== undefined && this.#own.signature === undefined);
  }

  #isDue(now: Millis): boolean {
    return this.joiningUntil === undefined && (now >= this.#holdUntil || !this.#expectsMore());
  }

  /**
   * Begins to wait for more proposals, which saves syncs and signatures. All members check a further signature, so a large committee
   * with distant members waits longer.
   */
  #hold(block: Block, now: Millis): void {
    this.#joining.proposed(block, now);
    if (this.#hasWaiting) return;
    this.#heldAt = now;
    const { dag, pacemaker } = this.#core;
    this.#holdUntil = now + Math.max(pacemaker.batchMs, (pacemaker.messageMs * dag.members) / MEMBERS_MAX);
  }

  /**
   * Members propose their blocks of a round at the same time: under load, and when they join a round in which a block counts. One
   * sync and one signature then cover all of them.
   */
  #expectsMore(): boolean {
    const { dag, pacemaker } = this.#core;
    const ownRound = this.#core.own.round;
    const isDue = (member: AuthorIndex) =>
      dag.top >= ownRound || [1, 2].some((back) => (dag.get(ownRound - back, member)?.commands ?? 0) > 0);
    return pacemaker.linked.some(
      (isLinked, member) =>
        isLinked && this.#signed[member]!.round < ownRound && dag.headRound(member) === ownRound - 1 && isDue(member),
    );
  }

  /**
   * Call it when a sync begins, and call the returned function when that sync ends. That function sends the signatures whose records
   * the sync has covered (safety.md, rule 16). If a signature left earlier, a crash could make this member forget it. The member
   * could then sign a second block of the author in the same round, and both blocks could get a certificate.
   */
  release(): (() => void) | undefined {
    if (this.joiningUntil !== undefined) return undefined;
    const unsent = this.#unsent;
    this.#unsent = [];
    return () => {
      for (const signed of unsent) signed.isDurable = true;
      if (unsent.length > 0) this.#sign(unsent);
    };
  }

  /** Takes a record that the start found. Without it, the member could sign a second block in the same round. */
  found(bytes: Uint8Array, position: number): void {
    const reader = new Reader(bytes.subarray(1));
    const [author, round] = [reader.byte(), reader.round()];
    const signed = { author, round, digest: reader.take(reader.remaining), position, isDurable: true };
    if (signed.round >= this.#signed[signed.author]!.round) this.#signed[signed.author] = signed;
  }

  /** Appends the records up to this round again, because the block log will delete them. */
  keep(upTo: Round): void {
    for (const signed of this.#signed) if (signed.round > 0 && signed.round <= upTo) this.#append(signed, upTo + 1);
  }

  /** After a lost disk: acts as if this member had signed an unknown block of each author in this round (safety.md, rule 19). */
  mayHaveSigned(upTo: Round): void {
    for (const { author, round } of this.#signed)
      if (round < upTo) this.#remember({ author, round: upTo, digest: UNKNOWN });
  }

  /** Signs blocks and the own proposal, and sends the signatures to all members. */
  #sign(others: readonly SignedBlock[]): void {
    const own = this.#own;
    const { blocksMax } = this.#core.form;
    // If there is room, sign the own proposal again. Then all members sign the same blocks, and one certificate proves them all.
    const isRepeated = own?.round === this.#core.own.proposed?.round && others.length % blocksMax > 0;
    const blocks = own !== undefined && (own.signature === undefined || isRepeated) ? [own, ...others] : others;
    for (let at = 0; at < blocks.length; at += blocksMax) {
      const together = blocks.slice(at, at + blocksMax);
      for (const { position } of together)
        invariant(this.#blockLog.isDurable(position), "rule 16: a signature leaves before its record is durable");
      const signature = this.#signatures.sign(together.map(({ digest }) => digest));
      for (const signed of together) signed.signature = signature;
      this.#broadcast({ kind: SIGNATURE, digests: signature.digests, signature: signature.signature });
    }
  }

  /** Signs the block that this member proposes, together with proposals of other members that are expected soon. */
  signOwn(block: Block, now: Millis): void {
    this.#payloads.count(block, now);
    this.#byKey.delete(this.#ownKey);
    this.#ownKey = keyOf(block.digest);
    this.#byKey.set(this.#ownKey, block);
    this.#hold(block, now);
    this.#own = {
      author: block.author,
      round: block.round,
      digest: block.digest,
      position: block.position,
      isDurable: true,
    };
  }

  get #patienceMs(): Millis {
    return 2 + 2 * this.#core.pacemaker.messageMs;
  }

  /** Whether the block continues the chain of the author's blocks that this member has signed, the last one in round `last`. */
  mayFollow(last: Round, block: Block): boolean {
    return continuesChain(last, block);
  }

  /**
   * Whether a proposal that continues the chain, and whose references are all in the DAG, may be signed (safety.md, rule 12).
   * Receivers check a certificate instead of the author, so the signers must refuse each block that an honest author would not make.
   */
  #keepsRules(block: Block): boolean {
    return this.isChained(block) && this.#core.blockManager.isValid(block);
  }

  /**
   * Whether the block has the digest of the author's accepted previous block. Its certificate will also prove that block, so a false
   * digest would let the author give a member that is behind a second block of that round.
   */
  isChained({ author, previous, previousDigest }: Block): boolean {
    return previous === 0 || equalBytes(this.#core.dag.get(previous, author)!.digest, previousDigest);
  }

  /** An author's time stamps never decrease, even if its clock does. So the author may repeat its last time stamp. */
  #isTimely({ author, previous, time }: Block, latest: Millis): boolean {
    return time <= latest || time === this.#core.dag.get(previous, author)?.time;
  }

  /** The blocks that this block references or votes for, and that are not in the DAG. */
  #lackingOf(block: Block): BlockRef[] {
    const { dag } = this.#core;
    const lacking: BlockRef[] = [];
    const check = (round: Round, author: AuthorIndex) => {
      if (dag.get(round, author) === undefined) lacking.push({ round, author });
    };
    for (let member = 0; member < dag.members; member++) {
      if (block.round > 1 && hasMember(block.strongParents, member)) check(block.round - 1, member);
      if (member !== block.author && hasMember(block.sameRoundVotes, member)) check(block.round, member);
    }
    block.forEachWeakParent(dag.members, check);
    return lacking;
  }

  /** Makes this block the last one of its author that the member has signed. */
  #remember({ author, digest, round }: Pick<SignedBlock, "author" | "digest" | "round">): SignedBlock {
    const position = this.#append({ author, digest, round }, round);
    return (this.#signed[author] = { author, digest, round, position, isDurable: false });
  }

  /** Appends the record of a signature, which the block log keeps until it deletes the round `keptUpTo`. */
  #append({ author, digest, round }: Pick<SignedBlock, "author" | "digest" | "round">, keptUpTo: Round): number {
    const writer = new Writer(64);
    writer.byte(SIGNED_RECORD);
    writer.byte(author);
    writer.varint(round);
    writer.raw(digest);
    return this.#blockLog.append(keptUpTo, writer.finish());
  }
}
