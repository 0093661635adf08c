// Recovery after a lost disk (safety.md, rules 18 and 19). The member does not know which blocks it made and signed, and other replicas
// may have counted their votes. So it makes no block until it has found a round in which it cannot contradict them. It also answers no
// read barrier and no other recovery until its first new block is durable.
//
//   none ──► asking ──► rejoining ──► writing ──► none
//              ▲            │
//              └─ restart ──┘
//
// The block log has one record at the start of `asking`, and one directly after the first new block. Only these records show a restart
// whether the recovery has ended. Blocks do not, because the member also fetches old own blocks with the flag `recovered`.

import type { AuthorIndex, Millis, Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { RECOVERY_REQUEST } from "../frame-kinds.ts";
import type { Message } from "../messages.ts";
import { RECOVERY_RECORD } from "../record-kinds.ts";
import type { SyncedBlockLog } from "../synced-block-log.ts";

/** The second byte of a record of the recovery. */
const BEGUN = 1;
const ENDED = 0;

interface Reply {
  readonly round: Round;
  readonly rounds: readonly Round[];
}

type State =
  | { readonly kind: "none" }
  /** Collects the replies of the other members, and the blocks that these report. */
  | { readonly kind: "asking"; readonly replies: Map<AuthorIndex, Reply> }
  /** Waits until the DAG reaches the round of the first own block. */
  | { readonly kind: "rejoining" }
  /** The first own block and the end of the recovery wait for a sync. */
  | { readonly kind: "writing"; readonly round: Round };

const RESEND_MS = 200;
/** Another member's request expires after this time. */
const REQUEST_MS = 5 * RESEND_MS;

/**
 * The highest round in which a member can have made or signed a block before it lost its disk (safety.md, rule 19). `highest` is the
 * highest round that a read quorum of other members has named for its own blocks since the loss. An answer needs no id to be that
 * fresh, because a process gets no frame that was sent to an earlier one (`Links`) or in another epoch (rule 25).
 *
 * A block of round x references a quorum of round x − 1, whose blocks were durable at their authors. That quorum shares an honest
 * member with the read quorum, and that member has named at least x − 1. So x is at most `highest` + 1.
 */
const lastUsedRound = (highest: Round): Round => highest + 1;

/**
 * The lowest round for the first block after a lost disk (safety.md, rule 19). It is `highest` + 3 in crash mode, which is all that
 * safety needs, and `highest` + 4 in Byzantine mode.
 *
 * The member may have a block in round `highest` + 1, so a second one there would be an equivocation. It must also leave out the round
 * after it. The lost block may list other blocks of its round, and always votes for itself. It can still reach a replica, which then
 * commits a slot with one of those votes. A block of the next round would have to repeat the votes (`repeatsVotes`), but the member
 * does not know them. So that block could blame a committed slot, and let an anchor skip it. A block two rounds later casts no vote
 * and no blame for those slots.
 *
 * The further round in Byzantine mode serves progress. The member cannot sign a proposal up to round `highest` + 1, nor one of the
 * next round whose author has left that round out. Such an author withdraws its proposal, and for its next block it needs a quorum of
 * round `highest` + 3 that does not include itself. A member counts as failed until its recovery ends. If that happened in round
 * `highest` + 3, another member could fail before this quorum exists. A block in round `highest` + 4 proves that it exists.
 */
const firstSafeRound = (highest: Round, isByzantine: boolean): Round => lastUsedRound(highest) + (isByzantine ? 3 : 2);

export class Recovery {
  readonly #core: EpochCore;
  readonly #blockLog: SyncedBlockLog;
  readonly #send: (to: AuthorIndex, message: Message) => void;
  readonly #known: (lastRound: Round) => void;
  #state: State = { kind: "none" };
  /** Whether the newest record of the recovery in the block log is `BEGUN`. */
  #isBegunInLog = false;
  /** The position of the newest record of the recovery that this process has appended. */
  #position = 0;
  #askAt: Millis = 0;
  /** By member: when its request for rounds expires. */
  readonly #requests = new Map<AuthorIndex, Millis>();
  /** By member: the time until which it counts as recovering. */
  readonly #recovering = new Map<AuthorIndex, Millis>();

  /** `known` is called with the highest round that this member can have taken part in. */
  constructor(
    core: EpochCore,
    blockLog: SyncedBlockLog,
    send: (to: AuthorIndex, message: Message) => void,
    known: (lastRound: Round) => void,
  ) {
    this.#core = core;
    this.#blockLog = blockLog;
    this.#send = send;
    this.#known = known;
  }

  /** From a lost disk until the first own block after it is durable. */
  get isActive(): boolean {
    return this.#state.kind !== "none" || this.#core.own.isLogShort;
  }

  /** Whether a restart would find no recovery to continue. An assertion uses it, so it must not depend on `#state`. */
  get isEndedOnDisk(): boolean {
    return !this.#isBegunInLog && this.#blockLog.isDurable(this.#position);
  }

  /** Whether another member needs rounds to end its recovery. */
  get areRoundsRequested(): boolean {
    return this.#requests.size > 0;
  }

  get wakeAt(): Millis {
    let least = this.isActive ? this.#askAt : Number.POSITIVE_INFINITY;
    for (const until of this.#requests.values()) least = Math.min(least, until);
    return least;
  }

  /** Begins a recovery, because the block log may lack own blocks. */
  begin(): void {
    this.#write(BEGUN, 1);
    this.#becomeAsking();
    this.#core.trace("recovery-started", {});
  }

  /** Takes a record of the recovery from the block log. */
  found(bytes: Uint8Array): void {
    this.#isBegunInLog = bytes[1] === BEGUN;
  }

  /** Call it after the block log is read. Continues a recovery that an earlier start did not end. */
  resume(): void {
    if (this.isActive || !this.#isBegunInLog) return;
    this.#becomeAsking();
    this.#core.trace("recovery-resumed", {});
  }

  /** Appends `BEGUN` again, because the block log will delete the records up to this round. */
  keep(upTo: Round): void {
    if (this.#isBegunInLog) this.#write(BEGUN, upTo + 1);
  }

  /** Call it after own blocks are appended to the block log, and before their sync begins. */
  appended(): void {
    if (this.#state.kind === "rejoining" && this.#core.own.chain.kind === "intact") this.#becomeWriting();
  }

  /** Takes the request of a recovering member. That member may need more rounds for its first block. */
  requested(from: AuthorIndex, needsRounds: boolean, now: Millis): void {
    this.#recovering.set(from, now + REQUEST_MS);
    if (needsRounds) this.#requests.set(from, now + REQUEST_MS);
  }

  isRecovering(member: AuthorIndex, now: Millis): boolean {
    return (this.#recovering.get(member) ?? 0) > now;
  }

  linkDown(member: AuthorIndex): void {
    this.#recovering.delete(member);
  }

  replied(from: AuthorIndex, reply: Reply): void {
    if (this.#state.kind === "asking" && !this.#state.replies.has(from)) this.#state.replies.set(from, reply);
  }

  run(now: Millis): void {
    for (const [member, until] of this.#requests) if (until <= now) this.#requests.delete(member);
    const state = this.#state;
    if (state.kind === "asking") {
      const highest = this.#highestRound(state.replies);
      if (highest !== undefined) this.#becomeRejoining(highest);
    } else if (state.kind === "writing" && this.#blockLog.isDurable(this.#position)) this.#end(state.round);
    if (!this.isActive || now < this.#askAt) return;
    this.#askAt = now + RESEND_MS;
    for (const [member, isLinked] of this.#core.pacemaker.linked.entries())
      if (isLinked) this.#send(member, { kind: RECOVERY_REQUEST, needsRounds: this.#state.kind !== "asking" });
  }

  #becomeAsking(): void {
    this.#state = { kind: "asking", replies: new Map() };
    this.#core.own.becomeUnknown();
  }

  #becomeRejoining(highest: Round): void {
    const round = firstSafeRound(highest, this.#core.committee.fault.byzantine > 0);
    this.#state = { kind: "rejoining" };
    this.#askAt = 0;
    this.#known(lastUsedRound(highest));
    this.#core.own.becomeBroken(round);
    this.#core.trace("recovery-rejoining", { round });
  }

  #becomeWriting(): void {
    const { round } = this.#core.own;
    this.#state = { kind: "writing", round };
    this.#write(ENDED, round);
  }

  #end(round: Round): void {
    this.#state = { kind: "none" };
    this.#core.trace("recovery-ended", { round });
  }

  #write(state: typeof BEGUN | typeof ENDED, round: Round): void {
    this.#isBegunInLog = state === BEGUN;
    this.#position = this.#blockLog.append(round, Uint8Array.of(RECOVERY_RECORD, state));
  }

  /**
   * The highest own round of the members that have replied; undefined until they form a read quorum. A reply counts only when the
   * blocks that it names have arrived. Otherwise a Byzantine member could name a round that the cluster never reaches.
   */
  #highestRound(replies: ReadonlyMap<AuthorIndex, Reply>): Round | undefined {
    const { committee, dag, committer } = this.#core;
    const isHere = (round: Round, author: AuthorIndex) => round <= Math.max(dag.headRound(author), committer.horizon);
    let stake = 0;
    let highest = 0;
    for (const [member, { round, rounds }] of replies) {
      if (!isHere(round, member) || !rounds.every(isHere)) continue;
      stake += committee.stakes[member]!;
      highest = Math.max(highest, round);
    }
    return stake >= committee.thresholds.readQuorum ? highest : undefined;
  }
}
