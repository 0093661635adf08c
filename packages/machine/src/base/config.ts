// Limits of the machine. They decide which commands are rejected, so they must be equal on all replicas. They are part
// of the committed configuration.

import { DEFAULT_LIMITS, invariant, type Limits, WORDS_MAX } from "@quorate/core";
import { ALLOCATION_MAX } from "@quorate/counters";

export interface MachineConfig {
  /** Size of one command in the log. Commands that are larger than a block arrive in parts. */
  readonly commandBytesMax: number;
  /** Size of all parts of commands that are not complete. */
  readonly partBytesMax: number;
  readonly keyBytesMax: number;
  /** Limit for strings, elements, members and fields. */
  readonly valueBytesMax: number;
  /** Words of one command, including its name. */
  readonly argumentsMax: number;
  /** Commands in one transaction. */
  readonly transactionCommandsMax: number;
  /**
   * Approximate size of one reply, including the replies of nested commands. Each element counts 16 bytes plus its
   * content.
   */
  readonly replyBytesMax: number;
  /** Size of all replies of one commit. Above it, commands with long replies are postponed. The large command has as much again. */
  readonly replyBytesPerCommit: number;
  /** Work of one command, unless `STEPS.SET` has set it. A step takes about half a microsecond: a written record is several steps. */
  readonly stepsPerCommand: number;
  /** The same in Byzantine mode, if the rate limits are too low for more. */
  readonly stepsPerByzantineCommand: number;
  /** The same for a query, which keeps only one replica busy. */
  readonly stepsPerQuery: number;
  /** Work of the commands of one commit, besides its large command. Later commits have to wait for it. */
  readonly stepsPerCommit: number;
  /** In Byzantine mode: work of the commands of all members in a second of log time. Each member has its stake's share. */
  readonly stepsPerSecond: number;
  /** The same for the bytes of their commands and records, unless `ALLOWANCE.SET` has set it. */
  readonly bytesPerSecond: number;
  /** Memory that one command allocates, including its garbage and its records. A nested command returns its part when it ends. */
  readonly allocatedBytesPerCommand: number;
  /** Memory of the records that one command writes, and of the small ones that it reads. */
  readonly recordBytesPerCommand: number;
  /** The same for the commands of one commit, besides its large command. */
  readonly writtenBytesPerCommit: number;
  /** Size of the different large records that the commands of one commit, or one query, read. */
  readonly readBytesPerCommit: number;
  /** Records of deleted collections that one commit removes at most; see run/pace.ts for its share. */
  readonly reclaimPerCommit: number;
  /** Additional records per command in the commit. */
  readonly reclaimPerCommand: number;
  /**
   * Deadlines that one commit processes at most; see run/pace.ts. Later commits process the rest; expired keys and leases are invisible before
   * that.
   */
  readonly deadlinesPerCommit: number;
  /** Additional deadlines per command in the commit. */
  readonly deadlinesPerCommand: number;
  /** Entries in the change log. */
  readonly logEntriesMax: number;
  /** Log time after which an entry leaves the change log. */
  readonly logAgeMsMax: number;
  /** Size of the entries that each trail of the audit log keeps. */
  readonly auditTrailBytesMax: number;
  readonly usersMax: number;
  /** Size of the records of one kind that a user owns, such as its timers or its ids of `ONCE`. */
  readonly recordBytesPerUserMax: number;
  /** Open sessions. */
  readonly sessionsMax: number;
  /** Open sessions of one signed-in user. */
  readonly sessionsPerUserMax: number;
  readonly timersPerUserMax: number;
  readonly panelsPerUserMax: number;
  readonly openVotesPerUserMax: number;
  /** Votes of one user that are open or kept. */
  readonly votesPerUserMax: number;
  /** Work of the commands that a vote runs. */
  readonly stepsPerVote: number;
  /** Distance between the last acknowledged number of a session and the highest accepted one. */
  readonly sessionWindow: number;
  /** Default log time without a command after which a session ends. */
  readonly sessionTimeoutMs: number;
  /** Size of the kept replies of one session. */
  readonly sessionReplyBytesMax: number;
  /** Default log time for which the id of `ONCE` is kept. */
  readonly onceKeepMs: number;
  /** Size of one reply of `ONCE`. A commit that removes `deadlinesPerCommit` ids reads all their replies. */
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
  stepsPerSecond: 2_000_000,
  bytesPerSecond: 8 * 1024 * 1024,
  allocatedBytesPerCommand: DEFAULT_LIMITS.allocatedBytesPerCommand,
  recordBytesPerCommand: 160 * 1024 * 1024,
  writtenBytesPerCommit: 16 * 1024 * 1024,
  readBytesPerCommit: 64 * 1024 * 1024,
  reclaimPerCommit: 1024,
  reclaimPerCommand: 8,
  deadlinesPerCommit: 1024,
  deadlinesPerCommand: 2,
  logEntriesMax: 100_000,
  logAgeMsMax: 3_600_000,
  auditTrailBytesMax: 16 * 1024 * 1024,
  usersMax: 1000,
  recordBytesPerUserMax: 256 * 1024 * 1024,
  sessionsMax: 65_536,
  sessionsPerUserMax: 8192,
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

/** The limits of a cluster. Commands can write, read and return its largest values as they can those of the default size. */
export function configOf({
  allocatedBytesPerCommand,
  valueBytesMax,
}: Pick<Limits, "allocatedBytesPerCommand" | "valueBytesMax">): MachineConfig {
  const base = DEFAULT_CONFIG;
  const scaled = (limit: number): number => Math.ceil((limit * valueBytesMax) / base.valueBytesMax);
  const extraBytes = valueBytesMax - base.valueBytesMax;
  return {
    ...base,
    allocatedBytesPerCommand,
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
