// The server of a simulated replica: it repeats postponed commands and those that wait for a key, by the rules of the real servers.

import { type CommitIndex, decodeCommand, isRejection, type Millis } from "@quorate/core";
import {
  byteString,
  bytesOf,
  ChangeReader,
  KeyWaiters,
  type Machine,
  type ObservedState,
  waitingTime,
} from "@quorate/machine";
import type { Answer } from "./replica.ts";
import { withResubmissions } from "./resubmissions.ts";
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
  after(delay: Millis, run: () => void): void;
}

type CommitListener = Parameters<ObservedState["onCommit"]>[0];

export class Server implements ObservedState {
  readonly #options: ServerOptions;
  readonly #listeners = new Set<CommitListener>();
  readonly #waiters = new KeyWaiters(this, new ChangeReader(this));

  constructor(options: ServerOptions) {
    this.#options = { ...options, submit: withResubmissions(options.submit) };
  }

  get repliesLate(): boolean {
    return this.#options.repliesLate();
  }

  /** Submits an encoded command that is not a blocking one. */
  submit(bytes: Uint8Array, ticket: CommandTicket): void {
    const { machine, submit } = this.#options;
    submit(bytes, ticket);
    const decoded = this.#listeners.size === 0 ? undefined : decodeCommand(bytes);
    if (decoded === undefined || isRejection(decoded)) return;
    const command = machine.commands.get(byteString(decoded.words[0]!).toLowerCase());
    if (command !== undefined) this.#waiters.popAfter(command, decoded.words, 0);
  }

  /** Runs a blocking command, and calls `answer` at most once. Returns a function that closes the connection of the client. */
  wait({ encode, session, words }: WaitingRequest, answer: (answer: Answer) => void): () => void {
    const { after, isWriting, machine, read, submit } = this.#options;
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
        submit(encode(repeated.map(bytesOf)), {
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
    for (const listener of [...this.#listeners]) listener(index, commandCount);
  }
}
