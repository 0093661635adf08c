// What servers, links and the owner of a replica call. `createRuntime` makes the implementation.
import type { AuthorIndex, CommitIndex, Millis, Round } from "@quorate/core";
import type { GraphRound } from "./dag/graph.ts";
import type { Divergence } from "./order/divergence.ts";
import type { LogRecord, Read, Ticket } from "./ports.ts";

/**
 * Whether the replica serves clients now. This is the only place where that is decided.
 *
 * - `ready`: commands and linearizable reads are accepted.
 * - `no-quorum`: too few members are connected.
 * - `recovering`: the replica lost its disk, or takes over a state from another member.
 * - `overloaded`: too many commands wait. Reads are accepted.
 * - `diverged`: the log or the state differs from that of the other members; see `RuntimeStatus.divergence`.
 * - `stopped`: the runtime has not been started, or it has been stopped.
 */
export type Availability = "ready" | "no-quorum" | "recovering" | "overloaded" | "diverged" | "stopped";

/** How a replica starts. */
export interface Start {
  /** All records of the log in order, also when it is empty. */
  readonly records: Iterable<LogRecord>;
  /**
   * True if the member may have made blocks that this log does not hold: the disk was lost or replaced. False for a member
   * that never ran before. With true, the replica first asks the others what it must know.
   */
  readonly lostDisk: boolean;
}

/** Plain counters, read when metrics are collected. They never decrease. */
export interface Counters {
  turns: number;
  syncs: number;
  frames: number;
  ownBlocks: number;
  blocks: number;
  commits: number;
  commands: number;
  reads: number;
  fetches: number;
}

export interface RuntimeStatus {
  readonly availability: Availability;
  /** The replica takes over a state from another member. */
  readonly isRestoring: boolean;
  /** Defined while the availability is `diverged`. */
  readonly divergence: Divergence | undefined;
  /** Round of the newest own block. */
  readonly round: Round;
  /** Round of the first slot that is not passed. */
  readonly undecidedRound: Round;
  /** Rounds that honest members have and this one lacks. Commands wait until it has them. */
  readonly roundsBehind: Round;
  readonly commitIndex: CommitIndex;
  readonly logTime: Millis;
  readonly waitingBytes: number;
  readonly members: readonly MemberStatus[];
}

export interface MemberStatus {
  readonly linked: boolean;
  /** Newest round that was received from the member. */
  readonly round: Round;
  readonly ownsSlots: boolean;
  /** The member sent a false signature. Nothing of it is read until this replica restarts. */
  readonly isIgnored: boolean;
  /** Byzantine mode: how often the member proposed another block than the one that this replica had signed in the round. */
  readonly equivocations: number;
  /** The member lost its disk, and makes no blocks until it knows enough. */
  readonly recovers: boolean;
  /** The member's wall clock minus the local one, in milliseconds; undefined until it is measured. */
  readonly clockOffset: Millis | undefined;
  /** Undefined until it is measured. */
  readonly roundTripMs: Millis | undefined;
}

/**
 * Where servers write commands: straight into the next block, so that their bytes are copied once. Call `begin`, write the
 * command to `buffer` from the returned offset, then call `end`. `buffer` may be another object after each `begin`.
 */
export interface CommandWriter<T extends Ticket> {
  /** Size of the largest command. */
  readonly bytesMax: number;
  readonly buffer: Uint8Array;
  /** Makes room for a command of at most so many bytes. Returns its offset, or -1 if the command is refused. */
  begin(bytesMax: number): number;
  /** Adds the command that ends before this offset. */
  end(offset: number, ticket: T): void;
}

export interface Runtime<T extends Ticket = Ticket> {
  readonly availability: Availability;
  /** Log time after the last commit. */
  readonly logTime: Millis;
  /** The log time that a commit would have now. Use it instead of the local wall clock, which may be wrong. */
  readonly time: Millis;
  /** How far `time` is ahead of the members' wall clocks after a jump; otherwise 0. */
  readonly aheadMs: Millis;
  readonly commands: CommandWriter<T>;
  readonly counters: Readonly<Counters>;

  /** Begins with the content of the log. Links may come up before or after; frames that arrive too early are dropped. */
  start(start: Start): void;
  /** Stops for good. Fails all tickets and reads that wait. */
  stop(): void;

  /** Adds a command whose bytes are complete. Fails the ticket at once if commands are refused now. */
  submit(command: Uint8Array, ticket: T): void;
  /** Begins a linearizable read. Reads that begin in one turn share one request to the other members. */
  read(read: Read): void;
  /**
   * Makes log time reach a deadline that `time` has passed. For a reader that finds a key expired by `time` and not yet by
   * log time.
   */
  advanceTime(until: Millis): void;

  linkUp(member: AuthorIndex): void;
  linkDown(member: AuthorIndex): void;
  /** Takes a frame as the other member sent it. The bytes must not change afterwards. */
  receive(from: AuthorIndex, frame: Uint8Array): void;

  /** The state machine's state is durable up to this commit: older parts of the log may be forgotten. */
  stateDurable(index: CommitIndex): void;
  status(): RuntimeStatus;
  /** The rounds from `from` on, as far as they are in memory. For displays. */
  graph(from: Round): readonly GraphRound[];
  /** Number of other members whose newest known block has this block in its history. */
  witnesses(round: Round, author: AuthorIndex): number;
}
