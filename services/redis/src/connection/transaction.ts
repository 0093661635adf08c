// MULTI, EXEC, DISCARD, WATCH and UNWATCH of one connection. Commands are queued here; EXEC sends them as one `TXN.EXEC` or
// `TXN.EXEC_RO` command. So the queued commands and the watched keys together may be only as large as one command.
//
// This class does no I/O and is not part of the replicated state. Servers and the driver of tests run its steps.
import {
  arityFits,
  ByteMap,
  ByteSet,
  type ByteString,
  CommandError,
  type CommandTable,
  errorReply,
  heldBytes,
  type MachineConfig,
  OK,
  payloadBytes,
  type Reply,
  simple,
  type TableEntry,
  unknownCommand,
  wrongArity,
} from "@quorate/machine";

type Words = readonly ByteString[];

/**
 * Work that the server, not the state machine, must do to build one item of the reply to EXEC. `at` is the index of that item,
 * which is the position of its command in the transaction.
 */
export interface Placed<Work> {
  readonly at: number;
  readonly work: Work;
}

/**
 * The action that the caller must take for a client's command, as decided from the state of the connection's transaction (MULTI,
 * EXEC and WATCH).
 */
export type TransactionStep<Work> =
  /** The caller must send `reply` to the client, and does not run the command. */
  | { readonly kind: "reply"; readonly reply: Reply }
  /** Run the command; it is not part of a transaction. */
  | { readonly kind: "run" }
  /**
   * Watch `keys`: after all earlier commands of the connection, read the latest revision of the store, pass it to
   * `Transaction.watch`, and reply OK.
   */
  | { readonly kind: "watch"; readonly keys: Words }
  /**
   * The caller must run the command `words`, which contains the whole transaction, and send the result as the reply to EXEC.
   * Before sending it, the caller must complete the items of that reply that are listed in `placed`: those that the server, not
   * the state machine, builds or converts.
   */
  | {
      readonly kind: "submit";
      readonly words: Words;
      readonly isWatching: boolean;
      readonly placed: readonly Placed<Work>[];
    };

export const NOT_IN_TRANSACTION = "ERR Command not allowed inside a transaction";
export const DISCARDED_BECAUSE = "EXECABORT Transaction discarded because of: ";

/**
 * The maximum number of keys for which one WATCH command checks whether they exist. Further keys are assumed to exist. The only
 * effect is that FLUSHALL aborts a transaction that watches such a key, even if the key was missing.
 */
const LOOKUPS_MAX = 4096;
/**
 * The estimated bytes that each queued command and each watched key add to the single command that EXEC submits, in addition to
 * their own text. The extra bytes hold a number: the command's word count, or the key's revision.
 */
const NUMBER_BYTES = 2;
/**
 * The bytes that are added to a transaction's size for each queued command that the server runs itself instead of the state
 * machine, in addition to the size of the command's words.
 */
const LOCAL_BYTES = 1024;

const QUEUED = simple("QUEUED");

export class Transaction<Work = never> {
  /** The number of queued commands, including those that the server runs itself. */
  queuedCount = 0;
  /** The memory that the queued commands and the watched keys take. */
  bytes = 0;
  /** The approximate size, in bytes, of the single command in which EXEC submits the queued commands and the watched keys. */
  #payloadBytes = 0;
  readonly #commands: Pick<CommandTable, "get">;
  readonly #bytesMax: number;
  /**
   * For each key that WATCH has named, the revision of the store at the time of that WATCH. The number is negated if the key was
   * missing then.
   */
  readonly #watched = new ByteMap<number>();
  /** The commands for the state machine that were queued since MULTI. Undefined outside a transaction. */
  #queue: Words[] | undefined;
  #placed: Placed<Work>[] = [];
  #mustFail = false;

  constructor(commands: Pick<CommandTable, "get">, { commandBytesMax }: Pick<MachineConfig, "commandBytesMax">) {
    this.#commands = commands;
    this.#bytesMax = commandBytesMax;
  }

  get isOpen(): boolean {
    return this.#queue !== undefined;
  }

  get isWatching(): boolean {
    return this.#watched.size > 0;
  }

  /** Whether a command of the open transaction was refused. */
  get mustFail(): boolean {
    return this.#mustFail;
  }

  revisionOf(watchedKey: ByteString): number | undefined {
    return this.#watched.get(watchedKey);
  }

  /**
   * Processes a client's command according to the connection's transaction state, and returns what the caller must do next. It is
   * for commands of the state machine, including MULTI and EXEC. If the command is queued for EXEC, `work` is stored with it, and
   * the result for EXEC contains `work` together with the command's position in the transaction.
   */
  take(words: Words, work?: Work): TransactionStep<Work> {
    const command = this.#commands.get((words[0] ?? "").toLowerCase());
    if (command === undefined) return this.isOpen ? answer(this.#refuse(unknownCommand(words).reply)) : { kind: "run" };
    if (!arityFits(command, words.length)) return answer(this.#wrongArity(command.name));
    switch (command.name) {
      case "MULTI":
        if (this.isOpen) return answer(errorReply("ERR MULTI calls can not be nested"));
        this.#queue = [];
        return answer(OK);
      case "EXEC":
        return this.#exec();
      case "DISCARD":
        if (!this.isOpen) return answer(errorReply("ERR DISCARD without MULTI"));
        this.reset();
        return answer(OK);
      case "WATCH":
        return this.#checkWatch(words.slice(1));
      case "UNWATCH":
        if (this.isOpen) break;
        this.reset();
        return answer(OK);
    }
    return this.isOpen ? answer(this.#enqueue(command, words, work)) : { kind: "run" };
  }

  /** Queues a command that the server runs after the transaction was applied. Returns the reply for the client. */
  takeLocal(words: readonly Uint8Array[], work: Work): Reply {
    const payload = LOCAL_BYTES + queuedBytes(words);
    if (!this.#fits(payload)) return this.#refuseTooLarge();
    this.#count(LOCAL_BYTES + heldBytes(words), payload);
    return this.#place(work);
  }

  /**
   * Starts to watch keys at `revision`. Keys that are already watched keep their earlier revision. `query` must run a read on the
   * state of `revision`.
   */
  watch(keys: Words, revision: number, query: (words: Words) => Reply | undefined): void {
    for (const [at, key] of keys.entries()) {
      if (this.#watched.has(key)) continue;
      const found = at < LOOKUPS_MAX ? query(["EXISTS", key]) : undefined;
      this.#watched.set(key, found?.kind === "integer" && Number(found.value) === 0 ? -revision : revision);
      this.#count(heldBytes([key]), queuedBytes([key]));
    }
  }

  /** Records that a command was refused. If a transaction is open, EXEC will discard the transaction. */
  fail(): void {
    if (this.isOpen) this.#mustFail = true;
  }

  /** Discards the transaction and the watched keys. */
  reset(): void {
    this.#queue = undefined;
    this.#placed = [];
    this.#mustFail = false;
    this.#watched.clear();
    this.queuedCount = 0;
    this.bytes = 0;
    this.#payloadBytes = 0;
  }

  #checkWatch(keys: Words): TransactionStep<Work> {
    if (this.isOpen) return answer(errorReply("ERR WATCH inside MULTI is not allowed"));
    let payload = 0;
    for (const key of new ByteSet(keys)) if (!this.#watched.has(key)) payload += queuedBytes([key]);
    if (this.#fits(payload)) return { kind: "watch", keys };
    return answer(
      errorReply(
        `ERR the watched keys are larger than the maximum of ${this.#bytesMax} bytes, and EXEC has to send them; none of these is watched; watch fewer`,
      ),
    );
  }

  #enqueue(command: TableEntry, words: Words, work: Work | undefined): Reply {
    const payload = queuedBytes(words);
    if (!this.#fits(payload)) return this.#refuseTooLarge();
    if (command.flags.includes("no-multi") || command.flags.includes("connection"))
      return this.#refuse(NOT_IN_TRANSACTION);
    try {
      command.validate?.(words.slice(1));
    } catch (error) {
      if (error instanceof CommandError) return this.#refuse(error.reply);
      throw error;
    }
    this.#queue!.push(words);
    this.#count(heldBytes(words), payload);
    return this.#place(work);
  }

  #place(work: Work | undefined): Reply {
    if (work !== undefined) this.#placed.push({ at: this.queuedCount, work });
    this.queuedCount++;
    return QUEUED;
  }

  #exec(): TransactionStep<Work> {
    const queue = this.#queue;
    const placed = this.#placed;
    const mustFail = this.#mustFail;
    if (queue === undefined) return answer(errorReply("ERR EXEC without MULTI"));
    const watched = [...this.#watched].flatMap(([key, revision]) => [key, String(revision)]);
    this.reset();
    if (mustFail) return answer(errorReply("EXECABORT Transaction discarded because of previous errors."));
    const commands = queue.flatMap((words) => [String(words.length), ...words]);
    const isReading = queue.every(([name = ""]) => this.#commands.get(name.toLowerCase())!.flags.includes("readonly"));
    const words = [isReading ? "TXN.EXEC_RO" : "TXN.EXEC", String(watched.length / 2), ...watched, ...commands];
    return { kind: "submit", words, isWatching: watched.length > 0, placed };
  }

  /** Returns the error for a wrong number of arguments. For EXEC, it also discards the transaction. */
  #wrongArity(name: string): Reply {
    const text = wrongArity(name).reply;
    if (name !== "EXEC") return this.#refuse(text);
    this.reset();
    return errorReply(text.replace("ERR ", DISCARDED_BECAUSE));
  }

  #refuseTooLarge(): Reply {
    return this.#refuse(
      `ERR the transaction is larger than the maximum of ${this.#bytesMax} bytes; EXEC will discard it; split it`,
    );
  }

  #refuse(text: ByteString): Reply {
    this.fail();
    return errorReply(text);
  }

  #fits(payload: number): boolean {
    return this.#payloadBytes + payload <= this.#bytesMax;
  }

  #count(memory: number, payload: number): void {
    this.bytes += memory;
    this.#payloadBytes += payload;
  }
}

const answer = (reply: Reply): TransactionStep<never> => ({ kind: "reply", reply });

const queuedBytes = (words: readonly { readonly length: number }[]): number => NUMBER_BYTES + payloadBytes(words);
