// A command in the queue of a connection.
import type { CommitIndex, Millis, Numbering, SignInStamp, TimedWork } from "@quorate/core";
import { type ErrorReply, heldBytes, type Reply, type TableEntry } from "@quorate/machine";
import type { ReadOrigin, Submission, Words } from "../replica-api.ts";

/**
 * How a command has ended:
 * - `done`: the command was applied, or read. The reply is an error if the command has failed after an effect.
 * - `refused`: the reply is an error, and the command was not applied.
 * - `indeterminate`: the reply is an error, and it is unknown whether the command was or will be applied.
 */
export type Ending = "done" | "refused" | "indeterminate";

/**
 * The callback that receives the reply to a command. It is called once. `index` is the commit that the reply reflects; 0 if there
 * is none. `work` is the work of the state machine of this replica that has produced the reply.
 */
export type Answer = (reply: Reply, ending: Ending, index: CommitIndex, work?: TimedWork) => void;

/** A function that converts the state machine's reply before the client gets it. */
export type Finish = (reply: Reply) => Reply;

/** The place of an ordered command in its session. */
export interface Ordering {
  /** Whether an earlier attempt may have been applied. */
  readonly isRepeated: boolean;
  /** Called at each submission of the command, because only then is its predecessor in the log known. */
  numbering(): Numbering;
  /** Returns the reply to a repeated command that has got an error. This replica may refuse what another one has applied. */
  correct(error: ErrorReply): Reply;
}

export interface RunOptions {
  /**
   * The session and sequence number of the command. A command with a session is applied at most once, and always goes through the
   * log.
   */
  readonly session?: NonNullable<Submission["session"]>;
  /** Like `session`, for an ordered command. While such a command waits for a key, it may be submitted several times. */
  readonly ordering?: Ordering | undefined;
  /** The error that the command gets if it is a write. */
  readonly writeRefusal?: string | undefined;
  readonly clientSignature?: Uint8Array;
  /**
   * The log time after which the command must not be applied. Default: shortly after the time at which the connection stops
   * waiting for the command's reply.
   */
  readonly notAfter?: Millis;
  /** Whether to read the local state, which may be out of date. Default: the setting of the connection. */
  readonly stale?: boolean;
  /** The sender of a read. If it has closed when the read's turn comes, the read is refused. Default: the connection. */
  readonly origin?: ReadOrigin;
  /** Converts the state machine's reply before the client gets it, even if the command is part of a transaction. */
  readonly finish?: Finish;
  /** Whether later commands wait until this one has its reply. */
  readonly holdsLater?: boolean;
  /** Called in the commit that applies this write, before its changes are reported. The answer can follow much later. */
  readonly onCommit?: (index: CommitIndex) => void;
  /** Called when all earlier commands have started, and before this one does. */
  readonly onStart?: () => void;
}

/** A function that runs a command which the server answers itself, and returns the reply. */
export type Make = () => Reply | Promise<Reply>;

export interface LocalOptions {
  /**
   * When the server runs a command that it answers itself. With `now`, the default, it does not wait for the connection's earlier
   * commands. With `answered`, it runs the command after all earlier commands were answered, and before later ones start.
   */
  readonly when?: "now" | "answered";
  /**
   * What happens if the command arrives while the connection has an open transaction (after MULTI). With `run`, it runs as it
   * would outside of a transaction. With `refuse`, it gets an error. With `queue`, the default, it is queued, and runs after the
   * transaction was applied.
   */
  readonly inTransaction?: "run" | "queue" | "refuse";
}

/**
 * A client's command that has not been answered yet. A service that intercepts the command may change these fields before it
 * sends the command to the replica.
 */
export interface PendingCommand {
  readonly options: RunOptions;
  words: Words;
  /** The user with whose permissions the machine runs the command. An empty name has all permissions. */
  user: string;
  /**
   * The stamp that says against which version of the user database the server has authenticated the client. The state machine
   * runs the command only if that sign-in is still valid.
   */
  stamp: SignInStamp | undefined;
  /** The index of the last commit in the state from which the command was answered; 0 if there is none. */
  index: CommitIndex;
  /**
   * If set, this callback gets the state machine's reply, and the reply is not sent to the client. The callback must then call
   * `answer`, `suspend` or `complete` of the `HandlerPipeline`.
   */
  onReply: ((reply: Reply) => void) | undefined;
  /** Called when the answer to this command is known, even if the command has timed out or its connection has closed. */
  onEnd: (() => void) | undefined;
}

export class Entry implements PendingCommand {
  next: Entry | undefined;
  words: Words;
  /** The command's entry in the command table. Undefined for unknown commands and for commands that the server runs itself. */
  command: TableEntry | undefined;
  user = "";
  stamp: SignInStamp | undefined;
  readonly answer: Answer;
  readonly options: RunOptions;
  /** The function that produces the reply. Set only for commands that the server runs itself. */
  readonly make: Make | undefined;
  readonly local: LocalOptions | undefined;
  bytes: number;
  /**
   * How the command was passed to the replica: `log` through the log, `barrier` as a linearizable read without the log, and
   * `none` if neither has happened.
   */
  way: "none" | "log" | "barrier" = "none";
  /** Whether the replica has yet to report the outcome of the command. */
  isDue = false;
  /** The user for whom the command counts as abandoned, if it has timed out while it was due. */
  abandonedBy: string | undefined;
  /** The work that remains to be done for the command in the `WorkQueue`. An answer discards it. */
  steps: (() => unknown)[] | undefined;
  /** Whether the command may change the state. */
  writes = false;
  /** The monotonic time at which the command times out, and is answered with an error. */
  dueAt: Millis = Infinity;
  /** The additional time that `dueAt` includes for the parts of a large command. */
  partsMs: Millis = 0;
  reply: Reply | undefined;
  /** The memory of the reply in the account of the client. It is 0 unless the reply has had to wait. */
  replyBytes = 0;
  /** Whether the reply waits for a turn at the gate. */
  awaitsTurn = false;
  ending: Ending = "done";
  index: CommitIndex = 0;
  work: TimedWork | undefined;
  /**
   * Whether a failure of this write may have let later writes of the connection overtake it.
   * - `kept`: no write has overtaken it.
   * - `suspect`: the write was refused for a temporary reason, so later writes may have been accepted.
   * - `checking`: the connection waits for one turn of the event loop to see whether the later writes were refused as well.
   * - `broken`: later writes may be applied without this one. If there are such writes, the connection closes.
   */
  order: "kept" | "suspect" | "checking" | "broken" = "kept";
  onReply: ((reply: Reply) => void) | undefined;
  onEnd: (() => void) | undefined;

  constructor(words: Words, answer: Answer, options: RunOptions, make?: Make, local?: LocalOptions) {
    this.words = words;
    this.answer = answer;
    this.options = options;
    this.make = make;
    this.local = local;
    this.bytes = heldBytes(words);
  }
}
