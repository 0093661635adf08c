// The blocks that this member makes, and the commands in them until a commit orders them.
//
//   made ──► durable ──► crash mode: offered to the block manager
//                   └──► Byzantine mode: proposed ──► certified, and offered to the block manager
//                                                └──► withdrawn
//
// An own block counts for no member, this one included, until it is durable. Then it enters the DAG as every other block does, so
// all members derive the same parents from its header.
//
// Commands are applied in the order of their submission, or fail. So later commands wait while it is uncertain whether
// an earlier block will be ordered.
import { equalBytes, invariant, type Millis, type Round } from "@quorate/core";
import { type Block, isProposal } from "../dag/block.ts";
import type { Tracer } from "../trace-events.ts";
import type { PayloadSource } from "./submissions.ts";

/** How the next own block relates to the earlier ones. */
export type Chain =
  /** The next block follows the newest one. */
  | { readonly kind: "intact" }
  /** The block log may lack own blocks. The member makes and signs no block. */
  | { readonly kind: "unknown" }
  /** The next block carries the flag `recovered`, and has at least this round. */
  | { readonly kind: "broken"; readonly roundMin: Round };

const INTACT: Chain = { kind: "intact" };
/** With long round trips, the horizon takes minutes to pass a withdrawn block. Its commands fail after this time. */
const WITHDRAWN_MS_MAX = 5000;

export class OwnBlocks {
  readonly #submissions: PayloadSource;
  readonly #trace: Tracer;
  #chain: Chain = INTACT;
  #round: Round = 0;
  #durableRound: Round = 0;
  #newest: Block | undefined;
  /** Blocks that wait for a sync, oldest first. */
  #written: Block[] = [];
  #proposed: Block | undefined;
  /** Rounds of withdrawn blocks, and until when their tickets wait. Oldest first. */
  readonly #withdrawn: { readonly round: Round; readonly until: Millis }[] = [];
  /** Blocks whose tickets wait, and that no commit has ordered. */
  #unordered: Block[] = [];
  #isLogShort = false;

  constructor(submissions: PayloadSource, trace: Tracer) {
    this.#submissions = submissions;
    this.#trace = trace;
  }

  get chain(): Chain {
    return this.#chain;
  }

  /** Round of the newest own block, durable or not. */
  get round(): Round {
    return this.#round;
  }

  /** Round of the newest own block that is durable. */
  get durableRound(): Round {
    return this.#durableRound;
  }

  /** The newest own block, if this replica has it. */
  get newest(): Block | undefined {
    return this.#newest;
  }

  /** The least time stamp of the next block. A block may have been withdrawn because its stamp was too far ahead. */
  get timeMin(): Millis {
    return this.#chain.kind === "intact" ? (this.#newest?.time ?? 0) : 0;
  }

  /** Byzantine mode: the durable block that waits for its certificate. */
  get proposed(): Block | undefined {
    return this.#proposed;
  }

  /** Whether blocks wait for a sync. */
  get isWriting(): boolean {
    return this.#written.length > 0;
  }

  /** Whether this member needs more rounds: for its first block after a broken chain, or to order its commands. */
  get needsRounds(): boolean {
    return this.#chain.kind === "broken" || this.#unordered.length > 0;
  }

  /** Whether the next block may carry commands: no earlier ones wait in a block that is withdrawn or below the horizon. */
  takesCommands(horizon: Round): boolean {
    const round = this.#unordered[0]?.round;
    return round === undefined || (round > horizon && !this.#unordered.some(this.#isWithdrawn));
  }

  readonly #isWithdrawn = (block: Block): boolean => this.#withdrawn.some(({ round }) => round === block.round);

  /** Whether another member has an own block that the block log lacks, and no recovery has begun yet. */
  get isLogShort(): boolean {
    return this.#isLogShort;
  }

  /** Adds a new own block. The chain is then intact. */
  made(block: Block): void {
    invariant(block.round > this.#round, "rule 1: the rounds of own blocks must increase");
    this.#chain = INTACT;
    this.#round = block.round;
    this.#newest = block;
    this.#written.push(block);
    if (block.tickets !== undefined) this.#unordered.push(block);
  }

  /** Removes and returns the blocks up to this round, which a sync has made durable. */
  synced(upTo: Round): readonly Block[] {
    const later = this.#written.findIndex(({ round }) => round > upTo);
    const durable = this.#written.splice(0, later < 0 ? this.#written.length : later);
    // In Byzantine mode, other members may get the certificate first, and count on the block before this member does.
    this.#durableRound = Math.max(this.#durableRound, durable.at(-1)?.round ?? 0);
    return durable;
  }

  /** Byzantine mode: a durable block waits for its certificate, unless a recovery has begun since the block was made. */
  propose(block: Block): void {
    if (this.#chain.kind === "intact") this.#proposed = block;
  }

  /** Records that an own block of this round exists, for example in the block log of an earlier start. */
  found(round: Round, block?: Block): void {
    this.#durableRound = Math.max(this.#durableRound, round);
    if (round < this.#round) return;
    this.#round = round;
    this.#newest = block ?? this.#newest;
  }

  /** Call it after the block log is read. If the newest block is a proposal, it waits for its certificate again. */
  resume(): void {
    const newest = this.#newest;
    if (newest?.round === this.#round && isProposal(newest.bytes!)) this.propose(newest);
  }

  /** Takes another member's report that it has an own block of this round. */
  reported(round: Round): void {
    const chain = this.#chain;
    // After a broken chain, an earlier block does no harm if the next one lies two rounds above it (safety.md, rule 4).
    if (chain.kind !== "unknown" && round > (chain.kind === "broken" ? chain.roundMin - 2 : this.#round))
      this.#isLogShort = true;
  }

  /** An own block entered the DAG: after its sync or its certificate, from the block log, or from another member. */
  accepted(block: Block): void {
    if (block.round === this.#proposed?.round) this.#proposed = undefined;
    if (this.#isWithdrawn(block)) this.#trace("withdrawn-certified", { round: block.round });
    // A certified block is another object than its proposal.
    const at = this.#unordered.findIndex(({ round }) => round === block.round);
    const made = this.#unordered[at];
    if (made !== undefined && made !== block && equalBytes(made.digest, block.digest)) {
      block.tickets = made.tickets;
      made.tickets = undefined;
      this.#unordered[at] = block;
    }
    this.reported(block.round);
    this.found(block.round, block);
  }

  /** Call it when the block log may lack own blocks. */
  becomeUnknown(): void {
    this.#chain = { kind: "unknown" };
    this.#isLogShort = false;
    this.#proposed = undefined;
  }

  /** The next block may leave out earlier ones. Members sign such a block only two rounds above the last one. */
  becomeBroken(roundMin: Round): void {
    this.#chain = { kind: "broken", roundMin: Math.max(roundMin, this.#round + 2) };
  }

  /**
   * Byzantine mode: withdraws the proposal. Members may have signed it, so it can still be certified and ordered. Its commands stay
   * with it until it is ordered or below the horizon.
   */
  withdraw(roundMin: Round, now: Millis): void {
    invariant(this.#proposed !== undefined, "only a proposal can be withdrawn");
    const { round } = this.#proposed;
    this.#proposed = undefined;
    this.#withdrawn.push({ round, until: now + WITHDRAWN_MS_MAX });
    this.becomeBroken(roundMin);
    this.#trace("proposal-withdrawn", { round });
  }

  /**
   * Call it after the committer has advanced. Resubmits or fails the commands of blocks that were not ordered in time.
   */
  advanced(horizon: Round, now: Millis): void {
    this.submitAgain(horizon);
    while (this.#withdrawn[0] !== undefined && this.#withdrawn[0].until <= now) {
      const { round } = this.#withdrawn.shift()!;
      const at = this.#unordered.findIndex((block) => block.round === round);
      if (at >= 0) this.#fail(this.#unordered.splice(at, 1), "unknown");
    }
  }

  /**
   * Resubmits the commands of own blocks at or below the horizon. If later own commands were ordered first, the earlier
   * commands fail instead. While later own commands can still be ordered, the earlier commands wait.
   *
   * No commit can order a block at or below the horizon (safety.md, rule 22). Above it, a late commit could still order the first
   * block, and the commands would be applied twice.
   */
  submitAgain(horizon: Round): void {
    const unordered = this.#unordered;
    if (unordered.length === 0) return;
    const passed = unordered.splice(0, unordered.findLastIndex(({ inCommittedHistory }) => inCommittedHistory) + 1);
    for (const block of passed) {
      if (block.inCommittedHistory) continue;
      this.#fail([block], block.round <= horizon ? "not-applied" : "unknown");
      this.#trace("commands-overtaken", { round: block.round, commands: block.commands });
    }
    if (unordered.length === 0 || unordered.at(-1)!.round > horizon) return;
    for (const block of unordered.splice(0).reverse()) {
      this.#submissions.again(block.payload, block.tickets!);
      block.tickets = undefined;
      this.#trace("commands-resubmitted", { round: block.round, commands: block.commands });
    }
  }

  /** Removes the blocks whose tickets wait, and that no commit has ordered. */
  takeUnordered(): readonly Block[] {
    return this.#unordered.splice(0);
  }

  /** Fails all tickets, because this replica will not learn their result. `ordered`: blocks of commits that are not applied. */
  abandon(ordered: readonly Block[]): void {
    this.#fail([...ordered, ...this.#unordered.splice(0)], "unknown");
  }

  #fail(blocks: readonly Block[], outcome: "not-applied" | "unknown"): void {
    for (const block of blocks) {
      if (block.tickets === undefined) continue;
      for (const ticket of block.tickets) ticket.fail(outcome);
      this.#submissions.abandoned(block.payload.length);
      block.tickets = undefined;
    }
  }
}
