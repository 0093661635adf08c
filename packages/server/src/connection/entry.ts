// A command in the queue of a connection.
import type { CommitIndex, Millis } from "@quorate/core";
import type { KeyWaiter, Reply, TableEntry } from "@quorate/machine";
import type { Submission, Words } from "../running-replica.ts";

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
}

/** Runs a command of the server. */
export type Make = () => Reply | Promise<Reply>;

export interface LocalOptions {
  /** `answered`: run it after all earlier commands were answered, and before later ones start. */
  readonly when?: "now" | "answered";
  /** What to do after MULTI. A queued command runs after the transaction was applied. */
  readonly inTransaction?: "run" | "queue" | "refuse";
}

/** Approximate memory of a command, and of a word besides its bytes: a Buffer, often a string too, and their places in arrays. */
const COMMAND_BYTES = 64;
const WORD_BYTES = 128;
/** Least size of a word in the log besides its bytes. */
const LENGTH_BYTES = 1;

/** Memory of a command that waits. */
export function heldBytes(words: readonly { readonly length: number }[]): number {
  let bytes = COMMAND_BYTES;
  for (const word of words) bytes += word.length + WORD_BYTES;
  return bytes;
}

/** Approximate size of a command in the log. */
export function payloadBytes(words: readonly { readonly length: number }[]): number {
  return words.reduce((sum, word) => sum + LENGTH_BYTES + word.length, 0);
}

export class Entry {
  /** For EXEC: the queued commands of the server. */
  locals: readonly QueuedLocal[] = NO_LOCALS;
  next: Entry | undefined;
  words: Words;
  /** Undefined for unknown commands and for commands of the server. */
  command: TableEntry | undefined;
  /** The machine runs the command with the permissions of this user; empty: with all. */
  user = "";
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
  /** For a command that waits for a key. */
  waiter: KeyWaiter | undefined;
  waitTimer: NodeJS.Timeout | undefined;
  stopObservingUser: (() => void) | undefined;
  finish: Finish | undefined;

  constructor(words: Words, answer: Answer, options: RunOptions, make?: Make, local?: LocalOptions) {
    this.words = words;
    this.answer = answer;
    this.options = options;
    this.finish = options.finish;
    this.make = make;
    this.local = local;
    this.bytes = heldBytes(words);
  }
}

/** A command of a transaction whose reply the server makes or converts. `at` is its position among all queued commands. */
export type QueuedLocal =
  | { readonly kind: "make"; readonly at: number; readonly make: Make }
  | { readonly kind: "finish"; readonly at: number; readonly finish: Finish };

const NO_LOCALS: readonly QueuedLocal[] = [];
