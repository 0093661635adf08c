// MULTI and EXEC of one connection. It adds to the transaction of the machine: commands of the server that were queued, whose
// replies get their places in the reply of EXEC, and commands that were refused, after which EXEC fails.
//
// The size of queued commands and watched keys is limited to that of one command, because EXEC sends them as one.
import {
  ByteSet,
  type ByteString,
  type CommandTable,
  ConnectionTransaction as MachineTransaction,
} from "@quorate/machine";
import type { Words } from "../running-replica.ts";
import { type Finish, heldBytes, type Make, payloadBytes, type QueuedLocal } from "./entry.ts";
import { type CommandLimit, watchesTooLarge } from "./errors.ts";

/** Each command and each watched key has a number beside it. */
const NUMBER_BYTES = 2;
/** Memory that a command of the server counts besides its words. */
const LOCAL_BYTES = 1024;

export class ConnectionTransaction {
  /** The server refused a command, so EXEC fails. */
  mustFail = false;
  /** Number of queued commands. */
  queuedCount = 0;
  /** Memory of the queued commands and watched keys. */
  bytes = 0;
  /** Approximate size of the command that EXEC sends. */
  #payloadBytes = 0;
  readonly #transaction: MachineTransaction;
  readonly #limits: CommandLimit;
  readonly #watched = new ByteSet();
  #locals: QueuedLocal[] = [];

  constructor(commands: CommandTable, limits: CommandLimit) {
    this.#transaction = new MachineTransaction(commands);
    this.#limits = limits;
  }

  get isOpen(): boolean {
    return this.#transaction.isOpen;
  }

  /** Processes a command and returns what the connection must do. `finish` converts its reply in the reply of EXEC. */
  take(words: readonly ByteString[], finish?: Finish): ReturnType<MachineTransaction["take"]> {
    const wasOpen = this.isOpen;
    const step = this.#transaction.take(words);
    if (step.kind === "watch") {
      const newBytes = this.#unwatched(step.keys).reduce((sum, key) => sum + watchBytes(key), 0);
      if (!this.#fits(newBytes))
        return { kind: "reply", reply: { kind: "error", text: watchesTooLarge(this.#limits) } };
    } else if (step.kind === "run") {
      // UNWATCH.
      this.#forget();
    } else if (step.kind === "reply") {
      if (step.reply.kind === "simple" && step.reply.text === "QUEUED") {
        if (finish !== undefined) this.#locals.push({ kind: "finish", at: this.queuedCount, finish });
        this.queuedCount++;
        this.#count(words, queuedBytes(words));
      } else if (wasOpen && !this.isOpen) this.#forget();
    }
    return step;
  }

  /** Whether a command can be queued without making the transaction larger than a command may be. */
  hasRoomFor(words: Words): boolean {
    return this.#fits(queuedBytes(words));
  }

  hasRoomForLocal(words: Words): boolean {
    return this.#fits(LOCAL_BYTES + queuedBytes(words));
  }

  watched(keys: readonly ByteString[], revision: number, isMissing: (key: ByteString) => boolean): void {
    this.#transaction.watched(keys, revision, isMissing);
    for (const key of this.#unwatched(keys)) {
      this.#watched.add(key);
      this.#count([key], watchBytes(key));
    }
  }

  /** A command was refused. If a transaction is open, EXEC must fail. */
  refuse(): void {
    if (this.isOpen) this.mustFail = true;
  }

  queueLocal(make: Make, words: Words): void {
    this.#locals.push({ kind: "make", at: this.queuedCount++, make });
    this.#count(words, LOCAL_BYTES + queuedBytes(words));
    this.bytes += LOCAL_BYTES;
  }

  /** EXEC was submitted. Returns the queued commands of the server. */
  finish(): readonly QueuedLocal[] {
    const locals = [...this.#locals];
    this.#forget();
    return locals;
  }

  /** Discards the transaction and the watched keys. */
  reset(): void {
    this.#transaction.reset();
    this.#forget();
  }

  /** The keys that are not watched yet, without duplicates. */
  #unwatched(keys: readonly ByteString[]): readonly ByteString[] {
    return [...new ByteSet(keys)].filter((key) => !this.#watched.has(key));
  }

  #fits(payload: number): boolean {
    return this.#payloadBytes + payload <= this.#limits.commandBytesMax;
  }

  #count(words: readonly { readonly length: number }[], payload: number): void {
    this.bytes += heldBytes(words);
    this.#payloadBytes += payload;
  }

  #forget(): void {
    this.mustFail = false;
    this.queuedCount = 0;
    this.bytes = 0;
    this.#payloadBytes = 0;
    this.#watched.clear();
    if (this.#locals.length > 0) this.#locals = [];
  }
}

const queuedBytes = (words: readonly { readonly length: number }[]): number => NUMBER_BYTES + payloadBytes(words);

const watchBytes = (key: ByteString): number => queuedBytes([key]);
