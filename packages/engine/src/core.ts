// The protocol of one replica and one epoch, without I/O. Inputs are pushed in; `turn` then works once and leaves what is to
// be done in `records`, `commits` and `outgoing`. The runtime empties them.
//
// Own blocks count for nobody, this replica included, until they are durable. In Byzantine mode they are then proposed, and
// count when they come back with a certificate.
import {
  type AuthorIndex,
  allocateBytes,
  type Committee,
  equalBytes,
  invariant,
  type Millis,
  type Round,
} from "@quorate/core";
import { Block, headerBytesMax, NO_DIGEST, withSignatures, writeHeader } from "./block.ts";
import type { CommitPoint, EngineCommit } from "./commit.ts";
import { CommitLog } from "./commit-log.ts";
import { Dag } from "./dag.ts";
import { Intake } from "./intake.ts";
import { addMember, hasMember, makeMask } from "./mask.ts";
import type { EngineOptions, Rules } from "./options.ts";
import { Pace } from "./pace.ts";
import type { PayloadSource } from "./submissions.ts";

const NO_SIGNATURES = new Uint8Array(0);

/** An own block that is not durable yet. */
interface WrittenBlock {
  readonly block: Block;
  /** Undefined if the DAG began anew in the meantime. */
  parents: readonly Block[] | undefined;
}

export class EngineCore {
  readonly committee: Committee;
  readonly self: AuthorIndex;
  readonly rules: Rules;
  readonly dag: Dag;
  readonly log: CommitLog;
  readonly intake: Intake;
  readonly pace: Pace;
  readonly #submissions: PayloadSource;
  readonly #headerBytes: number;

  /** Blocks to append to the log, in order. */
  records: Block[] = [];
  commits: EngineCommit[] = [];
  /** Own blocks that became durable: to be sent to all members. */
  outgoing: Block[] = [];
  /** Byzantine mode: the durable own block that has no certificate yet. */
  proposed: Block | undefined;
  readonly #isCertified: boolean;

  /** Round of the newest own block, durable or not. */
  ownRound: Round = 0;
  /** The newest own block as far as it is known here. */
  #newest: Block | undefined;
  /** Newest own block that is durable. */
  durableRound: Round = 0;
  /** Oldest first. */
  #written: WrittenBlock[] = [];
  #lastTime: Millis = 0;
  /** While true the replica makes no blocks. */
  isMute = false;
  /** The next own block is the first one after a lost disk. */
  isRecovered = false;
  /** Log time should reach this. */
  timeWanted: Millis = Number.NEGATIVE_INFINITY;
  /** Another member needs rounds to go on. */
  isAsked = false;
  /** The next own block makes a checkpoint. */
  isCheckpointWanted = false;
  /** Another member has a block of this one that the log does not hold: the end of the log was lost. */
  lostBlocks = false;

  constructor({ committee, rules, self }: EngineOptions, submissions: PayloadSource) {
    this.committee = committee;
    this.self = self;
    this.rules = rules;
    this.#isCertified = committee.fault.byzantine > 0;
    this.#submissions = submissions;
    this.#headerBytes = headerBytesMax(committee.members.length);
    this.dag = new Dag(committee);
    this.log = new CommitLog(committee, rules, this.dag);
    this.pace = new Pace(committee, self, this.dag);
    this.intake = new Intake(committee, this.dag, {
      horizon: () => this.log.horizon,
      accepted: (block) => this.#accepted(block),
    });
  }

  /** Whether own blocks wait for a sync. */
  get isWriting(): boolean {
    return this.#written.length > 0;
  }

  /** Own blocks up to this round are durable: they count from now on, and may leave. */
  durable(upTo: Round): void {
    for (let next = this.#written[0]; next !== undefined && next.block.round <= upTo; next = this.#written[0]) {
      const { block, parents } = next;
      this.#written.shift();
      this.outgoing.push(block);
      // In Byzantine mode, other members may get the certificate first, and count on the block before this member does.
      this.durableRound = block.round;
      if (this.#isCertified) {
        this.proposed = block;
        continue;
      }
      if (block.round <= this.log.horizon) this.#submitAgain(block);
      else if (parents === undefined) this.#offerAgain(block);
      else {
        this.dag.add(block, parents);
        this.log.accepted(block);
      }
    }
  }

  /**
   * Passes slots, makes commits, then makes own blocks if it is time. `time` is the cluster's time for stamps; undefined while
   * it is not known, and then no block is made.
   */
  turn(now: Millis, time: Millis | undefined): void {
    const { front } = this.log;
    const known = this.commits.length;
    this.log.advance(this.commits);
    for (const { blocks } of this.commits.slice(known))
      for (const { tickets } of blocks) if (tickets !== undefined) this.pace.committed(tickets.length, now);
    if (this.log.front !== front) this.#frontRose();
    if (this.proposed !== undefined && this.isTooOld(this.proposed.round)) this.#withdraw(this.proposed);
    if (time === undefined || this.isMute) return;
    while (!this.#isCertified || !this.#isBusy) {
      const isTicking = this.#needsTick(time);
      const round = this.pace.next(now, {
        ownRound: this.ownRound,
        isWriting: this.#isBusy,
        front: this.log.front,
        commands: this.#submissions.count,
        isTicking,
        isNeeded: this.isAsked || this.#hasOpen(),
      });
      if (round === 0 || !this.#holdsVotes(round)) return;
      this.#makeBlock(round, time, isTicking);
    }
  }

  /** Byzantine mode: a block names no older ones than this many rounds below it. */
  get #reach(): Round {
    return this.rules.gcDepth / 2;
  }

  /** Byzantine mode: members do not sign blocks of this round, because they may have forgotten blocks that these name. */
  isTooOld(round: Round): boolean {
    return round <= this.log.front - this.rules.gcDepth + this.#reach;
  }

  /** Whether a block of a round may name one of another round. */
  isInReach(from: Round, to: Round): boolean {
    return to >= from - this.#reach;
  }

  /** Drops old rounds, and the bytes of blocks while there are more than `bytesMax`. */
  trim(bytesMax: number): void {
    const { commits, dag, log } = this;
    // The state machine still needs the blocks of waiting commits.
    const { round } = commits[0]?.point ?? log.point;
    dag.forget(Math.min(log.front, round) - this.rules.gcDepth);
    if (dag.bytes <= bytesMax) return;
    const waiting = [...log.open, ...commits.flatMap(({ blocks }) => blocks)];
    const oldest = waiting.reduce((least, { round }) => Math.min(least, round), log.front);
    dag.releaseBytes(oldest, bytesMax);
  }

  /** Fails the commands that own blocks carry: this replica will not learn what becomes of them. */
  abandon(): void {
    const ordered = this.commits.flatMap(({ blocks }) => blocks);
    const written = this.#written.map(({ block }) => block);
    for (const block of [...ordered, ...this.log.open, ...written, this.proposed]) {
      if (block?.tickets === undefined) continue;
      for (const ticket of block.tickets) ticket.fail("unknown");
      this.#submissions.abandoned(block.payload.length);
      block.tickets = undefined;
    }
  }

  /** Goes on after a commit. All blocks must be received again, except for own ones that other members may not have. */
  restore(point: CommitPoint): void {
    this.abandon();
    this.commits.length = 0;
    const own: Block[] = [];
    for (let block = this.dag.heads[this.self]; block !== undefined; block = this.dag.get(block.previous, this.self))
      own.push(block);
    for (const written of this.#written) written.parents = undefined;
    this.intake.clear();
    this.log.restore(point);
    this.dag.restart(this.log.horizon);
    for (const block of own.reverse()) this.#offerAgain(block);
  }

  /** Gives an own block to the new DAG. */
  #offerAgain({ bytes, digest, position }: Block): void {
    if (bytes === undefined) return;
    const block = new Block(bytes, this.committee.members.length);
    block.digest = digest;
    block.position = position;
    this.intake.offer(block, this.self);
  }

  #accepted(block: Block): void {
    if (block.position < 0) this.records.push(block);
    this.log.accepted(block);
    if (block.author !== this.self) return;
    const { proposed } = this;
    if (block.round === proposed?.round) {
      if (equalBytes(block.digest, proposed.digest)) {
        block.tickets = proposed.tickets;
        proposed.tickets = undefined;
      }
      // Otherwise the end of the log was lost, and the block is an earlier one.
      this.#submitAgain(proposed);
      this.proposed = undefined;
    }
    // Made before this start, or before the disk was lost.
    this.#name(block.parents);
    if (block.round > this.ownRound) this.lostBlocks = true;
    this.durableRound = Math.max(this.durableRound, block.round);
    this.adopt(block);
  }

  /** An own block that another start of this member made. */
  adopt(block: Block): void {
    if (block.round < this.ownRound) return;
    this.ownRound = block.round;
    this.#newest = block;
    this.#lastTime = Math.max(this.#lastTime, block.time);
  }

  /**
   * Whether the blocks that the newest own block votes for are here. The next block must name them: other members may have
   * counted on these votes. After a restore they may have to arrive again.
   */
  #holdsVotes(round: Round): boolean {
    const newest = this.#newest;
    if (newest === undefined || newest.round !== round - 1 || newest.round <= this.log.horizon) return true;
    return this.committee.members.every(
      (_, member) =>
        (member === this.self && !this.#isCertified) ||
        !hasMember(newest.same, member) ||
        this.dag.get(round - 1, member) !== undefined,
    );
  }

  /** An own block waits for a sync or a certificate. */
  get #isBusy(): boolean {
    return this.isWriting || this.proposed !== undefined;
  }

  #frontRose(): void {
    const { log } = this;
    for (const block of log.expire()) this.#submitAgain(block);
    if (this.intake.isWaiting || this.intake.missing.size > 0) this.intake.horizonRose();
  }

  /** Whether a marked block is open that the next own block helps to order. */
  #hasOpen(): boolean {
    const oldest = this.ownRound + 1 - this.rules.weakDepth;
    for (const { author, named, round } of this.log.open)
      if (author === this.self || named || round >= oldest) return true;
    return false;
  }

  /** Gives up an own block that is too old to be signed. Members may have signed it, so the next one leaves it out openly. */
  #withdraw(block: Block): void {
    this.proposed = undefined;
    this.#submitAgain(block);
    this.isRecovered = true;
    this.pace.roundMin = Math.max(this.pace.roundMin, block.round + 2);
  }

  /** Proposes the commands of an own block again that no commit can order any more. */
  #submitAgain(block: Block): void {
    if (block.tickets === undefined) return;
    this.#submissions.again(block.payload, block.tickets);
    block.tickets = undefined;
  }

  /** A tick is wanted, because log time is behind a deadline that has passed, and no own block is under way that brings one. */
  #needsTick(time: Millis): boolean {
    const isLate = this.log.point.time < this.timeWanted && time >= this.timeWanted;
    if (!isLate && !this.isCheckpointWanted) return false;
    return !this.#isBusy && !this.log.open.some(({ author }) => author === this.self);
  }

  #makeBlock(round: Round, time: Millis, isTicking: boolean): void {
    const { committee, dag, log, rules, self } = this;
    const members = committee.members.length;
    invariant(round > this.ownRound, "own rounds must increase");
    const strong = makeMask(members);
    const same = makeMask(members);
    const parents: Block[] = [];
    const late: Block[] = [];
    const previous = this.#written.at(-1)?.block ?? dag.get(this.ownRound, self);
    // Members sign a block only if they hold the one before. After a long absence they do not.
    const isCut =
      this.#isCertified && this.ownRound > 0 && !(previous !== undefined && this.isInReach(round, previous.round));
    const previousRound = isCut ? 0 : this.ownRound;
    if (previous !== undefined && !isCut) parents.push(previous);
    if (previousRound > 0 && previousRound === round - 1) addMember(strong, self);
    addMember(same, self);
    for (let member = 0; member < members; member++) {
      if (member === self) continue;
      if (dag.get(round, member) !== undefined) addMember(same, member);
      const parent = dag.get(round - 1, member);
      if (parent !== undefined) {
        addMember(strong, member);
        parents.push(parent);
        continue;
      }
      const older = this.#newestBelow(round - 1, member);
      if (older === undefined || older.named || older.round < round - rules.weakDepth) continue;
      late.push(older);
      parents.push(older);
    }
    this.#name(parents);
    const payload = this.#submissions.take();
    const buffer = payload?.buffer ?? allocateBytes(this.#headerBytes);
    const end = payload?.start ?? buffer.length;
    this.#lastTime = Math.max(this.#lastTime, Math.floor(time));
    // Without commits the cursor of the log would stay behind for ever while rounds go on.
    const tick = isTicking || this.isCheckpointWanted || log.front - log.point.round > rules.gcDepth / 4;
    const start = writeHeader(
      buffer,
      end,
      {
        author: self,
        epoch: committee.epoch,
        round,
        previous: previousRound,
        time: this.#lastTime,
        commands: payload?.tickets.length ?? 0,
        recovered: this.isRecovered || isCut,
        tick,
        checkpoint: this.isCheckpointWanted,
        ...(this.#isCertified && { previousDigest: previousRound === 0 ? NO_DIGEST : previous!.digest }),
        strong,
        same,
        late,
      },
      members,
    );
    const content = buffer.subarray(start, payload?.end ?? end);
    const block = new Block(this.#isCertified ? withSignatures(content, NO_SIGNATURES) : content, members);
    block.tickets = payload?.tickets;
    this.isRecovered = false;
    this.isCheckpointWanted = false;
    this.ownRound = round;
    this.#newest = block;
    this.#written.push({ block, parents });
    this.records.push(block);
  }

  #newestBelow(round: Round, author: AuthorIndex): Block | undefined {
    let block = this.dag.heads[author];
    while (block !== undefined && block.round >= round) block = this.dag.get(block.previous, author);
    return block;
  }

  /** Marks what is in the history of an own block now. */
  #name(blocks: readonly Block[]): void {
    const open = blocks.filter(({ named }) => !named);
    for (const block of open) block.named = true;
    for (let block = open.pop(); block !== undefined; block = open.pop()) {
      for (const parent of block.parents) {
        if (parent.named) continue;
        parent.named = true;
        open.push(parent);
      }
    }
  }
}
