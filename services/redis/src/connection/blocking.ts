// The commands of one connection that wait for a key, such as BLPOP. Such a command starts when all earlier commands are
// answered, and no later command starts before it is answered. `KeyWaiters` decides when it runs again.
import {
  type ByteString,
  byteString,
  bytesOf,
  errorReply,
  type KeyWaiter,
  type KeyWaiters,
  locatedWords,
  type TableEntry,
  waitingTime,
} from "@quorate/machine";
import {
  ACCESS_REVOKED,
  type HandlerContext,
  type PendingCommand,
  type RunningReplica,
  type Words,
} from "@quorate/server";

/** The longest time that a timer can take. */
const TIMER_MS_MAX = 2 ** 31 - 1;

const TOO_MANY_WAITING = "ERR the clients of this replica wait for too many keys; use fewer keys or another replica";

export class BlockingCommands {
  readonly #replica: RunningReplica;
  readonly #waiters: KeyWaiters;
  readonly #context: HandlerContext;
  /** The blocking command that has started and has no answer. */
  #waiter: KeyWaiter | undefined;
  #isLeaving = false;

  constructor(replica: RunningReplica, waiters: KeyWaiters, context: HandlerContext) {
    this.#replica = replica;
    this.#waiters = waiters;
    this.#context = context;
  }

  /** Whether a command waits for a key. */
  get isWaiting(): boolean {
    return this.#waiter?.isBlocked === true;
  }

  /** A write of this connection may have woken a command of another one. Later reads must see what that command took. */
  get hasOpenWrites(): boolean {
    return this.#waiters.running > 0;
  }

  /** Returns false if the command does not wait. */
  take(pending: PendingCommand, command: TableEntry): boolean {
    if (command.blocks === undefined) return false;
    const words = pending.words.map(byteString);
    const timeoutMs = waitingTime(command, words);
    if (timeoutMs === undefined) return false;
    this.#context.pipeline.afterEarlier(pending, () => this.#start(pending, command, words, timeoutMs));
    return true;
  }

  submitted(command: TableEntry, words: Words): void {
    if (this.#waiter === undefined) this.#waiters.popAfter(command, words, this.#context.connection.database);
  }

  /** Ends the wait of a command for a key, with its reply for nothing found or with an error. Returns false if none waits. */
  unblock(error?: string): boolean {
    const waiter = this.#waiter;
    waiter?.unblock(error === undefined ? undefined : errorReply(error));
    return waiter !== undefined;
  }

  /** The client has closed its side, and is probably gone. It must not get what others wait for. */
  leave(): void {
    this.#isLeaving = true;
    this.unblock();
  }

  #start(pending: PendingCommand, command: TableEntry, words: readonly ByteString[], timeoutMs: number): void {
    const { access, connection, pipeline } = this.#context;
    if (!this.#waiters.hasRoomFor(words.length)) {
      pipeline.refuse(pending, TOO_MANY_WAITING);
      return;
    }
    pipeline.holdLater(pending);
    pipeline.suspend(pending);
    const { database } = connection;
    const waiter = this.#waiters.add({
      command,
      words,
      database,
      session: pending.options.session,
      isSignedWrite: pending.options.clientSignature !== undefined && command.flags.includes("write"),
      run: (repeated, isLocal) => {
        if (repeated !== words) pending.words = repeated.map(bytesOf);
        pipeline.resume(pending, command, isLocal);
      },
      read: (query, answer) =>
        this.#replica.read(locatedWords(database, query).map(bytesOf), (outcome) => {
          if (outcome.kind === "reply") pending.index = Math.max(pending.index, outcome.index);
          answer(outcome.kind === "reply" ? outcome.reply : undefined);
        }),
      answer: (reply) => pipeline.answer(pending, reply),
    });
    this.#waiter = waiter;
    const stopObservingUser = access.onRevoked(pending.user, () => this.unblock(ACCESS_REVOKED));
    const timer = timeoutMs > 0 ? setTimeout(() => waiter.unblock(), Math.min(timeoutMs, TIMER_MS_MAX)) : undefined;
    pending.onReply = (reply) => {
      // First, because `receive` may resume the command.
      pipeline.suspend(pending);
      const last = waiter.receive(reply);
      if (last !== undefined) pipeline.answer(pending, last);
    };
    pending.onEnd = () => {
      this.#waiter = undefined;
      clearTimeout(timer);
      waiter.end();
      stopObservingUser();
    };
    waiter.start(pipeline.isReplicaWriting);
    if (this.#isLeaving) waiter.unblock();
  }
}
