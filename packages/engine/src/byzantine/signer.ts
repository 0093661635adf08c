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

/**
 * The maximum number of received proposals that the signer keeps for each author. Beyond it, the signer drops that author's
 * oldest proposal.
 */
const PROPOSALS_MAX = 2;
/** The placeholder for the digest of a block that this member has signed, if the member has lost that digest with its disk. */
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
  /**
   * The position in the block log of the first record that says that this member signed the block. For this member's own
   * proposal, the position of the block itself.
   */
  readonly position: number;
  /** Whether the record at `position` in the block log is durable. Only then may this member send its signature for the block. */
  isDurable: boolean;
  /** This member's signature for the block. It is made when it is first sent. */
  signature?: BlockSignature;
}

interface SignerPorts {
  /** Sends a message to all connected members. */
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
  /**
   * The newest proposals of each author, oldest first. There can be several for one author, because its next proposal may arrive
   * before the signatures that certify its previous one.
   */
  readonly #proposals: Proposal[][];
  /** The blocks in `#proposals` and this member's newest proposal, by their keys (`keyOf`). */
  readonly #byKey = new Map<string, Block>();
  #ownKey = "";
  readonly #signed: SignedBlock[];
  /** The blocks that this member will sign as soon as their records in the block log are durable. */
  #unsent: SignedBlock[] = [];
  /** This member's newest proposal. */
  #own: SignedBlock | undefined;
  /** The time at which the signer began to wait for more proposals to sign together. `#holdUntil` is the end of that wait. */
  #heldAt: Millis = 0;
  #holdUntil: Millis = 0;
  readonly #joining: Joining;
  /**
   * The time until which the signer delays its signatures, so that more members can send their proposals for the current round,
   * and it can sign them together. It is computed by each call of `run`. Undefined if the signer does not wait for such members.
   */
  joiningUntil: Millis | undefined;
  /**
   * For each member, the number of equivocations: proposals that differ from the block that this member signed for the same
   * round.
   */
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

  /**
   * Whether the block log should be synced now, because this member is due to send its signatures of proposals. It may send a
   * signature only after the block log durably records what it has signed.
   */
  isWriting(now: Millis): boolean {
    return this.#unsent.length > 0 && this.#isDue(now);
  }

  /**
   * Handles a proposal that this member has received. A new, valid proposal is stored until the member can sign it. If the member
   * has already signed the block, it sends its signature again. If the block is not a valid successor of the last block that it
   * has signed for the same author, it sends a refusal.
   */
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

  /** Returns the stored proposal whose digest has this map key (see `keyOf`), or undefined if there is none. */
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
   * Starts a short wait for more proposals before this member signs `block`, so that one sync and one signature cover several
   * blocks. Does not extend a wait that has already begun. The wait grows with the network delay and with the number of members.
   * Every member must verify each signature, so in a large committee it is worth waiting longer to make fewer signatures.
   */
  #hold(block: Block, now: Millis): void {
    this.#joining.proposed(block, now);
    if (this.#hasWaiting) return;
    this.#heldAt = now;
    const { dag, pacemaker } = this.#core;
    this.#holdUntil = now + Math.max(pacemaker.batchMs, (pacemaker.messageMs * dag.members) / MEMBERS_MAX);
  }

  /**
   * Whether more proposals for this member's current round are expected soon. If so, the signer waits, so that one sync and one
   * signature can cover all of them. Other members are expected to propose if their recent blocks had commands, or if the round
   * already has a certified block.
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
   * Call this when a sync of the block log begins. Returns a callback for the end of that sync, which sends the signatures whose
   * records the sync has made durable (safety.md, rule 16). Returns undefined while the signer waits for more proposals.
   *
   * If a signature were sent before its record is durable, a crash could make this member forget it. The member could then sign a
   * second block of the author in the same round, and both blocks could get a certificate.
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

  /**
   * Reads a record that was found in the block log at startup, and that names a block which this member has signed. It restores
   * the member's knowledge of that signature. Otherwise the member could sign a second block of the same author in the same
   * round.
   */
  found(bytes: Uint8Array, position: number): void {
    const reader = new Reader(bytes.subarray(1));
    const author = reader.byte();
    const round = reader.round();
    const signed = { author, round, digest: reader.take(reader.remaining), position, isDurable: true };
    if (signed.round >= this.#signed[signed.author]!.round) this.#signed[signed.author] = signed;
  }

  /**
   * For each author, appends the record of the newest block that this member has signed to the block log again, if the block's
   * round is at most `upTo`. The block log is about to delete these rounds, and the member must not forget what it has signed.
   */
  keep(upTo: Round): void {
    for (const signed of this.#signed) if (signed.round > 0 && signed.round <= upTo) this.#append(signed, upTo + 1);
  }

  /**
   * After a lost disk, records that this member may have signed an unknown block of each author in round `upTo`. The member then
   * signs no block of that round or below, so it cannot contradict a forgotten signature (safety.md, rule 19).
   */
  mayHaveSigned(upTo: Round): void {
    for (const { author, round } of this.#signed)
      if (round < upTo) this.#remember({ author, round: upTo, digest: UNKNOWN });
  }

  /**
   * Signs the blocks in `others`, and sends the signatures to all members. One signature covers several blocks, up to a maximum.
   * This member's own proposal is included if it is not signed yet. It is also included again if it still waits for its
   * certificate and that needs no additional signature.
   */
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

  /**
   * Records the block that this member proposes as one that it must sign. The signer first waits briefly for proposals of other
   * members, so that one signature can cover them too.
   */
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

  /**
   * Whether the block is a valid successor of the newest block of its author that this member has signed. `last` is the round of
   * that signed block.
   */
  mayFollow(last: Round, block: Block): boolean {
    // Byzantine mode has no window.
    return continuesChain(last, block, { window: 1 });
  }

  /**
   * Whether a proposal follows the rules of the graph, so that it may be signed (safety.md, rule 12). The caller has checked that
   * the proposal may follow its author's last signed block, and that all blocks it references are in the DAG. Other replicas
   * trust any block with a certificate, so the signers must refuse each block that an honest author would not make.
   */
  #keepsRules(block: Block): boolean {
    return this.isChained(block) && this.#core.blockManager.isValid(block);
  }

  /**
   * Whether the block's `previousDigest` equals the digest of the author's previous block in this member's DAG.
   *
   * The check is needed because the certificate of a block is also accepted as proof for the earlier block that `previousDigest`
   * names. If members signed a block with a false digest, its author could use the certificate to make a member that is behind
   * accept a different block for the earlier round.
   */
  isChained({ author, previous, previousDigest }: Block): boolean {
    return previous === 0 || equalBytes(this.#core.dag.get(previous, author)!.digest, previousDigest);
  }

  /**
   * Whether the block's timestamp is at most `latest`, or equals that of the author's previous block. The second case is allowed
   * because an author's timestamps never decrease, even if its clock goes back.
   */
  #isTimely({ author, previous, time }: Block, latest: Millis): boolean {
    return time <= latest || time === this.#core.dag.get(previous, author)?.time;
  }

  /** Returns the blocks that this block references or votes for, and that are not in the DAG. */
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

  /** Records this block, in memory and in the block log, as the newest block of its author that this member has signed. */
  #remember({ author, digest, round }: Pick<SignedBlock, "author" | "digest" | "round">): SignedBlock {
    const position = this.#append({ author, digest, round }, round);
    return (this.#signed[author] = { author, digest, round, position, isDurable: false });
  }

  /**
   * Appends a record to the block log that says that this member has signed the block, and returns the record's position. The log
   * keeps the record until it deletes the round `keptUpTo`.
   */
  #append({ author, digest, round }: Pick<SignedBlock, "author" | "digest" | "round">, keptUpTo: Round): number {
    const writer = new Writer(64);
    writer.byte(SIGNED_RECORD);
    writer.byte(author);
    writer.varint(round);
    writer.raw(digest);
    return this.#blockLog.append(keptUpTo, writer.finish());
  }
}
