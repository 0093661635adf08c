// The rules that all members of an epoch share, and the settings of each replica.
import {
  type AuthorIndex,
  type CommitIndex,
  type Committee,
  DEFAULT_LIMITS,
  type Digest,
  type Level,
  type Millis,
  type Round,
} from "@quorate/core";

/** Rules of the log. All members of an epoch must use the same values. */
export interface Rules {
  /** A commit orders blocks of at most this many rounds below its anchor (`D` in the protocol). */
  readonly gcDepth: Round;
  /** A member takes a block of another member as a parent at most this many rounds later (`W`). At most half of `gcDepth`. */
  readonly weakDepth: Round;
  /** Bytes of the commands of one block, their lengths included. */
  readonly payloadBytesMax: number;
  /** A member loses its slots after this number of counted rounds in which its block was late. */
  readonly slotDrop: number;
  /** A member regains its slots after this number of counted rounds in which its block was in time. */
  readonly slotRegain: number;
  /** Commits between two checkpoints. */
  readonly checkpointCommits: number;
  /** An anchor above this round ends the epoch, because rounds end at 2^31. */
  readonly epochRounds: Round;
}

/** The rules of a cluster whose genesis has the default limits. The simulator uses the same ones. */
export const DEFAULT_RULES: Rules = {
  gcDepth: DEFAULT_LIMITS.gcDepth,
  weakDepth: DEFAULT_LIMITS.weakDepth,
  payloadBytesMax: DEFAULT_LIMITS.payloadBytesMax,
  slotDrop: 8,
  slotRegain: 128,
  checkpointCommits: DEFAULT_LIMITS.checkpointCommits,
  epochRounds: 2 ** 30,
};

/** Local settings. Members may differ in them. */
export interface Tuning {
  /**
   * Limit for the bytes of own commands that are not committed. Above it, the replica refuses commands. The default is
   * small, so that a slow machine commits the commands before their clients time out.
   */
  readonly waitingBytesMax: number;
  /** Bytes of blocks that stay in memory. Older ones are read from the block log when a member asks for them. */
  readonly blockBytesMax: number;
  /** Interval of keep-alives on idle links. */
  readonly keepAliveMs: Millis;
  /** Bytes of one part of an answer to a member that is behind. An answer has up to eight parts. */
  readonly bulkBytesMax: number;
  /** Bytes of blocks that this replica reads and sends in a second for one member that is behind. */
  readonly answerBytesPerSecond: number;
  /** Byzantine mode: bytes of commands that a member may put into blocks at once, above its share of `StateMachine.bytesPerSecond`. */
  readonly payloadBurstBytes: number;
  /** The lowest such share. */
  readonly payloadBytesPerSecondMin: number;
  /** The size of the chunks in which this replica asks for a snapshot; at most 1 MiB. */
  readonly chunkBytes: number;
  /** Bytes of snapshots that this replica sends in a second, to all receivers together. */
  readonly snapshotBytesPerSecond: number;
  /** The replica takes no part in an epoch with a lower Byzantine bound, and takes no state or commit under its rule. */
  readonly byzantineMin: number;
  /** Bytes by which the block log may grow while a replica takes a snapshot, besides the bytes that were scanned and sent for it. */
  readonly retainedBytesMax: number;
  /** Memory for the recent commits while a learner or a late member has a link. */
  readonly followedBytesMax: number;
  /** An observer with feeders asks the members at this interval, because a removed feeder could hide its removal. */
  readonly feederCheckMs: Millis;
}

export const DEFAULT_TUNING: Tuning = {
  waitingBytesMax: 4 * 1024 * 1024,
  blockBytesMax: 64 * 1024 * 1024,
  keepAliveMs: 1000,
  bulkBytesMax: 1024 * 1024,
  answerBytesPerSecond: 128 * 1024 * 1024,
  payloadBurstBytes: 24 * 1024 * 1024,
  payloadBytesPerSecondMin: 256 * 1024,
  chunkBytes: 256 * 1024,
  snapshotBytesPerSecond: 128 * 1024 * 1024,
  byzantineMin: 0,
  retainedBytesMax: 1024 * 1024 * 1024,
  followedBytesMax: 256 * 1024 * 1024,
  feederCheckMs: 300_000,
};

export interface EngineOptions {
  readonly committee: Committee;
  readonly self: AuthorIndex;
  readonly rules: Rules;
  readonly tuning: Tuning;
  /**
   * The feature level with which the epoch began. A rule of the engine may change only with this level, because a member
   * orders commits before it has applied a raise.
   */
  readonly level?: Level;
  /** Undefined in epoch 0. */
  readonly origin?: Origin | undefined;
}

/** The last commit of the epoch before, and the digest of the state after it. */
export interface Origin {
  readonly index: CommitIndex;
  readonly time: Millis;
  readonly digest: Digest;
}
