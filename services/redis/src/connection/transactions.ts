// Runs the steps of a connection's `Transaction`: it reads the revision for WATCH, sends EXEC, and adds the replies that the
// server makes itself to the reply of EXEC.
import {
  type ByteString,
  byteString,
  bytesOf,
  errorReply,
  heldBytes,
  LAST_REVISION_QUERY,
  lastRevisionIn,
  locatedWords,
  mayGrow,
  NULL_ARRAY,
  OK,
  OUT_OF_MEMORY,
  type Reply,
  replyBytes,
  type TableEntry,
} from "@quorate/machine";
import {
  type Finish,
  type HandlerContext,
  type LocalOptions,
  type Make,
  type PendingCommand,
  type RunningReplica,
  spaceRefusal,
  type Words,
} from "@quorate/server";
import {
  DISCARDED_BECAUSE,
  NOT_IN_TRANSACTION,
  type Placed,
  Transaction,
  type TransactionStep,
} from "./transaction.ts";

/**
 * The number of queued commands above which EXEC counts as long work. EXEC joins all queued commands into one command, and with
 * more commands than this, the joining takes as long as running a large command. The replica then first tells its peers that it
 * will be blocked for a while, so that timeouts allow for the delay.
 */
const LONG_COMMANDS = 10_000;

/**
 * What the server must do for a queued command after the transaction was applied: either produce the reply itself (`make`), or
 * convert the state machine's reply (`finish`).
 */
type Work =
  | { readonly kind: "make"; readonly make: Make }
  | { readonly kind: "finish"; readonly finish: Finish; readonly holdsLater: boolean };

/** The limit on the total size of the replies that the server makes itself within one transaction. */
const LOCAL_REPLY_BYTES_MAX = 2 * 1024 * 1024;
const LOCAL_REPLIES_TOO_LARGE =
  "ERR the replies about the server are too large; run this command outside of the transaction";

/** Whether a command controls a transaction. This runs for every command, so it compares only the name. */
const controlsTransaction = ({ name }: TableEntry): boolean =>
  name === "MULTI" || name === "EXEC" || name === "DISCARD" || name === "WATCH" || name === "UNWATCH";

export class TransactionCommands {
  readonly current: Transaction<Work>;
  readonly #replica: RunningReplica;
  readonly #context: HandlerContext;
  /**
   * The number of the database that contains the watched keys, or `several` if they are in more than one. EXEC can check watched
   * keys only in the database in which it runs.
   */
  #watchedDatabase: number | "several" = 0;

  constructor(replica: RunningReplica, context: HandlerContext) {
    this.current = new Transaction({ get: (name) => replica.commands.get(name) }, replica.machineConfig);
    this.#replica = replica;
    this.#context = context;
  }

  take(pending: PendingCommand, command: TableEntry): boolean {
    if (!this.current.isOpen && !controlsTransaction(command)) return false;
    const { pipeline } = this.#context;
    const refused =
      this.#permissionRefusal(pending, command) ??
      (this.current.isOpen ? this.#roomRefusal(command, pending.words) : undefined);
    if (refused !== undefined) {
      pipeline.refuse(pending, refused);
      return true;
    }
    if (command.name === "EXEC" && this.current.queuedCount > LONG_COMMANDS) this.#replica.beginPause?.();
    const { finish, holdsLater = false } = pending.options;
    const queuedBytes = this.current.bytes;
    const step = this.current.take(pending.words.map(byteString), finish && { kind: "finish", finish, holdsLater });
    if (step.kind === "reply") pipeline.answer(pending, step.reply);
    else if (step.kind === "watch") this.#watch(pending, step.keys);
    else if (step.kind === "submit") this.#exec(pending, step, queuedBytes);
    return step.kind !== "run";
  }

  takeLocal(pending: PendingCommand, make: Make, { inTransaction = "queue" }: LocalOptions): boolean {
    if (!this.current.isOpen || inTransaction === "run") return false;
    const { connection, pipeline } = this.#context;
    if (inTransaction === "refuse" || !connection.isAllowedIn) pipeline.refuse(pending, NOT_IN_TRANSACTION);
    else pipeline.answer(pending, this.current.takeLocal(pending.words, { kind: "make", make }));
    return true;
  }

  /** Continues a WATCH that the client has sent to another replica. `revision` is the result of `revisionOf` there. */
  restoreWatch(database: number, revision: number, key: ByteString): Reply {
    const { actor, signInRefusal } = this.#context.connection;
    const words = ["WATCH", key].map(bytesOf);
    const refused = signInRefusal ?? this.#permissionRefusal({ user: actor, words }, this.#commandOf(words));
    if (refused !== undefined) return errorReply(refused);
    const step = this.current.take(["WATCH", key]);
    if (step.kind === "reply") return step.reply;
    this.#watchIn(database);
    this.current.watch([key], revision, () => undefined);
    return OK;
  }

  /**
   * Returns the error message if the user's ACL rules forbid this MULTI or WATCH command with its arguments, and otherwise
   * undefined. EXEC and DISCARD are not refused here, because they must always end the transaction. The permissions for EXEC are
   * checked later, on the combined command that it submits.
   */
  #permissionRefusal({ user, words }: Pick<PendingCommand, "user" | "words">, command: TableEntry): string | undefined {
    const { access } = this.#context;
    const hasRules = access.permissionsOf(user)?.dependsOnArguments === true;
    return hasRules && (command.name === "MULTI" || command.name === "WATCH")
      ? access.refusal(user, command, words)
      : undefined;
  }

  #watch(pending: PendingCommand, keys: readonly ByteString[]): void {
    const { connection, pipeline } = this.#context;
    // WATCH needs no permission to read the change log. A numbered command needs the user of its session.
    if (pending.options.session === undefined) [pending.user, pending.stamp] = ["", undefined];
    pending.onReply = (reply) => {
      const last = lastRevisionIn({ kind: "reply", reply });
      if (last.kind === "revision") {
        this.#watchIn(connection.database);
        this.current.watch(keys, last.revision, (query) => this.#query(query));
      }
      pipeline.answer(pending, last.kind === "revision" ? OK : reply);
    };
    pending.words = LAST_REVISION_QUERY;
    pipeline.holdLater(pending);
    pipeline.send(pending, this.#commandOf(pending.words));
  }

  #watchIn(database: number): void {
    this.#watchedDatabase = this.current.isWatching && this.#watchedDatabase !== database ? "several" : database;
  }

  #exec(pending: PendingCommand, step: Extract<TransactionStep<Work>, { kind: "submit" }>, queuedBytes: number): void {
    const { access, connection, pipeline } = this.#context;
    if (step.isWatching && this.#watchedDatabase !== connection.database) {
      pipeline.answer(pending, NULL_ARRAY);
      return;
    }
    const words = step.words.map(bytesOf);
    const command = this.#commandOf(words);
    // Users and the free space may have changed since the commands were queued.
    const refused = access.refusal(pending.user, command, words) ?? this.#roomRefusal(command, words);
    if (refused !== undefined) {
      pipeline.refuse(pending, DISCARDED_BECAUSE + refused);
      return;
    }
    pending.words = words;
    pipeline.enlarge(pending, Math.max(queuedBytes, heldBytes(words)));
    const { placed } = step;
    if (placed.length > 0) pending.onReply = (reply) => this.#complete(pending, reply, placed);
    // The commands of the server run after the reply, and later commands must see their effects.
    if (placed.some(({ work }) => work.kind === "make" || work.holdsLater)) pipeline.holdLater(pending);
    pipeline.send(pending, command);
  }

  /**
   * Completes the reply to EXEC after the state machine has applied the transaction. It runs the queued commands that the server
   * answers itself, inserts their replies at their positions, and converts the replies that need it.
   */
  #complete(pending: PendingCommand, reply: Reply, placed: readonly Placed<Work>[]): void {
    const { pipeline } = this.#context;
    if (reply.kind !== "array") {
      pipeline.answer(pending, reply);
      return;
    }
    const items = [...reply.items];
    let bytesLeft = LOCAL_REPLY_BYTES_MAX;
    const steps = placed.map(({ at, work }) => () => {
      if (work.kind === "finish") return void (items[at] = work.finish(items[at]!));
      const insert = (made: Reply): void => {
        bytesLeft -= replyBytes(made, bytesLeft);
        items.splice(at, 0, made);
        pipeline.keep(pending, made);
      };
      const made = bytesLeft < 0 ? errorReply(LOCAL_REPLIES_TOO_LARGE) : this.#make(work.make);
      return made instanceof Promise ? made.then(insert) : insert(made);
    });
    pipeline.complete(pending, steps, { kind: "array", items });
  }

  #make(make: Make): ReturnType<Make> {
    const replyTo = (error: unknown): Reply => errorReply(this.#context.pipeline.failureText(error));
    try {
      const made = make();
      return made instanceof Promise ? made.catch(replyTo) : made;
    } catch (error) {
      return replyTo(error);
    }
  }

  /**
   * Returns the error message if the replica lacks the memory or disk space for a command of a transaction, and otherwise
   * undefined. The server checks this before it submits the transaction, because the state machine would refuse only this
   * command, and apply the rest of the transaction.
   */
  #roomRefusal(command: TableEntry, words: Words): string | undefined {
    const { commands, isFull } = this.#replica;
    if (isFull) {
      const args = words.slice(1).map(byteString);
      if (mayGrow(commands, command, args) && command.ignoresMemoryLimit?.(args) !== true) return OUT_OF_MEMORY;
    }
    return spaceRefusal(this.#replica, command, words);
  }

  #commandOf(words: Words): TableEntry {
    return this.#replica.connections.names.find(words[0])!;
  }

  #query(words: readonly ByteString[]): Reply | undefined {
    const outcome = this.#replica.readStale(locatedWords(this.#context.connection.database, words).map(bytesOf));
    return outcome.kind === "reply" ? outcome.reply : undefined;
  }
}
