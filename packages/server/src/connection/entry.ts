// A command in the queue of a connection.
import type { CommitIndex, Millis, SignInStamp } from "@quorate/core";
import { heldBytes, type Reply, type TableEntry } from "@quorate/machine";
import type { Submission, Words } from "../replica-api.ts";

/**
 * - `done`: the command was applied, or read.
 * - `refused`: the reply is an error, and the command was not applied.
 * - `indeterminate`: the reply is an error, and it is unknown whether the command was or will be applied.
 */
export type Ending = "done" | "refused" | "indeterminate";

/** Called once. `index` is the commit that the reply reflects; 0 if there is none. */
export type Answer = (reply: Reply, ending: Ending, index: CommitIndex) => void;

/** Converts the reply of the machine. */
export type Finish = (reply: Reply) => Reply;

export interface RunOptions {
  /** The number of the command in a session. It is applied at most once, and always goes through the log. */
  readonly session?: NonNullable<Submission["session"]>;
  readonly clientSignature?: Uint8Array;
  /** Log time after which the command must not be applied. Default: shortly after its time-out. */
  readonly notAfter?: Millis;
  /** Read the local state, which may be out of date. Default: the setting of the connection. */
  readonly stale?: boolean;
  /** Also applies if the command is part of a transaction. */
  readonly finish?: Finish;
  /** Called when all earlier commands have started, and before this one does. */
  readonly onStart?: () => void;
}

/** Runs a command of the server. */
export type Make = () => Reply | Promise<Reply>;

export interface LocalOptions {
  /** `answered`: run it after all earlier commands were answered, and before later ones start. */
  readonly when?: "now" | "answered";
  /** What to do while a handler collects a transaction; default `queue`. A queued command runs after the transaction was applied. */
  readonly inTransaction?: "run" | "queue" | "refuse";
}

/** A command without an answer. A handler may change its fields before it sends the command. */
export interface PendingCommand {
  readonly options: RunOptions;
  words: Words;
  /** The machine runs the command with the permissions of this user; empty: with all. */
  user: string;
  /** The command runs only if that user's sign-in still holds. */
  stamp: SignInStamp | undefined;
  /** The commit that the answer reflects; 0 if there is none. */
  index: CommitIndex;
  /** Gets the reply of the machine instead of the client, and must call `answer`, `suspend` or `complete`. */
  onReply: ((reply: Reply) => void) | undefined;
  /** Called when the answer is decided. That includes a time-out and the end of the connection. */
  onEnd: (() => void) | undefined;
}

export class Entry implements PendingCommand {
  next: Entry | undefined;
  words: Words;
  /** Undefined for unknown commands and for commands of the server. */
  command: TableEntry | undefined;
  user = "";
  stamp: SignInStamp | undefined;
  readonly answer: Answer;
  readonly options: RunOptions;
  /** Set for commands of the server. */
  readonly make: Make | undefined;
  readonly local: LocalOptions | undefined;
  readonly bytes: number;
  /** How the command was submitted: to the log, as a read without the log, or not yet. */
  way: "none" | "log" | "barrier" = "none";
  /** Whether the command may change the state. */
  writes = false;
  /** Monotonic time at which the command is answered with an error. */
  dueAt: Millis = Infinity;
  reply: Reply | undefined;
  ending: Ending = "done";
  index: CommitIndex = 0;
  /**
   * Whether the order of commands was kept. `suspect`: the command was refused for a reason that may have passed for later ones.
   * `judging`: the connection waits for one turn to see whether later ones were refused as well.
   */
  order: "kept" | "suspect" | "judging" | "broken" = "kept";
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
