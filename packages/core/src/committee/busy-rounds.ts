// A model of a cluster in which each member has commands for each round. It computes when the members make their blocks, which blocks
// vote for which, and when a member has passed each slot (docs/protocol.md).
//
// With unequal distances, no formula gives these times: near members set the pace, far members lose their slots, and a slot whose
// votes come too late waits for an anchor. The model describes the steady state, after late members have lost their slots.
// A test of `quorate plan` compares the model with the engine in the simulator.
import type { Round } from "../ids.ts";
import { type Committee, ROUND_MS } from "./committee.ts";
import { BATCH_MS_MIN, RECENT_ROUNDS, WAIT_SHARE } from "./pace.ts";
import { activeStakeMin } from "./quorum.ts";

/** One-way delay between two different members. */
export type MemberDelay = (from: number, to: number) => number;

/** Returns the earliest time at which members with a total of `stake` are done, if each member is done at `timeOf(member)`. */
export function whenReached(stakes: readonly number[], stake: number, timeOf: (member: number) => number): number {
  const times = stakes.map((_, member) => timeOf(member));
  // For the usual few members, repeated scans are several times as quick as a sort.
  for (let sum = 0, reached = Number.NEGATIVE_INFINITY; ;) {
    let next = Number.POSITIVE_INFINITY;
    for (const time of times) if (time > reached && time < next) next = time;
    for (let member = 0; member < times.length; member++) if (times[member] === next) sum += stakes[member]!;
    if (sum >= stake || next === Number.POSITIVE_INFINITY) return next;
    reached = next;
  }
}

/** The first round that is measured. Before it, the members find their pace. */
const FIRST_ROUND = 32;
/** The number of measured rounds. Large committees get fewer, because the work for a round grows with the cube of the members. */
const roundsFor = (members: number): Round => Math.max(2, Math.min(60, Math.floor(50_000 / members ** 3)));
/** The number of rounds before a slot whose decisions can still delay it, and of anchors that can wait for each other. */
const REACH = 8;
/** The round, and the time, of a vote that is never cast. */
const NEVER = Number.POSITIVE_INFINITY;

export class BusyRounds {
  readonly #committee: Pick<Committee, "stakes" | "thresholds" | "window">;
  /** For each author and member, the time from the making of a block until that member can count it. */
  readonly #delays: readonly (readonly number[])[];
  /** A lower limit for the length of a round, without which a member that is a quorum alone would stop the model's time. */
  readonly #shortestRound: number;
  /** For each round and member, the time at which the member makes its block. */
  readonly #made: (readonly number[])[];
  /** The members that own slots. */
  readonly owners: readonly number[];

  constructor(committee: Pick<Committee, "stakes" | "thresholds" | "window">, delays: readonly (readonly number[])[]) {
    this.#committee = committee;
    this.#delays = delays;
    this.#shortestRound = Math.min(1, Math.max(...delays.flat()) / 4);
    this.#made = [delays.map(() => 0)];
    this.owners = this.#findOwners();
  }

  /** Returns the mean time from the arrival of a command at this member until the member has committed it. */
  meanLatency(member: number): number {
    const count = roundsFor(this.#delays.length);
    let passedAt = 0;
    let total = 0;
    let length = 0;
    let next = FIRST_ROUND;
    for (let round = FIRST_ROUND - Math.min(REACH, count); next < FIRST_ROUND + count; round++) {
      for (const owner of this.#orderOf(round)) {
        passedAt = Math.max(passedAt, this.#decidedAt(round, owner, member, REACH));
        for (; next < FIRST_ROUND + count && this.#orders(round, owner, next, member); next++) {
          // The block has the commands that arrived since the member's previous block.
          const from = this.#madeAt(next - 1, member);
          const to = this.#madeAt(next, member);
          total += (to - from) * (passedAt - (from + to) / 2);
          length += to - from;
        }
      }
    }
    return length === 0 ? 0 : total / length;
  }

  /** Whether the history of the owner's block in `slotRound` has the author's block of `round`. */
  #orders(slotRound: Round, owner: number, round: Round, author: number): boolean {
    if (owner === author) return round <= slotRound;
    return round < slotRound && this.#arrivesAt(round, author, owner) <= this.#madeAt(slotRound, owner);
  }

  /** Returns the time at which the member can decide a slot: by the votes of a quorum, or together with a later anchor. */
  #decidedAt(round: Round, owner: number, member: number, anchors: number): number {
    const direct = this.#byQuorum((voter) => {
      const vote = this.#voteRound(round, owner, voter);
      return vote === NEVER ? NEVER : this.#arrivesAt(vote, voter, member);
    });
    const anchorRound = round + 2 * this.#committee.window;
    const anchor = this.#orderOf(anchorRound)[0]!;
    const arrival = this.#arrivesAt(anchorRound, anchor, member);
    if (direct <= arrival || anchors === 0) return Math.min(direct, arrival);
    return Math.min(direct, this.#decidedAt(anchorRound, anchor, member, anchors - 1));
  }

  /** Returns the round of the block with which the voter votes for the author's block. */
  #voteRound(round: Round, author: number, voter: number): Round {
    const { window } = this.#committee;
    if (voter === author) return round;
    const arrival = this.#arrivesAt(round, author, voter);
    for (let vote = window === 1 ? round : round + 1; vote <= round + window; vote++)
      if (arrival <= this.#madeAt(vote, voter)) return vote;
    return NEVER;
  }

  /** Returns after how many rounds a quorum has voted for a block. Votes that arrive after the anchor that counts them are left out. */
  #ageOf(round: Round, author: number): Round {
    const countedAt = this.#madeAt(round + 2 * this.#committee.window + 1, author);
    const voted = this.#byQuorum((voter) => {
      const vote = this.#voteRound(round, author, voter);
      return vote !== NEVER && this.#arrivesAt(vote, voter, author) <= countedAt ? vote : NEVER;
    });
    return Math.max(1, voted - round);
  }

  /** Returns the members whose blocks are in time in most rounds, and further ones if these have too little stake. */
  #findOwners(): readonly number[] {
    const { stakes, thresholds, window } = this.#committee;
    const credits = stakes.map(() => 0);
    for (let round = FIRST_ROUND; round < FIRST_ROUND + roundsFor(stakes.length); round++) {
      const ages = stakes.map((_, author) => this.#ageOf(round, author));
      const usual = this.#byQuorum((author) => ages[author]!);
      const ageMax = Math.min(window, usual + Math.ceil(window / 4));
      for (const [author, age] of ages.entries()) credits[author]! += age <= ageMax ? 1 : -1;
    }
    // Of equally late members, the most central one is taken, so that the result does not depend on their order.
    const distances = this.#delays.map((row) => row.reduce((sum, delay) => sum + delay, 0));
    const owners: number[] = [];
    let stake = 0;
    for (const member of [...stakes.keys()].sort(
      (a, b) => credits[b]! - credits[a]! || distances[a]! - distances[b]!,
    )) {
      if (credits[member]! <= 0 && stake >= activeStakeMin(thresholds)) break;
      owners.push(member);
      stake += stakes[member]!;
    }
    return owners.sort((a, b) => a - b);
  }

  /** Returns the owners in the order of their slots. With a window, the engine rotates them more slowly, which gives the same mean. */
  #orderOf(round: Round): readonly number[] {
    const first = (round >> 1) % this.owners.length;
    return [...this.owners.slice(first), ...this.owners.slice(0, first)];
  }

  #arrivesAt(round: Round, author: number, member: number): number {
    return this.#madeAt(Math.max(0, round), author) + this.#delays[author]![member]!;
  }

  #madeAt(round: Round, member: number): number {
    if (this.#committee.window > 1) return round * ROUND_MS;
    while (this.#made.length <= round) this.#made.push(this.#makeRound(this.#made.length));
    return this.#made[round]![member]!;
  }

  /** Returns the times of the blocks of the next round, if only one round is open. */
  #makeRound(round: Round): readonly number[] {
    const { stakes } = this.#committee;
    const allowed = stakes.map((_, member) =>
      Math.max(
        this.#madeAt(round - 1, member) + Math.max(this.#shortestRound, this.#delays[member]![member]!),
        this.#byQuorum((author) => this.#arrivesAt(round - 1, author, member)),
      ),
    );
    // A member waits a little for the other blocks of the previous round, so that it can vote for them.
    const waited = allowed.map((time, member) => {
      const awaited = stakes.map((_, author) =>
        this.#arrivesAt(round - 1 - RECENT_ROUNDS, author, member) <= time
          ? this.#arrivesAt(round - 1, author, member)
          : time,
      );
      const patience = Math.max(BATCH_MS_MIN, WAIT_SHARE * this.#byQuorum((author) => this.#delays[author]![member]!));
      return Math.min(time + patience, Math.max(time, ...awaited));
    });
    // That wait ends when a quorum has made the new round.
    return waited.map((time, member) => {
      const overtaken = this.#byQuorum((author) => waited[author]! + this.#delays[author]![member]!);
      return Math.max(allowed[member]!, Math.min(time, overtaken));
    });
  }

  #byQuorum(timeOf: (member: number) => number): number {
    return whenReached(this.#committee.stakes, this.#committee.thresholds.quorum, timeOf);
  }
}
