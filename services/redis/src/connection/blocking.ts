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
import { ACCESS_REVOKED, type HandlerContext, type PendingCommand, type Words } from "@quorate/server";

/** The longest delay that `setTimeout` supports. */
const TIMER_MS_MAX = 2 ** 31 - 1;

const TOO_MANY_WAITING = "ERR the clients of this replica wait for too many keys; use fewer keys or another replica";

export class BlockingCommands {
  /** Called when an attempt of a command has found nothing, so that the command waits. */
  onWait: (() => void) | undefined;
  /** Called with the words for all further attempts of an unanswered command, such as XREAD with an id instead of `$`. */
  onRewrite: ((words: readonly ByteString[]) => void) | undefined;
  readonly #waiters: KeyWaiters;
  readonly #context: HandlerContext;
  /** The blocking command that has started and is not yet answered. */
  #waiter: KeyWaiter | undefined;
  #isLeaving = false;

  constructor(waiters: KeyWaiters, context: HandlerContext) {
    this.#waiters = waiters;
    this.#context = context;
  }

  /** Whether a command waits for a key. */
  get isWaiting(): boolean {
    return this.#waiter?.isBlocked === true;
  }

  /**
   * Whether any connection has a blocking command, such as BLPOP, that has been woken and is still running. If so, this
   * connection's later reads must wait for that command. A write of this connection may have woken it, and the reads must see
   * which elements it has removed.
   */
  get hasOpenWrites(): boolean {
    return this.#waiters.running > 0;
  }

  /**
   * If the command may block, such as BLPOP, takes over its execution, starts it after all earlier commands of the connection are
   * answered, and returns true. Returns false for any other command.
   */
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

  /**
   * Ends the wait of the connection's blocked command. The command replies with `error`, or, if no error is given, as it does
   * when it finds nothing. Returns false if no command waits.
   */
  unblock(error?: string): boolean {
    const waiter = this.#waiter;
    waiter?.unblock(error === undefined ? undefined : errorReply(error));
    return waiter !== undefined;
  }

  /**
   * Ends the wait of the connection's blocked command, and keeps its later commands from waiting. It is called when the client
   * has closed its side of the connection and is probably gone. Such a client must not take elements that other clients wait for.
   */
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
        pipeline.readFor(pending, locatedWords(database, query).map(bytesOf), (outcome) => {
          if (outcome.kind === "reply") pending.index = Math.max(pending.index, outcome.index);
          answer(outcome.kind === "reply" ? outcome.reply : undefined);
        }),
      answer: (reply) => pipeline.answer(pending, reply),
    });
    this.#waiter = waiter;
    const stopObservingUser = access.onRevoked(pending.user, () => this.unblock(ACCESS_REVOKED));
    const timer = timeoutMs > 0 ? setTimeout(() => waiter.unblock(), Math.min(timeoutMs, TIMER_MS_MAX)) : undefined;
    pending.onReply = (reply) => {
      // Suspend first, because `receive` may resume the command.
      pipeline.suspend(pending);
      const before = waiter.words;
      const last = waiter.receive(reply);
      if (this.#waiter === waiter && waiter.words !== before) this.onRewrite?.(waiter.words);
      if (last !== undefined) pipeline.answer(pending, last);
      else if (waiter.isBlocked) this.onWait?.();
    };
    pending.onEnd = () => {
      this.#waiter = undefined;
      clearTimeout(timer);
      waiter.end();
      stopObservingUser();
    };
    // A repeated pop must fetch its stored reply, even if it has left its keys empty.
    waiter.start(pipeline.isReplicaWriting || pending.options.ordering?.isRepeated === true);
    if (this.#isLeaving) waiter.unblock();
  }
}
