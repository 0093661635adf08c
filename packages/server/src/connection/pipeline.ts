// Orders the commands of one connection, sends them to the replica, and answers them.
//
// Guarantees:
// - Every command gets one answer, and the answers have the order of the commands.
// - Writes are submitted without waiting for each other.
// - A read that follows an unanswered write goes through the log, behind that write. The same holds while a handler has open
//   writes, such as a blocking command that a write of this connection has woken.
// - A write that follows an unanswered read is submitted after the read was answered.
// - No read overtakes an earlier command on a faster way. Its reply would wait in memory, where no limit counts it.
// - A command without a reply in time gets an error that says whether it may have been applied. Large commands extend that time.
// - If it is unknown whether a command was applied, and later ones were already submitted, the connection ends after the error.

import { performance } from "node:perf_hooks";
import type { BlockRef, CommitIndex } from "@quorate/core";
import {
  accessErrors,
  bytesOf,
  CommandError,
  databasePrefix,
  isTenant,
  payloadBytes,
  type Reply,
  type TableEntry,
} from "@quorate/machine";
import { speaksFor } from "../access/guarded.ts";
import { type Outcome, PAUSE_MS_MAX, type Words } from "../replica-api.ts";
import type { RunningReplica } from "../running-replica.ts";
import type { Ending, Entry, Make } from "./entry.ts";
import { indeterminateText, isPassing, neverSent, notInTime, readFailed, refusalText, spaceRefusal } from "./errors.ts";
import type { ConnectionHandler, HandlerPipeline } from "./extension.ts";
import { EntryQueue } from "./queue.ts";
import type { SharedByConnections } from "./shared.ts";

/** An overloaded replica reads no more commands of the connection for so long, and longer while it stays overloaded. */
const REST_MS_MIN = 20;
const REST_MS_MAX = 1000;

/** A command may be applied so much later than its client waits, because clocks differ and blocks take time. */
const GRACE_MS = 5000;
/** A command in parts has so much more time for each block that it fills. */
const BLOCK_MS = 1000;

/** Whether the next command may start. In all states but `open`, `entry` is the last started command, and later ones wait. */
type State =
  | { readonly kind: "open" }
  /** Until the earlier reads have their replies. */
  | { readonly kind: "behind-reads"; readonly entry: Entry; proceed(): void }
  /** Until all earlier commands are answered. */
  | { readonly kind: "behind-all"; readonly entry: Entry; proceed(): void }
  /** Until `entry` has its reply. */
  | { readonly kind: "holding"; readonly entry: Entry };

const OPEN: State = { kind: "open" };

export interface PipelineOptions {
  readonly replica: RunningReplica;
  readonly deadlineMs: number;
  /** Read for each command. */
  readonly settings: { readonly database: number; readonly stale: boolean; readonly hasKeyUser: boolean };
  /** Called for each command when its turn has come. */
  start(entry: Entry): void;
  onRested(): void;
  onDefect(error: unknown): void;
  onBroken(reason: string): void;
}

const failed = (text: string): Reply => ({ kind: "error", text });

export class Pipeline implements HandlerPipeline {
  readonly queue: EntryQueue = new EntryQueue();
  handlers: readonly ConnectionHandler[] = [];
  /** The commit that the last answer reflects; 0 if there was none. */
  lastIndex: CommitIndex = 0;
  lastWrite: BlockRef | "none" | "unknown" = "none";
  /** The commit that has ordered that block. */
  lastWriteIndex: CommitIndex = 0;
  isClosed = false;
  readonly #options: PipelineOptions;
  readonly #replica: RunningReplica;
  readonly #shared: SharedByConnections;
  /** Made at its first use: it takes longer than a command, and some servers make a connection for each command. */
  #closing: AbortController | undefined;
  #state = OPEN;
  /** Tasks of this connection in the shared `WorkQueue`. No command starts while there is one. */
  #tasks = 0;
  #openReads = 0;
  #openWrites = 0;
  #openLoggedReads = 0;
  #timer: NodeJS.Timeout | undefined;
  #resting: NodeJS.Timeout | undefined;
  #restMs = REST_MS_MIN;
  #isTurning = false;

  constructor(options: PipelineOptions) {
    this.#options = options;
    this.#replica = options.replica;
    this.#shared = options.replica.connections;
  }

  /** Whether the replica has no time for further commands. `onRested` is called when it has. */
  get isResting(): boolean {
    return this.#resting !== undefined || this.#tasks > 0;
  }

  /** Aborted when the connection ends. */
  get closing(): AbortSignal {
    if (this.isClosed) return AbortSignal.abort();
    this.#closing ??= new AbortController();
    return this.#closing.signal;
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
    this.#turn();
  }

  /** Answers all commands that have no answer yet, with an error. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#closing?.abort();
    clearTimeout(this.#timer);
    clearTimeout(this.#resting);
    for (const entry of this.queue.empty()) {
      if (entry.reply === undefined) this.#settleUnanswered(entry, "the connection ended");
      entry.answer(entry.reply!, entry.ending, entry.index);
    }
  }

  startDeadline(entry: Entry): void {
    const { deadlineMs } = this.#options;
    entry.dueAt = performance.now() + deadlineMs;
    this.#timer ??= setTimeout(() => this.#expire(), deadlineMs).unref();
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
    const { session, stale = this.#options.settings.stale } = entry.options;
    entry.writes = session !== undefined || command.flags.includes("write");
    const refused = spaceRefusal(this.#replica, command, entry.words);
    if (refused !== undefined) this.refuse(entry, refused);
    else if (entry.writes && this.#openReads > 0) this.#submitBehindReads(entry, command);
    else if (entry.writes || this.#openWrites > 0 || (!stale && this.#handlersWrite && this.#mayLog(entry)))
      this.#submit(entry, command);
    else if (stale ? this.queue.head !== entry : this.#openLoggedReads > 0) this.#readBehindAll(entry, command);
    else if (stale) this.#readStale(entry);
    else {
      entry.way = "barrier";
      this.#openReads++;
      this.#replica.read(this.#located(entry.words), (outcome) => this.#receiveRead(entry, outcome), entry.user, this);
    }
  }

  holdLater(entry: Entry): void {
    this.#state = { kind: "holding", entry };
  }

  afterEarlier(entry: Entry, proceed: () => void): void {
    this.#state = { kind: "behind-all", entry, proceed };
  }

  suspend(entry: Entry): void {
    this.#countAnswered(entry);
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
    this.#schedule(entry, [...steps, () => this.#settle(entry, reply)]);
  }

  /** Answers with the reply of a command of the server. */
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

  /** Later commands wait until the promise is settled. If it rejects, the command is refused. */
  await<T>(entry: Entry, promise: Promise<T>, use: (value: T) => void): void {
    this.holdLater(entry);
    const end = (proceed: () => void): void => {
      // The command may have been answered because its time was over or the connection ended.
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
    return "ERR an internal error; the command was not applied";
  }

  /** Starts and answers commands as far as possible. */
  #turn(): void {
    if (this.#isTurning) return;
    this.#isTurning = true;
    try {
      while (this.#advance() || this.#deliver());
    } finally {
      this.#isTurning = false;
    }
  }

  #advance(): boolean {
    if (this.#tasks > 0) return false;
    const state = this.#state;
    if (state.kind === "open") {
      const entry = this.queue.startNext();
      if (entry !== undefined) this.#options.start(entry);
      return entry !== undefined;
    }
    if (state.kind === "holding") return false;
    if (state.kind === "behind-reads" ? this.#openReads > 0 : this.queue.head !== state.entry) return false;
    this.#state = OPEN;
    state.proceed();
    return true;
  }

  get #handlersWrite(): boolean {
    for (const handler of this.handlers) if (handler.hasOpenWrites) return true;
    return false;
  }

  /** A signed read must not enter the log when the server repeats it, and a guarded cluster refuses other reads there. */
  #mayLog({ options, user }: Entry): boolean {
    return options.clientSignature === undefined && speaksFor(this.#replica, user);
  }

  #readStale(entry: Entry): void {
    this.#schedule(entry, [
      () => this.#receive(entry, this.#replica.readStale(this.#located(entry.words), entry.user)),
    ]);
  }

  /** The earlier commands have deadlines of their own, so that of the read begins afterwards. */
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
    // A command that holds later ones must still hold them afterwards.
    const before = this.#state;
    const proceed = (): void => {
      this.#state = before;
      this.#submit(entry, command);
    };
    this.#state = { kind: "behind-reads", entry, proceed };
  }

  #submit(entry: Entry, command: TableEntry): void {
    const { session, clientSignature, notAfter } = entry.options;
    entry.way = "log";
    if (entry.writes) this.#countWrite(1);
    else this.#openLoggedReads++;
    // A large command goes into the log in parts. The next command must not overtake it.
    const blocks = payloadBytes(entry.words) / this.#replica.genesis.limits.payloadBytesMax;
    if (blocks > 0.5) this.holdLater(entry);
    const partsMs = Math.min(PAUSE_MS_MAX, BLOCK_MS * Math.floor(blocks));
    entry.dueAt += partsMs;
    (this.#options.settings.hasKeyUser ? this.#shared.signedCommands : this.#replica).submit(
      {
        // A signature covers the words. The machine selects the database of a tenant by itself.
        words:
          clientSignature !== undefined && isTenant(this.#options.settings.database)
            ? entry.words
            : this.#located(entry.words),
        user: entry.user,
        stamp: entry.stamp,
        notAfter: notAfter ?? this.#replica.now() + this.#options.deadlineMs + partsMs + GRACE_MS,
        origin: this,
        pauseMsMax: notAfter === undefined ? PAUSE_MS_MAX : 0,
        ...(session === undefined ? undefined : { session }),
        ...(clientSignature === undefined ? undefined : { clientSignature }),
      },
      (outcome) => this.#receive(entry, outcome),
    );
    if (entry.reply === undefined) for (const handler of this.handlers) handler.submitted(command, entry.words);
  }

  /**
   * Runs the steps of a command now, or in later turns if the replica is busy with such work. Later commands wait for them.
   * If a step returns a promise, the next step waits for it.
   */
  #schedule(entry: Entry, steps: readonly (() => unknown)[]): void {
    let at = 0;
    let isLate = false;
    const next = (): IteratorResult<undefined, void> => {
      const result = entry.reply === undefined ? steps[at++]?.() : undefined;
      if (result instanceof Promise) {
        void result.then(() => this.#shared.work.add({ next }));
        return { done: true, value: undefined };
      }
      if (entry.reply === undefined && at < steps.length) return { done: false, value: undefined };
      this.#tasks--;
      if (isLate) {
        this.#turn();
        this.#options.onRested();
      }
      return { done: true, value: undefined };
    };
    this.#tasks++;
    this.#shared.work.add({ next });
    isLate = true;
  }

  /** The barrier may have brought the commit that ends the sign-in. */
  #receiveRead(entry: Entry, outcome: Outcome): void {
    const { stamp, user } = entry;
    const isOutdated = outcome.kind === "reply" && stamp !== undefined && !this.#replica.holdsSignIn(user, stamp);
    this.#receive(entry, isOutdated ? { ...outcome, reply: accessErrors.signInOutdated.reply() } : outcome);
  }

  #receive(entry: Entry, outcome: Outcome): void {
    // The command was answered with an error before.
    if (entry.reply !== undefined) return;
    switch (outcome.kind) {
      case "reply": {
        entry.index = outcome.index;
        this.#restMs = REST_MS_MIN;
        if (entry.writes && outcome.block !== undefined) {
          this.lastWrite = outcome.block;
          this.lastWriteIndex = outcome.index;
        }
        const { finish } = entry.options;
        const reply = finish === undefined ? outcome.reply : finish(outcome.reply);
        if (entry.onReply === undefined) this.#settle(entry, reply);
        else entry.onReply(reply);
        break;
      }
      case "refused":
        if (entry.writes && isPassing(outcome.reason)) entry.order = "suspect";
        if (outcome.reason === "overloaded") this.#rest();
        this.#settle(entry, failed(refusalText(outcome.reason, this.#replica.machineConfig)));
        break;
      case "indeterminate":
        this.#settleUnanswered(entry, outcome.why);
    }
    this.#turn();
  }

  /** To read and refuse commands as fast as they come would take the time that the accepted ones need. */
  #rest(): void {
    if (this.#resting !== undefined) return;
    this.#resting = setTimeout(() => {
      this.#resting = undefined;
      this.#options.onRested();
    }, this.#restMs).unref();
    this.#restMs = Math.min(REST_MS_MAX, 2 * this.#restMs);
  }

  #settleUnanswered(entry: Entry, why: string): void {
    if (entry.way === "none") this.#settle(entry, failed(neverSent(why)));
    else if (!entry.writes) this.#settle(entry, failed(readFailed(why)));
    else {
      entry.order = "broken";
      this.lastWrite = "unknown";
      this.#settle(entry, failed(indeterminateText(why, entry.options)), "indeterminate");
    }
  }

  /** Decides the answer. `#deliver` sends it when all earlier ones are sent. */
  #settle(entry: Entry, reply: Reply, ending: Ending = reply.kind === "error" ? "refused" : "done"): void {
    entry.reply = reply;
    entry.ending = ending;
    this.#countAnswered(entry);
    entry.onEnd?.();
    if (this.#state.kind !== "open" && this.#state.entry === entry) this.#state = OPEN;
  }

  #countAnswered(entry: Entry): void {
    if (entry.way === "barrier") this.#openReads--;
    else if (entry.way === "log" && entry.writes) this.#countWrite(-1);
    else if (entry.way === "log") this.#openLoggedReads--;
  }

  #countWrite(change: 1 | -1): void {
    this.#openWrites += change;
    this.#shared.openWrites += change;
  }

  #deliver(): boolean {
    const entry = this.queue.head;
    if (entry?.reply === undefined) return false;
    if (entry.order !== "kept" && !this.#checkOrder(entry)) return false;
    this.queue.shift();
    if (entry.index !== 0) this.lastIndex = entry.index;
    try {
      entry.answer(entry.reply, entry.ending, entry.index);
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

  /** Decides whether the order of commands was kept. Returns false if that needs another turn. */
  #checkOrder(entry: Entry): boolean {
    if (entry.order === "judging") return false;
    if (!this.#laterGoThrough(entry)) entry.order = "kept";
    else if (entry.order === "suspect") {
      // Later commands were usually refused in the same turn. Then the order was kept.
      entry.order = "judging";
      setImmediate(() => {
        entry.order = "broken";
        this.#turn();
      });
      return false;
    }
    return true;
  }

  /** Whether later writes were submitted and not refused. */
  #laterGoThrough({ next }: Entry): boolean {
    if (next === undefined) return false;
    for (const later of this.queue.started(next)) {
      if (later.way === "log" && later.writes && !(later.reply !== undefined && later.ending === "refused"))
        return true;
    }
    return false;
  }

  #expire(): void {
    this.#timer = undefined;
    const now = performance.now();
    for (const entry of this.queue.started()) {
      if (entry.reply !== undefined || entry.dueAt === Infinity) continue;
      const waitedMs = now - entry.dueAt + this.#options.deadlineMs;
      const dueAt = entry.dueAt + Math.min(PAUSE_MS_MAX, this.#replica.pausedMs(waitedMs));
      if (dueAt > now) {
        this.#timer = setTimeout(() => this.#expire(), Math.ceil(dueAt - now)).unref();
        break;
      }
      this.#settleUnanswered(entry, notInTime(this.#options.deadlineMs));
    }
    this.#turn();
  }
}
