// The server of a simulated replica: it repeats postponed commands and those that wait for a key, with the code of the real servers.

import {
  type CommitIndex,
  decodeCommand,
  encodeCommand,
  invariant,
  isRejection,
  type MemberNumber,
  type Millis,
} from "@quorate/core";
import {
  byteString,
  bytesOf,
  ChangeReader,
  KeyWaiters,
  type Machine,
  type ObservedState,
  type Outcome,
  POSTPONED,
  Resubmissions,
  type Submission,
  waitingTime,
} from "@quorate/machine";
import type { Answer } from "./replica.ts";
import type { CommandTicket } from "./state.ts";

type Words = readonly Uint8Array[];

/** A blocking command, such as BLPOP, that may wait until a key has data. */
export interface WaitingRequest {
  readonly words: Words;
  readonly session: { readonly id: string; readonly sequence: number } | undefined;
  /** Encodes the command with the given words. It is called for each attempt. */
  encode(words: Words): Uint8Array;
}

export interface ServerOptions {
  readonly machine: Machine;
  submit(command: Uint8Array, ticket: CommandTicket): void;
  read(words: Words, answer: (answer: Answer) => void): void;
  /** Returns whether the reply to a command may arrive after later commits, as on an observer. */
  repliesLate(): boolean;
  isWriting(): boolean;
  /** Returns the member whose blocks carry the commands; undefined unless the replica would accept commands if its queue had room. */
  author(): MemberNumber | undefined;
  /** Returns the bytes that the engine may still put into blocks without a wait. */
  payloadBytesLeft(): number;
  /** Monotonic time. */
  now(): Millis;
  after(delay: Millis, run: () => void): void;
}

type CommitListener = Parameters<ObservedState["onCommit"]>[0];

/** The limit for the commands that wait to be submitted. It is small, so that simulated runs reach it. */
const WAITING_BYTES_MAX = 32 * 1024;
/** The first batch of postponed commands is small for the same reason. */
const BATCH_SIZE = 2;

/** The name of the connection that all forwarded commands share. No session has this id. */
const FORWARDED = "forwarded";

/** A connection of a client, with the numbers of its last submitted and its last applied command. */
interface Origin {
  submitted: number;
  applied: number;
}

export class Server implements ObservedState {
  readonly #options: ServerOptions;
  readonly #listeners = new Set<CommitListener>();
  readonly #waiters = new KeyWaiters(this, new ChangeReader(this));
  readonly #resubmissions: Resubmissions;
  /** The commands of a session share a connection, and so do all commands without a session. */
  readonly #origins = new Map<string | undefined, Origin>();

  constructor(options: ServerOptions) {
    this.#options = options;
    // The machine reports the load of a command only together with its time.
    options.machine.observer.timer ??= { now: () => 0, timed: () => undefined };
    this.#resubmissions = new Resubmissions({
      machine: options.machine,
      author: options.author,
      payloadBytesLeft: options.payloadBytesLeft,
      send: (submission, answer) => this.#send(submission, answer),
      now: options.now,
      // Work takes no virtual time. So no command gets more time, and an expired command is not submitted again.
      pausedMs: () => 0,
      after: options.after,
      batchSize: BATCH_SIZE,
      bytesMax: WAITING_BYTES_MAX,
    });
  }

  get repliesLate(): boolean {
    return this.#options.repliesLate();
  }

  /** Submits an encoded command that is not a blocking one. */
  submit(bytes: Uint8Array, ticket: CommandTicket, connection?: string): void {
    this.#submitted(this.#enqueue(bytes, ticket, connection));
  }

  /** Submits a command that an observer has forwarded. As in a real replica, all such commands keep their order. */
  submitForwarded(bytes: Uint8Array, ticket: CommandTicket): void {
    this.#submitted(this.#enqueue(bytes, ticket, FORWARDED));
  }

  #submitted(words: Words | undefined): void {
    if (words === undefined || this.#listeners.size === 0) return;
    const command = this.#options.machine.commands.get(byteString(words[0]!).toLowerCase());
    if (command !== undefined) this.#waiters.popAfter(command, words, 0);
  }

  /** Submits a command behind those of its connection, and checks that they are applied in this order. Returns its words. */
  #enqueue(bytes: Uint8Array, ticket: CommandTicket, connection?: string): Words | undefined {
    const command = decodeCommand(bytes);
    if (isRejection(command)) {
      this.#options.submit(bytes, ticket);
      return undefined;
    }
    const name = connection ?? command.session?.id;
    const origin = this.#origins.get(name) ?? { submitted: 0, applied: 0 };
    this.#origins.set(name, origin);
    const number = ++origin.submitted;
    // A replica's report of its build has no connection. It never rides, and is never postponed, so it can overtake commands.
    const isReport = byteString(command.words[0]!) === "LEVEL.SUPPORT";
    this.#resubmissions.submit({ ...(command as Submission), origin, mayRide: !isReport }, (outcome) => {
      if (outcome.kind !== "reply") return ticket.fail(outcome.kind === "refused" ? "not-applied" : "unknown");
      invariant(isReport || number > origin.applied, "a command was applied after a later one of its connection");
      if (!isReport) origin.applied = number;
      ticket.reply(outcome.reply);
    });
    return command.words;
  }

  #send(submission: Submission, answer: (outcome: Outcome) => void): void {
    const { author, machine, now, submit } = this.#options;
    const resubmissions = this.#resubmissions;
    const since = now();
    const { clientSignature, session } = submission;
    submit(encodeCommand({ ...submission, clientSignature, session }), {
      get mayRide() {
        return resubmissions.mayRide(submission);
      },
      reply(reply, _index, _block, work) {
        if (reply === POSTPONED) resubmissions.postponed(submission, answer, since);
        else answer({ kind: "reply", reply, index: machine.index, block: undefined, work });
      },
      fail(outcome) {
        if (outcome === "unknown") answer({ kind: "indeterminate", why: "the replica has lost track of the command" });
        else answer({ kind: "refused", reason: author() === undefined ? "no-quorum" : "overloaded" });
      },
    });
  }

  /** Runs a blocking command, and calls `answer` at most once. Returns a function that closes the connection of the client. */
  wait({ encode, session, words }: WaitingRequest, answer: (answer: Answer) => void): () => void {
    const { after, isWriting, machine, read } = this.#options;
    const texts = words.map(byteString);
    const command = machine.commands.get(texts[0]!.toLowerCase())!;
    let isOpen = true;
    const close = (): void => {
      if (isOpen) waiter.end();
      isOpen = false;
    };
    const end = (result: Answer): void => {
      close();
      answer(result);
    };
    const waiter = this.#waiters.add({
      command,
      words: texts,
      database: 0,
      session,
      run: (repeated) =>
        void this.#enqueue(encode(repeated.map(bytesOf)), {
          reply: (reply) => {
            const last = isOpen ? waiter.receive(reply) : undefined;
            if (last !== undefined) end({ kind: "reply", reply: last });
          },
          fail: (outcome) => isOpen && end({ kind: outcome === "unknown" ? "unknown" : "failed" }),
        }),
      read: (query, take) =>
        read(query.map(bytesOf), (result) => take(result.kind === "reply" ? result.reply : undefined)),
      answer: (reply) => end({ kind: "reply", reply }),
    });
    const timeoutMs = waitingTime(command, texts) ?? 0;
    if (timeoutMs > 0) after(timeoutMs, () => waiter.unblock());
    waiter.start(isWriting());
    return close;
  }

  readStale(words: Words): ReturnType<ObservedState["readStale"]> {
    // No deadline counts as passed.
    const result = this.#options.machine.query(words, 0);
    return "reply" in result
      ? { kind: "reply", reply: result.reply }
      : { kind: "indeterminate", why: "a deadline has passed" };
  }

  onCommit(listener: CommitListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Notifies the commit listeners. Call this after the state has changed and the commands of the commit have been answered. */
  committed(index: CommitIndex, commandCount: number): void {
    this.#resubmissions.committed(0);
    for (const listener of [...this.#listeners]) listener(index, commandCount);
  }
}
