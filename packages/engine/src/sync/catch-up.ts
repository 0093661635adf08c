// Fetches all blocks of many rounds from another member: after a restart, a partition or a lost frame. One member is asked at a
// time. It sends from memory, or from its block log. If no member's block log goes back far enough, a snapshot of the state is needed.
import { type AuthorIndex, type CommitIndex, honestStake, type Millis, type Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { WANT } from "../frame-kinds.ts";
import { GONE, type Message, MORE, type Outcome, PARTS_MAX } from "../messages.ts";

/** After this time without an answer, the replica asks the next source. */
const TIMEOUT_MS = 500;
/** After this time, the replica changes the source in any case. A Byzantine source could answer slowly without end. */
const TURN_MS = 10_000;
/**
 * In Byzantine mode a source is interrupted after this time, unless the DAG grows at the rate below. Otherwise a source could fill
 * each of its turns with useless blocks, and the quorum may be waiting for this member. An honest source may first have to read a
 * long part of its block log that this member has already. So an interrupted turn continues at the same position after the other sources.
 */
const UNEARNED_MS = 1000;
const BYTES_PER_MS = 100;
/** The pause between a complete answer and the next request. */
const PAUSE_MS = 20;
/** After a faster answer, the next one may have twice as many parts; after a slower one, half as many. */
const ANSWER_MS = 2000;

const REPLAY_MS_MIN = 30_000;

/**
 * How long a source keeps the blocks since a snapshot whose transfer took `stateMs`. A receiver that needs longer for the blocks
 * than for the snapshot cannot catch up.
 */
export function replayMs(stateMs: Millis): Millis {
  return Math.max(REPLAY_MS_MIN, stateMs);
}

export class CatchUp {
  readonly #core: EpochCore;
  readonly #send: (to: AuthorIndex, message: Message) => void;
  /** Newest round by author that each member reported. */
  readonly #reported: (readonly Round[])[];
  /** The highest round that each linked member reported, also if it cannot supply the blocks. */
  readonly #highest: Round[];
  /** A member may have more blocks. While this is false, iterations skip the comparison. */
  #isBehind = false;
  #source: AuthorIndex | undefined;
  /** The position at which the source continues in its block log; 0 for the first needed block. */
  #position = 0;
  #asked: readonly Round[] = [];
  #askedAt: Millis = 0;
  #heardAt: Millis = 0;
  #parts = 1;
  /** When the turn of the source began or continued, `acceptedBytes` of the core at that time, and when the turn ends. */
  #turn = { at: 0, bytes: 0, endsAt: 0 };
  /** By source: where its next turn continues, and the time that this turn has. */
  readonly #interrupted = new Map<AuthorIndex, { position: number; readonly leftMs: Millis }>();
  /** By source: the number of its turns that have ended in the middle of an answer, since this replica was last up to date. */
  readonly #unfinishedTurns = new Map<AuthorIndex, number>();
  #lastSource = -1;
  /** Members that answered `GONE` since the last restore, with the own commit index and their round at that time. */
  readonly #forgotten = new Map<AuthorIndex, { readonly index: CommitIndex; readonly round: Round }>();
  /** After a restore: the time until which its sources keep the blocks since the snapshot. */
  #replayUntil: Millis = 0;
  #keepers: readonly AuthorIndex[] = [];
  #pauseUntil: Millis = 0;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(core: EpochCore, send: (to: AuthorIndex, message: Message) => void) {
    this.#core = core;
    this.#send = send;
    this.#reported = core.committee.members.map(() => []);
    this.#highest = core.committee.members.map(() => 0);
  }

  reported(from: AuthorIndex, rounds: readonly Round[]): void {
    this.#reported[from] = rounds;
    this.#highest[from] = Math.max(0, ...rounds);
    this.#isBehind = true;
  }

  hasReported(member: AuthorIndex, round: Round, author: AuthorIndex): boolean {
    return (this.#reported[member]![author] ?? 0) >= round;
  }

  /** The number of rounds by which an honest member is ahead of this replica. */
  get roundsBehind(): Round {
    const { committee, dag, committer } = this.#core;
    const reported = this.#highest.map((round, member) => ({ round, member }));
    let stake = 0;
    for (const { member, round } of reported.toSorted((a, b) => b.round - a.round)) {
      stake += committee.stakes[member]!;
      if (stake >= honestStake(committee.thresholds)) return Math.max(0, round - Math.max(dag.top, committer.horizon));
    }
    return 0;
  }

  linkDown(member: AuthorIndex): void {
    this.#reported[member] = [];
    this.#highest[member] = 0;
    this.#interrupted.delete(member);
    if (this.#source === member) this.#source = undefined;
  }

  /** Whether this replica waits for an answer of the member. No frame changes the order of the sources. */
  isSource(member: AuthorIndex): boolean {
    return member === this.#source;
  }

  /** Takes the `SYNC_DONE` of the source's answer. */
  ended(from: AuthorIndex, outcome: Outcome, position: number, now: Millis): void {
    // A slow source may have been asked twice. To continue both answers would double the traffic.
    if (outcome === MORE && position > 0 && position <= this.#position) return;
    this.#source = undefined;
    this.#position = position;
    const isFast = outcome === MORE && now - this.#askedAt < ANSWER_MS;
    this.#parts = isFast ? Math.min(PARTS_MAX, 2 * this.#parts) : Math.ceil(this.#parts / 2);
    if (outcome === GONE)
      this.#forgotten.set(from, { index: this.#core.committer.point.index, round: this.#highest[from]! });
    if (outcome === MORE && (position > 0 || this.#rounds().some((round, author) => round > this.#asked[author]!)))
      this.#ask(from, now);
    else {
      // The reported blocks have arrived, or this source cannot supply them.
      this.#reported[from] = [];
      this.#pauseUntil = now + PAUSE_MS;
    }
  }

  /** Takes a `SYNC_DONE` that arrives after the turn of its sender. Otherwise a slow source would repeat the same part in each turn. */
  endedLate(from: AuthorIndex, outcome: Outcome, position: number): void {
    const interrupted = this.#interrupted.get(from);
    if (interrupted !== undefined && outcome === MORE) interrupted.position = Math.max(interrupted.position, position);
  }

  /** Call it after a restore. The `keepers` keep the blocks since the snapshot until `replayUntil`. */
  restored(replayUntil: Millis, keepers: readonly AuthorIndex[]): void {
    this.#forgotten.clear();
    this.#interrupted.clear();
    this.#unfinishedTurns.clear();
    this.#keepers = keepers;
    this.#replayUntil = replayUntil;
  }

  /**
   * Whether the replica needs a snapshot, because an honest member has deleted the needed blocks. Shortly after a
   * restore, all sources must have deleted them: another snapshot would take as long, and leave this member as far
   * behind.
   */
  needsState(now: Millis): boolean {
    if (this.#forgotten.size === 0) return false;
    const { committee, pacemaker } = this.#core;
    const hasForgotten = (member: AuthorIndex) => this.#hasForgotten(member);
    let stake = 0;
    for (const member of this.#forgotten.keys()) if (hasForgotten(member)) stake += committee.stakes[member]!;
    if (stake < honestStake(committee.thresholds)) return false;
    if (now >= this.#replayUntil) return true;
    // A keeper counts before its next report too: its last `GONE` has removed it from the sources.
    if (this.#keepers.some((keeper) => pacemaker.linked[keeper] && !hasForgotten(keeper))) return false;
    return this.#sources().every(hasForgotten);
  }

  /** A later commit alone does not void a `GONE`: a Byzantine member could supply a few old blocks after each one. */
  #hasForgotten(member: AuthorIndex): boolean {
    const { dag, committer } = this.#core;
    const gone = this.#forgotten.get(member);
    return gone !== undefined && (gone.index === committer.point.index || dag.top < gone.round);
  }

  /** Call it for each received block. A block from the source restarts the timeout. */
  progress(from: AuthorIndex, now: Millis): void {
    if (from === this.#source) this.#heardAt = now;
  }

  run(now: Millis): void {
    const { farAhead, missing } = this.#core.blockManager;
    this.wakeAt = Number.POSITIVE_INFINITY;
    if (this.#source === undefined && !this.#isBehind && missing.size === 0 && farAhead === undefined) return;
    if (this.#source !== undefined && now >= this.#dueAt) this.#leaveSource(this.#source, now);
    if (this.#source === undefined) {
      const source = this.#chooseSource();
      this.#isBehind = source !== undefined;
      if (source === undefined) {
        this.#interrupted.clear();
        this.#unfinishedTurns.clear();
        return;
      }
      if (now < this.#pauseUntil) {
        this.wakeAt = this.#pauseUntil;
        return;
      }
      const { leftMs, position } = this.#interrupted.get(source) ?? { leftMs: TURN_MS, position: 0 };
      this.#interrupted.delete(source);
      this.#position = position;
      this.#turn = { at: now, bytes: this.#core.acceptedBytes, endsAt: now + leftMs };
      this.#ask(source, now);
    }
    this.wakeAt = this.#dueAt;
  }

  #leaveSource(source: AuthorIndex, now: Millis): void {
    const { endsAt } = this.#turn;
    if (now < Math.min(this.#heardAt + TIMEOUT_MS, endsAt)) this.interrupt(source, endsAt - now);
    else if (this.continuesAnswer(source)) this.interrupt(source, TURN_MS);
    this.#source = undefined;
  }

  /**
   * Whether the next turn of the source continues its unfinished answer.
   *
   * A new answer repairs a gap, and shows whether the source has deleted the needed blocks. But the source may have to read more than
   * a turn's worth of known blocks before the first useful one. So it begins a new answer after 1, 2, 4 and 8 turns, and so on.
   */
  continuesAnswer(source: AuthorIndex): boolean {
    const turns = (this.#unfinishedTurns.get(source) ?? 0) + 1;
    this.#unfinishedTurns.set(source, turns);
    return !Number.isInteger(Math.log2(turns));
  }

  interrupt(source: AuthorIndex, leftMs: Millis): void {
    this.#interrupted.set(source, { position: this.#position, leftMs });
  }

  /** When the replica leaves the source, unless more blocks arrive. */
  get #dueAt(): Millis {
    return Math.min(this.#heardAt + TIMEOUT_MS, this.#turn.endsAt, this.#turn.at + this.earnedMs);
  }

  get earnedMs(): Millis {
    const { acceptedBytes, committee } = this.#core;
    return committee.fault.byzantine === 0 ? TURN_MS : UNEARNED_MS + (acceptedBytes - this.#turn.bytes) / BYTES_PER_MS;
  }

  #ask(member: AuthorIndex, now: Millis): void {
    this.#source = member;
    this.#lastSource = member;
    this.#askedAt = this.#heardAt = now;
    this.#core.blockManager.farAhead = undefined;
    this.#asked = this.#rounds();
    this.#send(member, { kind: WANT, rounds: this.#asked, position: this.#position, parts: this.#parts });
  }

  /**
   * By author, the round up to which no block is needed: that of its newest block, or the horizon. A block with the flag
   * `recovered` can leave out an older one, so a block below the newest one may be missing.
   */
  #rounds(): Round[] {
    const { committee, dag, blockManager, committer } = this.#core;
    const rounds = committee.members.map((_, author) => dag.headRound(author));
    for (const { author, round } of blockManager.missing.values())
      rounds[author] = Math.min(rounds[author]!, round - 1);
    return rounds.map((round) => Math.max(round, committer.horizon));
  }

  /** Chooses the sources in round-robin order. */
  #chooseSource(): AuthorIndex | undefined {
    const sources = this.#sources();
    return sources.find((member) => member > this.#lastSource) ?? sources[0];
  }

  /** The linked members that have blocks which this replica lacks. */
  #sources(): readonly AuthorIndex[] {
    const { dag, blockManager, pacemaker } = this.#core;
    const own = this.#rounds();
    const ahead = this.#reported.map((rounds) => rounds.some((round, author) => round > own[author]!));
    // If a missing block is above `dag.tip`, its holder is at least a round ahead.
    for (const { holder, round } of blockManager.missing.values()) if (round > dag.tip) ahead[holder] = true;
    if (blockManager.farAhead !== undefined) ahead[blockManager.farAhead] = true;
    return [...ahead.keys()].filter((member) => ahead[member] && pacemaker.linked[member]);
  }
}
