// Orders the commands of one connection, sends them to the replica, and answers them.
//
// Guarantees:
// - Every command gets one answer, and the answers have the order of the commands.
// - Writes are submitted without waiting for each other.
// - A read that follows an unanswered write goes through the log, behind that write. The same holds while a handler has open
//   writes, such as a blocking command that a write of this connection has woken.
// - A command that follows an unanswered read enters the log after that read was answered, unless the read is in the log too.
// - No read overtakes an earlier command by a faster path, because it could see an older state than that command.
// - An answer that has waited takes a turn at the gate. So do a stale read, and a command that starts behind an unanswered one. Any
//   other command starts in the turn of its request, or in that of the previous answer.
// - A command without a reply in time gets an error that says whether it may have been applied (`time-outs.ts`).
// - If it is unknown whether a command was applied, and later ones were already submitted, the connection closes after the error
//   (`write-order.ts`).
// - Replies that wait (`held-replies.ts`) and commands that stay in the replica after their answer (`in-flight.ts`) count as memory.

import type { BlockRef, CommitIndex } from "@quorate/core";
import {
  accessErrors,
  bytesOf,
  CommandError,
  databasePrefix,
  heldBytes,
  isRejected,
  isTenant,
  payloadBytes,
  type Reply,
  replyBytes,
  type TableEntry,
} from "@quorate/machine";
import { speaksFor } from "../access/signed-command-mode.ts";
import { type Outcome, PAUSE_MS_MAX, type Words } from "../replica-api.ts";
import type { RunningReplica } from "../running-replica.ts";
import { type ClientAtGate, ConnectionTurns } from "./connection-turns.ts";
import type { Ending, Entry, Make } from "./entry.ts";
import {
  indeterminateText,
  isPassing,
  neverSent,
  notInTime,
  readFailed,
  refusalText,
  spaceRefusal,
  WAS_FROZEN,
} from "./errors.ts";
import type { ConnectionHandler, HandlerPipeline } from "./extension.ts";
import { holdReply, mayAwaitTurn, takeReply } from "./held-replies.ts";
import { InFlight, PENDING_BYTES } from "./in-flight.ts";
import { OverloadPause } from "./overload-pause.ts";
import { EntryQueue } from "./queue.ts";
import type { SharedByConnections } from "./shared.ts";
import { TimeOuts } from "./time-outs.ts";
import { checkOrder } from "./write-order.ts";

/**
 * How long after its client's time-out a command may still be applied. The margin is needed because the members' clocks differ,
 * and committing a command takes time.
 */
const GRACE_MS = 5000;
/** The measured memory of a closed connection that a read of `readFor` keeps alive. */
const CLOSED_CONNECTION_BYTES = 4096;

/**
 * The state of a connection's pipeline, which determines whether the next command may start. It may only in the state `open`. In
 * the other states, `entry` is the last started command, and later commands wait.
 */
type State =
  | { readonly kind: "open" }
  /** The command `entry` waits to enter the log until the connection's earlier reads have their replies. */
  | { readonly kind: "behind-reads"; readonly entry: Entry; proceed(): void }
  /** The command `entry` waits until all earlier commands of the connection are answered. */
  | { readonly kind: "behind-all"; readonly entry: Entry; proceed(): void }
  /** Later commands of the connection wait until the command `entry` has its reply. */
  | { readonly kind: "holding"; readonly entry: Entry };

const OPEN: State = { kind: "open" };

export interface PipelineOptions {
  readonly replica: RunningReplica;
  readonly deadlineMs: number;
  /** The current settings of the connection. The pipeline reads them again for each command. */
  readonly settings: {
    readonly client: ClientAtGate | undefined;
    readonly actor: string;
    readonly database: number;
    readonly stale: boolean;
    readonly hasKeyUser: boolean;
  };
  /**
   * Starts to execute one command of the connection. The pipeline calls it for each command in the order of arrival, as soon as
   * the command no longer has to wait for earlier ones.
   */
  start(entry: Entry): void;
  /** Called when `isPaused` may have become false. */
  readonly onPauseEnd: () => void;
  onDefect(error: unknown): void;
  onBroken(reason: string): void;
}

const OVERLOADED: Outcome = { kind: "refused", reason: "overloaded" };

const failed = (text: string): Reply => ({ kind: "error", text });

export class Pipeline implements HandlerPipeline {
  readonly queue: EntryQueue = new EntryQueue();
  handlers: readonly ConnectionHandler[] = [];
  /** The index of the last commit in the state from which this connection's latest answer was computed; 0 if there is none. */
  lastIndex: CommitIndex = 0;
  lastWrite: BlockRef | "none" | "unknown" = "none";
  /** The commit that contains this connection's last write; 0 if there was none. */
  lastWriteIndex: CommitIndex = 0;
  isClosed = false;
  readonly #options: PipelineOptions;
  readonly #replica: RunningReplica;
  readonly #shared: SharedByConnections;
  /**
   * The controller of the signal that is aborted when the connection closes. It is created on first use, because creating it
   * takes longer than running a command, and some servers make a connection for each command.
   */
  #closing: AbortController | undefined;
  readonly #turns = new ConnectionTurns(() => {
    this.#turn();
    this.#options.onPauseEnd();
  });
  #state = OPEN;
  readonly #inFlight: InFlight;
  readonly #timeOuts: TimeOuts;
  readonly #overloadPause: OverloadPause;
  #isTurning = false;
  /** The last command that the running `#turn` may answer without a turn at the gate, for example because it has just had one. */
  #admitted: Entry | undefined;

  constructor(options: PipelineOptions) {
    this.#options = options;
    this.#replica = options.replica;
    this.#shared = options.replica.connections;
    this.#inFlight = new InFlight(this.#shared);
    this.#timeOuts = new TimeOuts(this.#replica, this.queue, options.deadlineMs, (entries) => this.#expire(entries));
    this.#overloadPause = new OverloadPause(options.onPauseEnd);
  }

  /**
   * Whether the server should pause reading from this connection, because the replica is too busy for further commands.
   * `onPauseEnd` is called when the pause ends.
   */
  get isPaused(): boolean {
    return this.#overloadPause.isActive || this.#inFlight.hasTasks || this.#turns.isWaiting;
  }

  /** Whether the gate has time for a step of this connection. If not, the connection pauses until its next turn. */
  hasTime(bytes?: number): boolean {
    return this.#turns.mayProceed(this.#options.settings.client, bytes);
  }

  /** A signal that is aborted when the connection closes. */
  get closing(): AbortSignal {
    if (this.isClosed) return AbortSignal.abort();
    this.#closing ??= new AbortController();
    return this.#closing.signal;
  }

  get heldBytes(): number {
    let bytes = this.queue.bytes + PENDING_BYTES * this.queue.count;
    for (const handler of this.handlers) bytes += handler.heldBytes;
    return bytes;
  }

  /** Whether an unanswered command is in the replica. */
  get awaitsReplica(): boolean {
    const inFlight = this.#inFlight;
    return inFlight.hasBarrierReads || inFlight.hasLoggedReads || inFlight.hasWrites;
  }

  get #hasAbandonedTooMuch(): boolean {
    const { abandoned } = this.#shared;
    return !abandoned.isEmpty && abandoned.isFullFor(this.#options.settings.actor);
  }

  get isReplicaWriting(): boolean {
    return this.#shared.openWrites > 0;
  }

  add(entry: Entry): void {
    if (this.isClosed) {
      entry.answer(failed(neverSent("the connection has ended")), "refused", 0);
      return;
    }
    this.queue.add(entry);
    if (entry === this.queue.head) this.#admitted = entry;
    this.#turn();
  }

  /** Answers all commands that have no answer yet, with an error. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#inFlight.abandonAll(this.#options.settings.actor, this.heldBytes);
    this.#closing?.abort();
    this.#timeOuts.close();
    this.#overloadPause.close();
    for (const entry of this.queue.empty()) {
      if (entry.reply === undefined) this.#settleUnanswered(entry, "the connection ended");
      entry.answer(this.#takeReply(entry), entry.ending, entry.index);
    }
  }

  startDeadline(entry: Entry): void {
    this.#timeOuts.start(entry);
  }

  answer(entry: Entry, reply: Reply): void {
    this.#settle(entry, reply);
    this.#turn();
  }

  refuse(entry: Entry, text: string): void {
    for (const handler of this.handlers) handler.refused();
    this.#settle(entry, failed(text));
  }

  send(entry: Entry, command: TableEntry): void {
    const { ordering, session, stale = this.#options.settings.stale, writeRefusal } = entry.options;
    entry.writes = session !== undefined || ordering !== undefined || command.flags.includes("write");
    const refused = (entry.writes ? writeRefusal : undefined) ?? spaceRefusal(this.#replica, command, entry.words);
    if (refused !== undefined) this.refuse(entry, refused);
    else if (this.#needsLog(entry, stale)) this.#submitBehindReads(entry, command);
    else if (this.#couldOvertake(entry, stale)) this.#readBehindAll(entry, command);
    else if (this.#hasAbandonedTooMuch && this.#wouldWait(stale)) this.#receive(entry, OVERLOADED);
    else if (stale) this.#readStale(entry);
    else this.#readBehindBarrier(entry);
  }

  enlarge(entry: Entry, bytes: number): void {
    entry.bytes += bytes;
    this.queue.bytes += bytes;
  }

  readFor(entry: Entry, words: Words, receive: (outcome: Outcome) => void): void {
    if (this.#hasAbandonedTooMuch) {
      receive(OVERLOADED);
      return;
    }
    // The read can outlive its command, so it counts as abandoned from the start.
    const { abandoned } = this.#shared;
    const { actor } = this.#options.settings;
    const bytes = heldBytes(words) + entry.bytes + CLOSED_CONNECTION_BYTES;
    abandoned.add(actor, bytes);
    const answer = (outcome: Outcome): void => {
      abandoned.add(actor, -bytes);
      receive(outcome);
    };
    this.#replica.read(words, answer, "", {
      get isClosed() {
        return entry.reply !== undefined;
      },
    });
  }

  holdLater(entry: Entry): void {
    this.#state = { kind: "holding", entry };
  }

  afterEarlier(entry: Entry, proceed: () => void): void {
    this.#state = { kind: "behind-all", entry, proceed };
  }

  suspend(entry: Entry): void {
    // A connection that has paused for the outcome of this command gets no answer that would wake it.
    if (entry.way !== "none" && this.queue.count > 1) queueMicrotask(() => this.#options.onPauseEnd());
    this.#inFlight.end(entry);
    entry.way = "none";
    entry.dueAt = Infinity;
  }

  resume(entry: Entry, command: TableEntry, isStale: boolean): void {
    this.startDeadline(entry);
    if (isStale) this.#readStale(entry);
    else this.send(entry, command);
    this.#turn();
  }

  complete(entry: Entry, steps: readonly (() => unknown)[], reply: Reply): void {
    entry.dueAt = Infinity;
    this.keep(entry, reply);
    this.#schedule(entry, [...steps, () => this.#settle(entry, reply)]);
  }

  keep(entry: Entry, part: Reply): void {
    if (entry.reply === undefined && !this.isClosed) holdReply(entry, part, this.#options.settings.client);
  }

  /**
   * Runs a command that the server answers without the state machine: calls the function `make` when it is the command's turn,
   * and sends its result to the client as the reply.
   */
  make(entry: Entry, make: Make): void {
    const settle = (reply: Reply): void => this.#settle(entry, reply);
    const step = (): void => {
      try {
        const made = make();
        if (made instanceof Promise) this.await(entry, made, settle);
        else settle(made);
      } catch (error) {
        this.refuse(entry, this.failureText(error));
      }
    };
    this.#schedule(entry, [step]);
  }

  /**
   * Makes the command `entry` wait for a promise, and then passes the promise's result to `use`. Later commands of the connection
   * do not start until then. If the promise rejects, the command is refused.
   */
  await<T>(entry: Entry, promise: Promise<T>, use: (value: T) => void): void {
    this.holdLater(entry);
    const end = (proceed: () => void): void => {
      // The command may already have been answered, because it timed out or the connection closed.
      if (entry.reply !== undefined) return;
      this.#state = OPEN;
      proceed();
      this.#turn();
    };
    promise.then(
      (value) => end(() => use(value)),
      (error: unknown) => end(() => this.refuse(entry, this.failureText(error))),
    );
  }

  failureText(error: unknown): string {
    if (error instanceof CommandError) return error.reply;
    this.#options.onDefect(error);
    return "ERR internal error; the command was not applied";
  }

  /**
   * Starts the connection's queued commands and delivers the answers that are ready, until neither is possible any more. A call
   * during another call does nothing.
   */
  #turn(): void {
    if (this.#isTurning) return;
    this.#isTurning = true;
    try {
      while (this.#advance() || this.#deliver());
    } finally {
      this.#isTurning = false;
      this.#admitted = undefined;
    }
  }

  #advance(): boolean {
    if (this.#inFlight.hasTasks) return false;
    const state = this.#state;
    if (state.kind === "open") {
      if (this.queue.hasFollower && !this.hasTime()) return false;
      const entry = this.queue.startNext();
      if (entry !== undefined) this.#options.start(entry);
      return entry !== undefined;
    }
    if (state.kind === "holding") return false;
    if (state.kind === "behind-reads" && this.#inFlight.hasBarrierReads) return false;
    if (state.kind === "behind-all" && this.queue.head !== state.entry) return false;
    this.#state = OPEN;
    state.proceed();
    return true;
  }

  /** Whether a command must go through the log: a write, or a read that must see a write which is still open. */
  #needsLog(entry: Entry, isStale: boolean): boolean {
    if (entry.writes || this.#inFlight.hasWrites) return true;
    return !isStale && this.#handlersWrite && this.#mayLog(entry);
  }

  /**
   * Whether a read could see an older state than an earlier command, because its path is faster. A stale read is faster than any
   * other command, and a read behind a barrier is faster than one in the log.
   */
  #couldOvertake(entry: Entry, isStale: boolean): boolean {
    return isStale ? this.queue.head !== entry : this.#inFlight.hasLoggedReads;
  }

  /** Whether a read would stay in the replica for a while. Only a stale read can have its reply at once. */
  #wouldWait(isStale: boolean): boolean {
    return !isStale || this.#shared.work.isBehind;
  }

  get #handlersWrite(): boolean {
    for (const handler of this.handlers) if (handler.hasOpenWrites) return true;
    return false;
  }

  /**
   * Whether a read may be sent through the log. It may not in two cases:
   * - The client has signed the read. The server may repeat a read, and a signed command must not enter the log again.
   * - The cluster is in signed-command mode, and the user is not bound to this member. The state machine would refuse the
   *   unsigned read.
   */
  #mayLog({ options, user }: Entry): boolean {
    return options.clientSignature === undefined && speaksFor(this.#replica, user);
  }

  #readBehindBarrier(entry: Entry): void {
    this.#inFlight.open(entry, "barrier");
    this.#inFlight.expectOutcome(entry);
    const receive = (outcome: Outcome): void => this.#receiveRead(entry, outcome);
    this.#replica.read(this.#located(entry.words), receive, entry.user, entry.options.origin ?? this);
  }

  #readStale(entry: Entry): void {
    const read = (): void => {
      this.#admitted = entry;
      if (entry.options.origin?.isClosed === true) this.refuse(entry, neverSent("its sender has cancelled it"));
      else this.#receive(entry, this.#replica.readStale(this.#located(entry.words), entry.user));
    };
    const { client } = this.#options.settings;
    // The turn comes before the read, because thousands of large replies could otherwise wait for their turns together.
    this.#schedule(entry, client?.hasTime() === false ? [() => client.nextTurn(), read] : [read]);
  }

  /**
   * Holds a read back until all earlier commands of the connection are answered, and then sends it to the replica. The read's
   * time-out starts only then. The wait before that is still bounded, because the earlier commands have their own time-outs.
   */
  #readBehindAll(entry: Entry, command: TableEntry): void {
    const before = this.#state;
    this.suspend(entry);
    this.afterEarlier(entry, () => {
      this.#state = before;
      this.resume(entry, command, false);
    });
  }

  #located(words: Words): Words {
    const { database } = this.#options.settings;
    return database === 0 ? words : [bytesOf(databasePrefix(database)), ...words];
  }

  #submitBehindReads(entry: Entry, command: TableEntry): void {
    if (!this.#inFlight.hasBarrierReads) {
      this.#submit(entry, command);
      return;
    }
    // A command that holds later ones must still hold them afterwards.
    const before = this.#state;
    const proceed = (): void => {
      this.#state = before;
      // The command's expiry counts from now. With an earlier time-out, it could be applied long after its error.
      this.startDeadline(entry);
      this.#submit(entry, command);
    };
    this.#state = { kind: "behind-reads", entry, proceed };
  }

  #submit(entry: Entry, command: TableEntry): void {
    if (this.#shared.freezes.isThawing()) {
      this.refuse(entry, WAS_FROZEN);
      return;
    }
    const { ordering, session = ordering?.numbering(), clientSignature, notAfter } = entry.options;
    this.#inFlight.open(entry, "log");
    // The command has taken its place in its session, so that later ones cannot be applied without it.
    if (this.#hasAbandonedTooMuch) {
      this.#receive(entry, OVERLOADED);
      return;
    }
    // A large command goes into the log in parts. The next command must not overtake it.
    const blocks = payloadBytes(entry.words) / this.#replica.genesis.limits.payloadBytesMax;
    if (blocks > 0.5 || entry.options.holdsLater === true) this.holdLater(entry);
    const timeOutMs = this.#timeOuts.extend(entry, blocks);
    this.#inFlight.expectOutcome(entry);
    (this.#options.settings.hasKeyUser ? this.#shared.signedCommands : this.#replica).submit(
      {
        // A signature covers the words. The machine selects the database of a tenant by itself.
        words:
          clientSignature !== undefined && isTenant(this.#options.settings.database)
            ? entry.words
            : this.#located(entry.words),
        user: entry.user,
        stamp: entry.stamp,
        notAfter: notAfter ?? this.#replica.now() + timeOutMs + GRACE_MS,
        origin: this,
        connection: this.#options.settings.client,
        waitMsMax: timeOutMs / 2,
        request: entry,
        mayRide: true,
        pauseMsMax: notAfter === undefined ? PAUSE_MS_MAX : 0,
        ...(session === undefined ? undefined : { session }),
        ...(clientSignature === undefined ? undefined : { clientSignature }),
      },
      (outcome) => this.#receive(entry, outcome),
    );
    if (entry.reply === undefined) for (const handler of this.handlers) handler.submitted(command, entry.words);
  }

  /**
   * Calls the functions in `steps` in order: now, or in later turns of the event loop if the `WorkQueue` of all connections is
   * busy. If a function returns a promise, the next one waits for it. The connection's later commands wait until all the
   * functions are done.
   */
  #schedule(entry: Entry, steps: (() => unknown)[]): void {
    if (entry.reply !== undefined) return;
    entry.steps?.splice(0);
    entry.steps = steps;
    let isLate = false;
    const user = this.#options.settings.actor;
    const next = (): IteratorResult<undefined, void> => {
      const result = steps.shift()?.();
      if (result instanceof Promise) {
        void result.then(() => this.#shared.work.add({ next }, { user }));
        return { done: true, value: undefined };
      }
      if (steps.length > 0) return { done: false, value: undefined };
      this.#inFlight.endTask();
      if (isLate) {
        this.#turn();
        this.#options.onPauseEnd();
      }
      return { done: true, value: undefined };
    };
    this.#inFlight.startTask();
    this.#shared.work.add({ next }, { user });
    isLate = true;
  }

  /**
   * Handles the outcome of a linearizable read. Checks again that the client is still signed in, because the replica may have
   * applied a commit that ends the sign-in while the read waited.
   */
  #receiveRead(entry: Entry, outcome: Outcome): void {
    const { stamp, user } = entry;
    const isOutdated = outcome.kind === "reply" && stamp !== undefined && !this.#replica.holdsSignIn(user, stamp);
    this.#receive(entry, isOutdated ? { ...outcome, reply: accessErrors.signInOutdated.reply() } : outcome);
  }

  #receive(entry: Entry, outcome: Outcome): void {
    this.#inFlight.receiveOutcome(entry);
    // The command was answered with an error before.
    if (entry.reply !== undefined) return;
    switch (outcome.kind) {
      case "reply": {
        entry.index = outcome.index;
        entry.work = outcome.work;
        this.#overloadPause.reset();
        if (entry.writes && outcome.block !== undefined) {
          this.lastWrite = outcome.block;
          this.lastWriteIndex = outcome.index;
          entry.options.onCommit?.(outcome.index);
        }
        const { finish } = entry.options;
        const reply = finish === undefined ? outcome.reply : finish(outcome.reply);
        if (entry.onReply === undefined) this.#settle(entry, reply);
        else entry.onReply(reply);
        break;
      }
      case "refused":
        if (entry.writes && isPassing(outcome.reason)) entry.order = "suspect";
        if (outcome.reason === "overloaded") this.#overloadPause.start();
        this.#settle(entry, failed(refusalText(outcome.reason, this.#replica.machineConfig)));
        break;
      case "indeterminate":
        this.#settleUnanswered(entry, outcome.why);
    }
    this.#turn();
  }

  #settleUnanswered(entry: Entry, why: string): void {
    if (!this.isClosed) this.#inFlight.abandon(entry, this.#options.settings.actor);
    if (entry.way === "none") this.#settle(entry, failed(neverSent(why)));
    else if (!entry.writes) this.#settle(entry, failed(readFailed(why)));
    else {
      entry.order = "broken";
      this.lastWrite = "unknown";
      this.#settle(entry, failed(indeterminateText(why, entry.options)), "indeterminate");
    }
  }

  #settle(entry: Entry, reply: Reply, ending: Ending = isRejected(reply) ? "refused" : "done"): void {
    const { ordering } = entry.options;
    // An earlier attempt may have been applied through another replica, although this one has failed.
    const mayBeWrong = reply.kind === "error" && ordering?.isRepeated === true;
    if (mayBeWrong && !this.isClosed) {
      entry.dueAt = Infinity;
      this.#schedule(entry, [() => this.#setAnswer(entry, ordering.correct(reply), ending)]);
    } else this.#setAnswer(entry, reply, ending);
  }

  /** Sets the answer of a command. `#deliver` sends it after all earlier answers. */
  #setAnswer(entry: Entry, reply: Reply, ending: Ending): void {
    entry.reply = reply;
    entry.ending = ending;
    entry.steps?.splice(0);
    this.#inFlight.end(entry);
    entry.onEnd?.();
    if (this.#state.kind !== "open" && this.#state.entry === entry) this.#state = OPEN;
    if (entry !== this.queue.head && entry.replyBytes === 0) this.#holdAnswer(entry, reply);
  }

  /** Counts an answer that cannot be delivered yet. If too many answers wait for turns, it admits this one instead. */
  #holdAnswer(entry: Entry, reply: Reply): void {
    if (!this.isClosed) holdReply(entry, reply, this.#options.settings.client);
    // Holding the reply may have closed the connection.
    if (this.isClosed || !this.#turns.isWaiting) return;
    if (!mayAwaitTurn(entry, this.#shared)) this.#admitted = entry;
  }

  #takeReply(entry: Entry): Reply {
    return takeReply(entry, this.#options.settings.client, this.#shared);
  }

  #deliver(): boolean {
    const entry = this.queue.head;
    if (entry?.reply === undefined) return false;
    if (entry.order !== "kept" && !this.#isOrderKnown(entry)) return false;
    if (!this.#hasTimeToAnswer(entry, entry.reply)) return false;
    this.queue.shift();
    if (entry === this.#admitted) this.#admitted = undefined;
    if (entry.index !== 0) this.lastIndex = entry.index;
    try {
      entry.answer(this.#takeReply(entry), entry.ending, entry.index, entry.work);
    } catch (error) {
      this.#options.onDefect(error);
      this.#options.onBroken("an answer could not be sent");
      this.close();
      return true;
    }
    if (entry.order === "broken") {
      this.#options.onBroken("a command was lost on its way while later ones of the same connection may go through");
      this.close();
    }
    return true;
  }

  /** Asks the gate for time. A reply that must wait for a turn counts as memory of the client. */
  #hasTimeToAnswer(entry: Entry, reply: Reply): boolean {
    const bytes = entry.replyBytes || replyBytes(reply, Infinity);
    // The size of an admitted reply only counts against the time of later work.
    if (this.#admitted !== undefined) this.#options.settings.client?.hasTime(bytes);
    else if (!this.hasTime(bytes)) {
      if (entry.replyBytes === 0) this.#holdAnswer(entry, reply);
      return this.#admitted !== undefined;
    }
    return true;
  }

  #isOrderKnown(entry: Entry): boolean {
    return checkOrder(this.queue, entry, () => this.#turn());
  }

  #expire(entries: Iterable<Entry>): void {
    for (const entry of entries) this.#settleUnanswered(entry, notInTime(this.#options.deadlineMs));
    this.#turn();
  }
}
