// The inputs and verdicts of the checkers. Inputs are plain data, from the simulator, a test or the logs of a real cluster.
import type { AuthorIndex, CommitIndex, Digest, Millis } from "@quorate/core";

export type Verdict<Evidence> =
  /**
   * The verdict that the checked guarantee holds. `checked` is the number of items, such as operations, that the checker has
   * examined.
   */
  | { readonly kind: "holds"; readonly checked: number }
  /**
   * The verdict that the checked guarantee is violated. `evidence` describes the violation for programs, and `report`, which has
   * several lines, for people.
   */
  | { readonly kind: "violated"; readonly evidence: Evidence; readonly report: string }
  /**
   * The verdict that the checker could not decide, because its search reached its step limit, or the run ended too early. An
   * undecided check never counts as passed.
   */
  | { readonly kind: "unknown"; readonly report: string };

/** The data type of a key in a history. A register has the operations read, write and cas, and a list has read and append. */
export type ObjectModel = "register" | "list";

/** The log of an honest replica, in order of time. */
export interface ReplicaLog {
  readonly replica: AuthorIndex;
  readonly entries: readonly LogEntry[];
}

export type LogEntry =
  /** An entry in the record of what one replica has done. It says that the replica's state machine has applied a commit. */
  | {
      readonly kind: "commit";
      readonly index: CommitIndex;
      /** Digest of the log up to this commit. */
      readonly digest: Digest;
      /** The digest of the state after the commit, if it was recorded. */
      readonly stateDigest?: Digest;
    }
  /**
   * An entry of a replica's recorded history, which says that its process has started with the state as of commit `index`, or
   * with an empty state if that is 0. The replica applies the later commits again.
   */
  | { readonly kind: "started"; readonly index: CommitIndex }
  /**
   * An entry of a replica's recorded history, which says that the replica has replaced its state with another member's snapshot
   * as of commit `index`.
   */
  | { readonly kind: "restored"; readonly index: CommitIndex; readonly stateDigest?: Digest };

/**
 * A name that identifies a command within a run. It is `session/sequence` for a command of a session, and otherwise the command's
 * words, which are unique.
 */
export type CommandName = string;

/** The result of a command, as its client received it. */
export interface CommandResult {
  readonly command: CommandName;
  /**
   * The outcome that the client was told. `acknowledged` means committed and applied. `refused` means that the command is not
   * applied, and never will be.
   */
  readonly result: "acknowledged" | "refused";
  /** Whether the command belongs to a session, and so may take effect only once. */
  readonly session: boolean;
}

/** A command that took effect. Repetitions that a session recognized are not included. */
export interface AppliedCommand {
  readonly command: CommandName;
  readonly index: CommitIndex;
}

export interface DurabilityInput {
  readonly results: readonly CommandResult[];
  /** All commands that took effect, according to the complete log of a replica that has caught up. */
  readonly applied: readonly AppliedCommand[];
}

export interface LivenessInput {
  /** The time after which no fault is active. */
  readonly healedAt: Millis;
  /**
   * The time within which every replica must apply a command. It counts from `healedAt`, or from the command's submission if that
   * is later.
   */
  readonly bound: Millis;
  readonly endedAt: Millis;
  /**
   * The commands that every replica must apply, each with the time of its submission. These are the commands that a running
   * replica has accepted, and that have not failed or ended with an unknown outcome.
   */
  readonly submitted: readonly { readonly command: CommandName; readonly at: Millis }[];
  /** All live, honest replicas, with the time at which they applied each command. */
  readonly replicas: readonly {
    readonly replica: AuthorIndex;
    readonly applied: ReadonlyMap<CommandName, Millis>;
  }[];
}

/** Sizes of a replica's data structures, by name. */
export interface MemorySample {
  readonly replica: AuthorIndex;
  readonly at: Millis;
  readonly sizes: Readonly<Record<string, number>>;
}

export interface MemoryInput {
  readonly samples: readonly MemorySample[];
  /** The upper limit for each sampled data structure's size, by name. A sampled size that has no limit here is a violation. */
  readonly bounds: Readonly<Record<string, number>>;
}

/** The error for a history that the checker does not support, such as one that uses a key both as a register and as a list. */
export class UnsuitableHistoryError extends Error {
  override readonly name: string = "UnsuitableHistoryError";
  readonly code = "unsuitable-history";
  /** The index, in the history, of the event that the checker does not support. */
  readonly index: number;

  constructor(index: number, message: string) {
    super(message);
    this.index = index;
  }
}
