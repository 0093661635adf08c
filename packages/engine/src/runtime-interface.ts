// The interface of the runtime for servers, links and the owner of a replica. `createRuntime` implements it.

import type { AuthorIndex, CommitIndex, Millis, Round } from "@quorate/core";
import type { CommitPoint, EngineCommit } from "./order/commit.ts";
import type { Divergence } from "./order/divergence.ts";
import type { GraphRound } from "./order/graph.ts";
import type { CommandWriter, Counters, LogRecord, Read, Ticket } from "./ports.ts";
import type { OwnCommands } from "./propose/submissions.ts";

/**
 * Whether the replica serves clients now. This is the only place where that is decided.
 *
 * - `ready`: commands and linearizable reads are accepted.
 * - `no-quorum`: too few members are connected.
 * - `recovering`: the replica lost its disk, or restores a snapshot.
 * - `overloaded`: too many commands wait. Reads are accepted.
 * - `diverged`: the log or the state differs from that of the other members; see `RuntimeStatus.divergence`.
 * - `removed`: the replica is no member any more.
 * - `stopped`: the runtime has not been started, or it has been stopped.
 */
export type Availability = "ready" | "no-quorum" | "recovering" | "overloaded" | "diverged" | "removed" | "stopped";

/** The commands and reads that move from one runtime to the next. */
export interface Unfinished<T extends Ticket> {
  /** In the order of their submission. */
  readonly commands: readonly OwnCommands<T>[];
  readonly reads: readonly Read[];
}

/** How a replica starts. */
export interface Start<T extends Ticket = Ticket> {
  /** All records of the block log in order, also when it is empty. */
  readonly records: readonly LogRecord[];
  /**
   * True if the disk was lost or replaced, so the block log may lack own blocks. The replica then begins with a recovery.
   * False for a member that never ran before.
   */
  readonly lostDisk: boolean;
  /** The position of a snapshot that has replaced the state since the block log was written. */
  readonly restored?: CommitPoint | undefined;
  /** What the runtime of the epoch before has left. Clients then wait for the other members instead of being refused. */
  readonly unfinished?: Unfinished<T> | undefined;
  /** Called when the block log is read, and the runtime takes frames. */
  begun?(): void;
}

export interface RuntimeStatus {
  readonly availability: Availability;
  /** The replica restores a snapshot of another member. */
  readonly isRestoring: boolean;
  /** Defined while the availability is `diverged`. */
  readonly divergence: Divergence | undefined;
  /** Round of the newest own block. */
  readonly round: Round;
  /** An own block waits for a sync of the block log. */
  readonly isWriting: boolean;
  /** Round of the first slot that the committer has not passed. */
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
  /** The member sent a false signature. This replica drops all frames of the member until it restarts. */
  readonly isIgnored: boolean;
  /** The last comparison of digests has shown that the member has another log or state. */
  readonly hasOtherState: boolean;
  /** Byzantine mode: how often the member proposed another block than the one that this replica had signed in the round. */
  readonly equivocations: number;
  /** The member lost its disk, and makes no blocks until its recovery ends. */
  readonly recovers: boolean;
  /** The member's wall clock minus the local one, in milliseconds; undefined until it is measured. */
  readonly clockOffset: Millis | undefined;
  /** Undefined until it is measured. */
  readonly roundTripMs: Millis | undefined;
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
  /** The position of the state; undefined while a commit is partly applied, or the state is ahead of the committer. */
  readonly statePoint: CommitPoint | undefined;
  /** The state may differ from that of the other members. */
  readonly isDoubtful: boolean;
  /** An honest member has deleted blocks that this replica needs. */
  readonly needsState: boolean;
  /** A snapshot helps only if it includes this commit. After a restart, the state may be ahead of the committer. */
  readonly stateIndexMin: CommitIndex;

  /**
   * Starts with the records of the block log. Links may come up at any time; frames that arrive before the start are dropped.
   */
  start(start: Start<T>): void;
  /** Stops permanently, and fails all waiting tickets and reads. */
  stop(): void;
  /** Stops permanently, and returns what waits. `commits` are decided but not applied. */
  handOver(): Unfinished<T> & { readonly commits: readonly EngineCommit[] };

  /** Adds a command whose bytes are complete. Fails the ticket at once if commands are refused now. */
  submit(command: Uint8Array, ticket: T): void;
  /** Begins a linearizable read. Reads that begin in one iteration share one request to the other members. */
  read(read: Read): void;
  /**
   * Requests a commit whose log time is at least `until`. A read needs it if a key has expired by `time`, but not by
   * log time.
   */
  advanceTime(until: Millis): void;

  linkUp(member: AuthorIndex): void;
  linkDown(member: AuthorIndex): void;
  /** Takes a frame of another member. The bytes must not change afterwards. */
  receive(from: AuthorIndex, frame: Uint8Array): void;

  /** While the owner copies a snapshot, the runtime fetches no rounds and refuses clients. */
  setCopying(isCopying: boolean): void;
  /** A snapshot of this commit has replaced the state. `keepers` keep the blocks since then for `keptMs`. */
  restored(point: CommitPoint, keepers: readonly AuthorIndex[], keptMs: Millis): void;
  /** Reports that the state is durable up to this commit. The block log may then delete older records. */
  stateDurable(index: CommitIndex): void;
  status(): RuntimeStatus;
  /** The rounds in memory, starting at `from`. For displays. */
  graph(from: Round): readonly GraphRound[];
  /** Number of other members whose newest known block has this block in its history. */
  witnesses(round: Round, author: AuthorIndex): number;
}
