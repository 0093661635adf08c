// The protocol of one replica and one epoch, without I/O. Inputs are pushed in; `turn` then works once. The runtime takes what is
// to be done: records for the log, own blocks for the other members, and commits for the state machine.
import { type AuthorIndex, allocateBytes, type Committee, type Millis, type Round } from "@quorate/core";
import { Block, headerBytesMax, NO_DIGEST, STAMP_MAX, withSignatures, writeHeader } from "./dag/block.ts";
import { Dag } from "./dag/dag.ts";
import { Intake } from "./dag/intake.ts";
import { addMember, hasMember, makeMask } from "./dag/mask.ts";
import type { MarkListener } from "./marks.ts";
import type { EngineOptions, Rules } from "./options.ts";
import type { CommitPoint, EngineCommit } from "./order/commit.ts";
import { CommitLog } from "./order/commit-log.ts";
import { OwnBlocks } from "./propose/own-blocks.ts";
import { Pace } from "./propose/pace.ts";
import type { PayloadSource } from "./propose/submissions.ts";

const NO_SIGNATURES = new Uint8Array(0);
const NO_BLOCKS: readonly Block[] = [];

export class EpochCore {
  readonly committee: Committee;
  readonly self: AuthorIndex;
  readonly rules: Rules;
  readonly dag: Dag;
  readonly log: CommitLog;
  readonly intake: Intake;
  readonly own: OwnBlocks;
  readonly pace: Pace;
  readonly mark: MarkListener;
  readonly #submissions: PayloadSource;
  readonly #headerBytes: number;
  readonly #isCertified: boolean;
  /** Blocks to append to the log, in order. */
  readonly #records: Block[] = [];
  readonly #commits: EngineCommit[] = [];
  /** Own blocks that became durable. */
  readonly #outgoing: Block[] = [];
  /** Log time should reach this. */
  #timeWanted: Millis = Number.NEGATIVE_INFINITY;
  #areRoundsWanted = false;
  #isCheckpointWanted = false;

  constructor({ committee, rules, self }: EngineOptions, submissions: PayloadSource, mark: MarkListener) {
    this.committee = committee;
    this.self = self;
    this.rules = rules;
    this.mark = mark;
    this.#isCertified = committee.fault.byzantine > 0;
    this.#submissions = submissions;
    this.#headerBytes = headerBytesMax(committee.members.length);
    this.dag = new Dag(committee);
    this.log = new CommitLog(committee, rules, this.dag);
    this.own = new OwnBlocks(submissions, mark);
    this.pace = new Pace(committee, self, this.dag);
    this.intake = new Intake(committee, self, this.dag, {
      horizon: () => this.log.horizon,
      accepted: (block) => this.#accepted(block),
    });
  }

  /** The commits that are not applied, oldest first. */
  get commits(): readonly EngineCommit[] {
    return this.#commits;
  }

  /** The oldest commits are applied. */
  applied(count: number): void {
    this.#commits.splice(0, count);
  }

  /** Gives the new blocks to `append`, which returns the position in the log. */
  writeRecords(append: (round: Round, bytes: Uint8Array) => number): void {
    for (const block of this.#records) block.position = append(block.round, block.bytes!);
    this.#records.length = 0;
  }

  /** The own blocks that became durable since the last call. */
  takeOutgoing(): readonly Block[] {
    return this.#outgoing.length === 0 ? NO_BLOCKS : this.#outgoing.splice(0);
  }

  /** Log time should reach this time as soon as the clocks do. */
  wantTime(time: Millis): void {
    this.#timeWanted = time;
  }

  /** Sets whether another member needs rounds to go on. */
  wantRounds(areWanted: boolean): void {
    this.#areRoundsWanted = areWanted;
  }

  /** The next own block makes a checkpoint. */
  wantCheckpoint(): void {
    this.#isCheckpointWanted = true;
  }

  /** Own blocks up to this round are durable: they count from now on, and may leave. */
  durable(upTo: Round): void {
    for (const block of this.own.synced(upTo)) {
      this.#outgoing.push(block);
      if (this.#isCertified) this.own.propose(block);
      else this.intake.offer(block, this.self);
    }
  }

  /**
   * Passes slots, makes commits, then makes own blocks if it is time. `time` is the cluster's time for stamps; undefined while
   * it is not known, and then no block is made. `aheadMs`: how far that time is ahead of the wall clocks.
   */
  turn(now: Millis, time: Millis | undefined, aheadMs: Millis = 0): void {
    const { own } = this;
    this.#advance(now);
    this.pace.cancelWait();
    if (own.proposed !== undefined && this.isTooOld(own.proposed.round)) own.withdraw(0, now);
    // While the rounds below a snapshot's commit arrive, a block would only vote for slots that are decided.
    if (time === undefined || own.chain.kind === "unknown" || own.isLogShort || this.log.isRestoring) return;
    while (!this.#isCertified || !this.#isBusy) {
      const isTicking = this.#needsTick(time);
      const round = this.pace.next(now, {
        ownRound: own.round,
        roundMin: own.chain.kind === "broken" ? own.chain.roundMin : 0,
        isWriting: this.#isBusy,
        undecidedRound: this.log.undecidedRound,
        commands: own.takesCommands(this.log.horizon) ? this.#submissions.count : 0,
        isTicking,
        isNeeded: this.#areRoundsWanted || own.needsRounds || this.#hasOpen(),
      });
      if (round === 0 || !this.#holdsVotes(round)) return;
      this.#makeBlock(round, time, aheadMs, isTicking);
    }
  }

  #advance(now: Millis): void {
    const { intake, log } = this;
    const { undecidedRound } = log;
    const known = this.#commits.length;
    log.advance(this.#commits);
    for (let at = known; at < this.#commits.length; at++)
      for (const { tickets } of this.#commits[at]!.blocks)
        if (tickets !== undefined) this.pace.committed(tickets.length, now);
    this.own.advanced(log.horizon, now);
    if (log.undecidedRound === undecidedRound) return;
    log.expire();
    if (intake.isWaiting || intake.missing.size > 0) intake.horizonRose();
  }

  /** Byzantine mode: a block names no older ones than this many rounds below it. */
  get #reach(): Round {
    return this.rules.gcDepth / 2;
  }

  /** Byzantine mode: members do not sign blocks of this round, because they may have forgotten blocks that these name. */
  isTooOld(round: Round): boolean {
    return round <= this.log.undecidedRound - this.rules.gcDepth + this.#reach;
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
    dag.forget(Math.min(log.undecidedRound, round) - this.rules.gcDepth);
    if (dag.bytes <= bytesMax) return;
    const waiting = [...log.open, ...commits.flatMap(({ blocks }) => blocks)];
    const oldest = waiting.reduce((least, { round }) => Math.min(least, round), log.undecidedRound);
    dag.releaseBytes(oldest, bytesMax, this.self);
  }

  /** Fails the commands that own blocks carry: this replica will not learn what becomes of them. */
  abandon(): void {
    this.own.abandon(this.#commits.flatMap(({ blocks }) => blocks));
  }

  /** Goes on after a commit. All blocks must be received again, except for own ones: other members may not have these. */
  restore(point: CommitPoint): void {
    const { dag, intake, log, self } = this;
    this.abandon();
    this.#commits.length = 0;
    const own = [...dag.blocksOf(self), ...intake.clear().filter(({ author }) => author === self)];
    log.restore(point);
    dag.restart(log.horizon);
    const kept = own.filter(({ bytes, round }) => bytes !== undefined && round > log.horizon);
    if (kept.length > 0) this.mark("own-blocks-kept", { blocks: kept.length });
    for (const { bytes, digest, position } of kept) {
      // The old object has the votes and parents of the old DAG.
      const block = new Block(bytes!, dag.members);
      block.digest = digest;
      block.position = position;
      intake.offer(block, self);
    }
  }

  #accepted(block: Block): void {
    if (block.position < 0) this.#records.push(block);
    this.log.accepted(block);
    if (block.author !== this.self) return;
    this.#addToOwnHistory(block.parents);
    this.own.accepted(block);
  }

  /**
   * Whether the blocks that the newest own block votes for are here. The next block must name them: other members may have
   * counted on these votes. After a restore they may have to arrive again.
   */
  #holdsVotes(round: Round): boolean {
    const { newest } = this.own;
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
    return this.own.isWriting || this.own.proposed !== undefined;
  }

  /** Whether a marked block is open that the next own block helps to order. */
  #hasOpen(): boolean {
    const oldest = this.own.round + 1 - this.rules.weakDepth;
    for (const { author, inOwnHistory, round } of this.log.open)
      if (author === this.self || inOwnHistory || round >= oldest) return true;
    return false;
  }

  /** A tick is wanted, because log time is behind a deadline that has passed, and no own block is under way that brings one. */
  #needsTick(time: Millis): boolean {
    const isLate = this.log.point.time < this.#timeWanted && time >= this.#timeWanted;
    if (!isLate && !this.#isCheckpointWanted) return false;
    return !this.#isBusy && !this.log.open.some(({ author }) => author === this.self);
  }

  #makeBlock(round: Round, time: Millis, aheadMs: Millis, isTicking: boolean): void {
    const { committee, dag, log, own, rules, self } = this;
    const members = committee.members.length;
    const strong = makeMask(members);
    const same = makeMask(members);
    const parents: Block[] = [];
    const late: Block[] = [];
    // Members sign a block only if they hold the one before. After a long absence or a withdrawal they do not.
    const previous = this.#isCertified ? dag.get(own.round, self) : undefined;
    const isCut = this.#isCertified && !(previous !== undefined && this.isInReach(round, previous.round));
    const previousRound = isCut ? 0 : own.round;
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
      if (older === undefined || older.inOwnHistory || older.round < round - rules.weakDepth) continue;
      late.push(older);
      parents.push(older);
    }
    this.#addToOwnHistory(parents);
    const payload = own.takesCommands(log.horizon) ? this.#submissions.take() : undefined;
    const buffer = payload?.buffer ?? allocateBytes(this.#headerBytes);
    const end = payload?.start ?? buffer.length;
    // Without commits the cursor of the log would stay behind for ever while rounds go on.
    const tick = isTicking || this.#isCheckpointWanted || log.undecidedRound - log.point.round > rules.gcDepth / 4;
    const start = writeHeader(
      buffer,
      end,
      {
        author: self,
        epoch: committee.epoch,
        round,
        previous: previousRound,
        time: Math.min(STAMP_MAX, Math.max(own.timeMin, Math.floor(time))),
        aheadMs,
        commands: payload?.tickets.length ?? 0,
        recovered: own.chain.kind === "broken" || (isCut && own.round > 0) || this.leavesOutRounds(round),
        tick,
        checkpoint: this.#isCheckpointWanted,
        ...(this.#isCertified && { previousDigest: isCut ? NO_DIGEST : previous!.digest }),
        strong,
        same,
        late,
      },
      members,
    );
    const content = buffer.subarray(start, payload?.end ?? end);
    const block = new Block(this.#isCertified ? withSignatures(content, NO_SIGNATURES) : content, members);
    block.tickets = payload?.tickets;
    this.#isCheckpointWanted = false;
    own.made(block);
    this.#records.push(block);
  }

  /**
   * Byzantine mode: whether a block of this round needs the flag `recovered` for a member that lost its disk in the rounds
   * between. That member may have signed own blocks of these rounds, as far as it knows.
   */
  leavesOutRounds(round: Round): boolean {
    return this.#isCertified && round > this.own.round + 2;
  }

  #newestBelow(round: Round, author: AuthorIndex): Block | undefined {
    let block = this.dag.heads[author];
    while (block !== undefined && block.round >= round) block = this.dag.get(block.previous, author);
    return block;
  }

  /** Marks what is in the history of an own block now. */
  #addToOwnHistory(blocks: readonly Block[]): void {
    const open = blocks.filter(({ inOwnHistory }) => !inOwnHistory);
    for (const block of open) block.inOwnHistory = true;
    for (let block = open.pop(); block !== undefined; block = open.pop()) {
      for (const parent of block.parents) {
        if (parent.inOwnHistory) continue;
        parent.inOwnHistory = true;
        open.push(parent);
      }
    }
  }
}
