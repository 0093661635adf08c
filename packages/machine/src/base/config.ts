// Limits of the machine. They decide which commands are rejected, so they must be equal on all replicas. They are part
// of the committed configuration.

import { DEFAULT_LIMITS, invariant, type Limits, WORDS_MAX } from "@quorate/core";
import { ALLOCATION_MAX } from "@quorate/counters";

export interface MachineConfig {
  /** The maximum size of one command in the log. Commands that are larger than a block arrive in parts. */
  readonly commandBytesMax: number;
  /** The maximum total size of the stored parts of large commands that are not complete yet. */
  readonly partBytesMax: number;
  readonly keyBytesMax: number;
  /** The maximum size of a string, an element, a set member or a field. */
  readonly valueBytesMax: number;
  /** The maximum number of words in one command, including its name. */
  readonly argumentsMax: number;
  /** The maximum number of commands in one transaction. */
  readonly transactionCommandsMax: number;
  /**
   * The maximum approximate size of one reply, including the replies of nested commands. Each element counts `VALUE_BYTES` plus
   * its content.
   */
  readonly replyBytesMax: number;
  /**
   * The maximum size of all replies of one commit. Above it, commands with long replies are postponed to a later commit. In each
   * commit, one command may exceed the commit budget; the reply of that command may have this size in addition.
   */
  readonly replyBytesPerCommit: number;
  /**
   * The step limit of one command, unless `SETTING.SET step-limit` has set another. A step takes about half a microsecond; writing a
   * record takes several steps.
   */
  readonly stepsPerCommand: number;
  /**
   * The lowest default step limit of one command in Byzantine mode. There, the limit is derived from the rate limit of the
   * command's member, and this value applies if that gives less.
   */
  readonly stepsPerByzantineCommand: number;
  /**
   * The step limit of one query. It is separate from the limit of a command in the log, because all replicas run such a command,
   * whereas only one replica runs a query.
   */
  readonly stepsPerQuery: number;
  /**
   * The number of steps that the commands of one commit may use together. The limit exists because later commits must wait for
   * this work. In each commit, one command may use more steps than this, and its steps do not count against the limit.
   */
  readonly stepsPerCommit: number;
  /**
   * The steps that the commands of all members may use in a second of log time, in Byzantine mode, unless a vote has set
   * another step rate. Each member gets a share in proportion to its stake.
   */
  readonly stepsPerSecond: number;
  /**
   * The bytes of commands and records that all members may write in a second of log time, in Byzantine mode, unless
   * `SETTING.SET rate-limit` has set another rate.
   */
  readonly bytesPerSecond: number;
  /**
   * The maximum memory that one command may allocate, including its garbage and its records. The memory of a nested command is
   * refunded to the outer command when the nested one ends.
   */
  readonly allocatedBytesPerCommand: number;
  /**
   * The maximum memory, in bytes, that one command may use for records of the store. Both the records that it writes and the
   * small records that it reads count.
   */
  readonly recordBytesPerCommand: number;
  /**
   * The commit budget for the memory of records, in bytes: the total that the commands of one commit may use. One command per
   * commit may exceed this budget, and is not counted in it.
   */
  readonly writtenBytesPerCommit: number;
  /** The maximum total size of the distinct large records that the commands of one commit, or one query, may read. */
  readonly readBytesPerCommit: number;
  /**
   * The steps of background work, such as expiry, that a commit gets if no client writes; see run/pace.ts. Later commits do the
   * rest, but expired keys and leases are already invisible before that.
   */
  readonly backgroundStepsPerCommit: number;
  /** The further steps of background work that a commit gets for each step of its commands. */
  readonly backgroundStepsPerStep: number;
  /** The maximum number of timers, and other deadlines that run commands, that a commit without commands runs. */
  readonly timersPerCommit: number;
  /** The maximum number of entries in the change log. */
  readonly logEntriesMax: number;
  /** The age, in log time, at which an entry is removed from the change log. */
  readonly logAgeMsMax: number;
  /** The maximum total size of the entries in each trail of the audit log. A trail is one separate sequence of audit entries. */
  readonly auditTrailBytesMax: number;
  readonly usersMax: number;
  /** The maximum total size of the records of one kind that a user owns, such as its timers or its ids of `ONCE`. */
  readonly recordBytesPerUserMax: number;
  /**
   * The maximum number of open sessions of one user, or of all clients without a user. It exceeds the connections that 13 replicas
   * accept by default. A user of a tenant gets fewer while others have sessions (features/replies/pools.ts).
   */
  readonly sessionsPerUserMax: number;
  readonly timersPerUserMax: number;
  readonly panelsPerUserMax: number;
  readonly openVotesPerUserMax: number;
  /** The maximum number of votes of one user, counting open votes and closed votes that are still kept. */
  readonly votesPerUserMax: number;
  /** The step limit for the commands that one vote runs. */
  readonly stepsPerVote: number;
  /** How far the sequence number of a command may be ahead of the last number whose reply the session's client has acknowledged. */
  readonly sessionWindow: number;
  /** The default idle time, in log time, after which a session expires. */
  readonly sessionTimeoutMs: number;
  /** The maximum total size of the replies that one session keeps. */
  readonly sessionReplyBytesMax: number;
  /**
   * How long, in log time, the command `ONCE` remembers an id by default. During that time, a command with the same id is not
   * applied again.
   */
  readonly onceKeepMs: number;
  /**
   * The maximum size of the reply that the command `ONCE` stores with an id. It is small because one commit may remove many
   * expired ids, and reads all their replies to do so.
   */
  readonly onceReplyBytesMax: number;
}

export const DEFAULT_CONFIG: MachineConfig = {
  commandBytesMax: 16 * 1024 * 1024,
  partBytesMax: 64 * 1024 * 1024,
  keyBytesMax: 1024,
  valueBytesMax: DEFAULT_LIMITS.valueBytesMax,
  argumentsMax: WORDS_MAX,
  transactionCommandsMax: 128 * 1024,
  replyBytesMax: 64 * 1024 * 1024,
  replyBytesPerCommit: 32 * 1024 * 1024,
  stepsPerCommand: 5_000_000,
  stepsPerByzantineCommand: 200_000,
  stepsPerQuery: 5_000_000,
  stepsPerCommit: 1_000_000,
  stepsPerSecond: DEFAULT_LIMITS.stepsPerSecond,
  bytesPerSecond: 8 * 1024 * 1024,
  allocatedBytesPerCommand: DEFAULT_LIMITS.allocatedBytesPerCommand,
  recordBytesPerCommand: 160 * 1024 * 1024,
  writtenBytesPerCommit: 16 * 1024 * 1024,
  readBytesPerCommit: 64 * 1024 * 1024,
  backgroundStepsPerCommit: 70_000,
  backgroundStepsPerStep: 4,
  timersPerCommit: 1024,
  logEntriesMax: 100_000,
  logAgeMsMax: 3_600_000,
  auditTrailBytesMax: 16 * 1024 * 1024,
  usersMax: 1000,
  recordBytesPerUserMax: 256 * 1024 * 1024,
  sessionsPerUserMax: 131_072,
  timersPerUserMax: 100_000,
  panelsPerUserMax: 1000,
  openVotesPerUserMax: 10_000,
  votesPerUserMax: 1_000_000,
  stepsPerVote: 200_000,
  sessionWindow: 1024,
  sessionTimeoutMs: 600_000,
  sessionReplyBytesMax: 4 * 1024 * 1024,
  onceKeepMs: 600_000,
  onceReplyBytesMax: 64 * 1024,
};

/**
 * Returns the state machine's limits for a cluster. Several of them grow with the maximum value size, `valueBytesMax`, so that
 * commands can still write, read and return the largest values.
 */
export function configOf({
  allocatedBytesPerCommand,
  stepsPerSecond,
  valueBytesMax,
}: Pick<Limits, "allocatedBytesPerCommand" | "stepsPerSecond" | "valueBytesMax">): MachineConfig {
  const base = DEFAULT_CONFIG;
  const scaled = (limit: number): number => Math.ceil((limit * valueBytesMax) / base.valueBytesMax);
  const extraBytes = valueBytesMax - base.valueBytesMax;
  return {
    ...base,
    allocatedBytesPerCommand,
    stepsPerSecond,
    valueBytesMax,
    commandBytesMax: scaled(base.commandBytesMax),
    partBytesMax: scaled(base.partBytesMax),
    writtenBytesPerCommit: scaled(base.writtenBytesPerCommit),
    stepsPerByzantineCommand: scaled(base.stepsPerByzantineCommand),
    stepsPerCommit: scaled(base.stepsPerCommit),
    readBytesPerCommit: base.readBytesPerCommit + extraBytes,
    replyBytesMax: base.replyBytesMax + extraBytes,
    replyBytesPerCommit: base.replyBytesPerCommit + extraBytes,
  };
}

export function checkConfig(config: MachineConfig): void {
  for (const [name, value] of Object.entries(config)) {
    invariant(
      Number.isSafeInteger(value) && value > 0,
      `machine limit ${name} must be a positive integer, not ${value}`,
    );
  }
  invariant(
    config.allocatedBytesPerCommand <= ALLOCATION_MAX,
    "allocatedBytesPerCommand would not fit into its counter",
  );
  invariant(config.keyBytesMax <= 1400, "keyBytesMax above 1400 would not fit into a store's keys");
}
