// The ports of the runtime: a block log, links, an event loop with clocks, and a state machine.
//
// Production, the simulator and tests implement these interfaces; the runtime is the same in all of them. No port may call
// the runtime back from inside one of these methods, except where the method says so.
import type { AuthorIndex, CommitIndex, Digest, Millis, Round } from "@quorate/core";
import type { Tracer } from "./trace-events.ts";

/** Plain counters, read when metrics are collected. They never decrease. */
export interface Counters {
  iterations: number;
  syncs: number;
  frames: number;
  ownBlocks: number;
  blocks: number;
  commits: number;
  commands: number;
  reads: number;
  fetches: number;
  /** Checks of signatures for blocks. */
  checks: number;
}

/** The event loop and its clocks. */
export interface Loop {
  /** Monotonic time in milliseconds, with fractions. Used for waiting. */
  now(): Millis;
  /** Wall clock time in milliseconds. It may be wrong and it may jump. */
  wall(): Millis;
  /** Calls `run` once, after the loop has read the available input. */
  defer(run: () => void): void;
  /** Calls `run` at this time of `now()` or soon after it. Replaces the previous call; `Infinity` cancels it. */
  wakeAt(time: Millis, run: () => void): void;
  /** Lets other processes that wait for this processor run first. No input arrives meanwhile. */
  yieldProcessor?(): void;
}

/** One record of the block log. */
export interface LogRecord {
  /** Positions increase with each record. They need not be consecutive. */
  readonly position: number;
  /** The record may be deleted after `forget` of this round. */
  readonly round: Round;
  readonly bytes: Uint8Array;
}

/**
 * The block log: an append-only sequence of records. It reports no errors to the runtime. If the disk fails, the owner stops the replica,
 * and the block log calls no further callback.
 */
export interface BlockLog {
  /** Appends a record and returns its position. The bytes do not change afterwards; the block log may keep them. */
  append(round: Round, bytes: Uint8Array): number;
  /**
   * Makes all records appended so far durable, then calls `done`. `done` may run before `sync` returns. A runtime calls
   * `sync` again only after `done`, but the runtime of the next epoch may call it earlier.
   */
  sync(done: () => void): void;
  /** The position from which all records of rounds above this one can be read; undefined if some are deleted. */
  find(above: Round): number | undefined;
  /** Reads records in order from a position: at least one if there is one, then up to `bytesMax`. */
  read(position: number, bytesMax: number, done: (records: readonly LogRecord[]) => void): void;
  /** Allows the block log to delete the records of this round and below. */
  forget(round: Round): void;
}

/**
 * `blocks` carries the frames of current rounds. `bulk` carries catch-up and snapshots, and must not delay `blocks`.
 */
export type Channel = "blocks" | "bulk";

/** Links to the other members. The identity of the sender is authenticated. */
export interface Links {
  /**
   * Queues a frame. The bytes do not change afterwards. Frames of one channel arrive whole and in order; if a frame is lost,
   * the link goes down and comes up again (`Runtime.linkDown`, `Runtime.linkUp`). If members may be Byzantine, the link must
   * also go down when too much is queued for a member that does not read.
   *
   * A link joins two processes. A frame that is queued for one link must never arrive on a later one, because barriers and recoveries
   * assume that each answer belongs to a request of this process.
   */
  send(to: AuthorIndex, channel: Channel, frame: Uint8Array): void;
  /** Ends an iteration: writes all queued frames, one write for each connection. */
  flush(): void;
}

/** A command of a local client that waits for its result. The state machine answers it when the command is applied. */
export interface Ticket {
  /** Byzantine mode: a block carries the command, so other members see it whether or not that block is ordered. */
  proposed?(): void;
  /** The command gets no reply. `unknown`: it may have been applied, or may still be. */
  fail(outcome: "not-applied" | "unknown"): void;
}

/**
 * Lets a server write a command directly into the next block, so that its bytes are copied once. Call `begin`, write
 * the command to `buffer` at the returned offset, then call `end`. Each `begin` may replace `buffer`.
 */
export interface CommandWriter<T extends Ticket> {
  /** Size of the largest command. */
  readonly bytesMax: number;
  readonly buffer: Uint8Array;
  /** Reserves `bytesMax` bytes for a command. Returns their offset, or -1 if the command is refused. */
  begin(bytesMax: number): number;
  /** Adds the command that ends before this offset. */
  end(offset: number, ticket: T): void;
}

/** A local client's linearizable read. Exactly one of the methods is called, once. */
export interface Read {
  /** The state machine reflects every write that was acknowledged before the read began. Answer now. */
  ready(): void;
  fail(): void;
}

/** A block of a commit. */
export interface CommittedBlock<T extends Ticket = Ticket> {
  readonly author: AuthorIndex;
  readonly round: Round;
  /** The author's time stamp. It may be later than the commit's time. */
  readonly time: Millis;
  /** How far that time was ahead of the wall clocks after a jump of log time; otherwise 0. */
  readonly aheadMs: Millis;
  readonly commands: number;
  /** The commands in order, each after its length; see `commandEnd`. */
  readonly payload: Uint8Array;
  /** For blocks that this replica made since it started: the ticket of each command, in order. */
  readonly tickets: readonly T[] | undefined;
}

/** One step of the replicated log. Equal on all replicas, except for the tickets. */
export interface Commit<T extends Ticket = Ticket> {
  readonly index: CommitIndex;
  /** Log time. Never decreases from commit to commit. */
  readonly time: Millis;
  /** Digest of the log up to this commit. Seeds random choices of the state machine. */
  readonly digest: Digest;
  /** The epoch has used its rounds, so the state machine must end it with this commit. */
  readonly endsEpoch: boolean;
  readonly blocks: readonly CommittedBlock<T>[];
}

/** A view of the state that later commits do not change. */
export interface StateSnapshot {
  /**
   * The entries from this key on, in the order of their keys. An entry is its key and its value, each after its length. A piece has
   * one or more whole entries.
   */
  piecesFrom(key: Uint8Array): Iterable<Uint8Array>;
  close(): void;
}

/** A state that arrives from another member. The present state stays in use until `finish`. */
export interface StateRestore {
  /** Returns false if the restore has failed, for example on a full disk. `finish` then reports that. */
  write(piece: Uint8Array): boolean;
  /** Replaces the state durably, and returns false if the pieces do not form the state with this digest. */
  finish(index: CommitIndex, digest: Digest): boolean;
  abort(): void;
}

/**
 * `working`: the commit is partly applied and continues in a later iteration, so that it does not block the replica.
 * `waiting`: too much of the state is not durable; the runtime tries again after `Runtime.stateDurable`.
 */
export type Progress = "done" | "working" | "waiting";

export interface StateMachine<T extends Ticket = Ticket> {
  /** The last commit that the state reflects; 0 for an empty state. */
  readonly index: CommitIndex;
  /** Log time at which the state changes by itself (expiry, timers); `Infinity` if it does not. */
  readonly nextDeadline: Millis;
  /** Byzantine mode: bytes of commands that all members together may write in a second. Undefined: any number. */
  readonly bytesPerSecond?: number | undefined;
  /** The state includes the last commit of the epoch. The runtime discards later commits. */
  readonly isSealed?: boolean;
  /** The counters of an earlier build decide in the next commit, so that commit needs a voucher (`order/vouchers.ts`). */
  readonly lacksCounts?: boolean;
  /** The last commit in which a counter has stopped a unit of work or raised its cost; 0 if there is none. */
  readonly counterDecidedAt?: CommitIndex;
  /** Applies the next commit and answers its tickets. Unless it is `done`, call it again with the same commit. */
  apply(commit: Commit<T>): Progress;
  /** Digest of the state and of the commits that led to it. Detects divergence and verifies snapshots. */
  digest(): Digest;
}

/**
 * Signatures, for committees with Byzantine members. `hash` must include a value that is unique to the cluster, such as
 * the hash of the genesis. Otherwise a signature would be valid in another cluster with the same keys.
 */
export interface Crypto {
  /** A collision-resistant hash of 32 bytes. */
  hash(bytes: Uint8Array): Uint8Array;
  /** Signs with this replica's own key. */
  sign(digest: Uint8Array): Uint8Array;
  verify(member: AuthorIndex, digest: Uint8Array, signature: Uint8Array): boolean;
}

export interface Ports<T extends Ticket = Ticket> {
  readonly loop: Loop;
  readonly blockLog: BlockLog;
  readonly links: Links;
  readonly machine: StateMachine<T>;
  /** Required if members may be Byzantine, and not used otherwise. */
  readonly crypto?: Crypto;
  /** The runtime adds to these counters. Default: new ones. */
  readonly counters?: Counters;
  /** Called with the payload of each accepted block that has commands. A commit will probably contain it soon. */
  readonly accepted?: ((payload: Uint8Array) => void) | undefined;
  /** Called when `Runtime.needsState` has changed. */
  needChanged?(): void;
  /** Called each time that the engine takes a rare path. */
  readonly trace?: Tracer;
}
