// The commands of one client connection. The Redis server, HTTP and WebSockets use it. Every command gets one answer, and the
// answers have the order of the commands.
//
// The commands of a connection take effect in their order:
// - Writes are submitted without waiting for each other.
// - A read that follows an unanswered write goes through the log, behind that write. The same holds for a read that follows a
//   blocking command which another write of this connection has woken.
// - A write that follows an unanswered read is submitted after the read was answered.
// - If it is unknown whether a command was applied, and later ones were already submitted, the connection ends after the error.
import { performance } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import type { BlockRef, CommitIndex } from "@quorate/core";
import {
  arityFits,
  byteString,
  bytesOf,
  CommandError,
  databasePrefix,
  KeyWaiters,
  mayGrow,
  OUT_OF_MEMORY,
  type Reply,
  replyBytes,
  type TableEntry,
  unknownCommand,
  waitingTime,
} from "@quorate/machine";
import type { Access } from "../access/access.ts";
import type { Audit } from "../audit.ts";
import type { Outcome, RunningReplica, Words } from "../running-replica.ts";
import { type Answer, Entry, type LocalOptions, type Make, payloadBytes, type RunOptions } from "./entry.ts";
import {
  ACCESS_REVOKED,
  EXEC_ABORTED,
  indeterminateText,
  isPassing,
  LOCAL_REPLIES_TOO_LARGE,
  NO_AUTH,
  NOT_IN_TRANSACTION,
  neverSent,
  notInTime,
  OUT_OF_SPACE,
  readFailed,
  refusalText,
  TOO_MANY_WAITING,
  transactionTooLarge,
} from "./errors.ts";
import { NameTable } from "./names.ts";
import { EntryQueue } from "./queue.ts";
import { ConnectionTransaction } from "./transaction.ts";
import { waitForWitnesses } from "./wait.ts";
import { WorkQueue } from "./work-queue.ts";

export interface ConnectionLimits {
  /** Limits for unanswered commands and their bytes. Above them, `isFull` is true, and the server reads no more commands. */
  readonly pendingMax: number;
  readonly pendingBytesMax: number;
}

export const DEFAULT_CONNECTION_LIMITS: ConnectionLimits = { pendingMax: 1024, pendingBytesMax: 1024 * 1024 };

/** Memory for the requests and replies of all connections of a server. A small heap needs the rest for the state machine. */
export const HELD_BYTES_MAX: number = Math.min(512 * 1024 * 1024, getHeapStatistics().heap_size_limit / 4);

export const DEFAULT_DEADLINE_MS = 10_000;

/** An overloaded replica reads no more commands of the connection for so long, and longer while it stays overloaded. */
const REST_MS_MIN = 20;
const REST_MS_MAX = 1000;

/** Replies to the commands of the server in one transaction. */
const LOCAL_REPLY_BYTES_MAX = 2 * 1024 * 1024;

/** The longest time that a timer can take. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** A command may be applied so much later than its client waits, because clocks differ and blocks take time. */
const GRACE_MS = 5000;

export interface ConnectionOptions {
  readonly replica: RunningReplica;
  readonly access: Access;
  readonly limits?: ConnectionLimits | undefined;
  /** After this time, an unanswered command is answered with an error. */
  readonly deadlineMs?: number | undefined;
  readonly audit?: Audit;
  /** Called when `isFull` is false again after an overload. */
  readonly onRested?: () => void;
  /** Called for an unexpected exception. The request has failed, and the replica continues. */
  readonly onDefect?: (error: unknown) => void;
  /** Called if the order of commands was lost. Close the connection after the answers that are already sent. */
  onBroken(reason: string): void;
}

const OK: Reply = { kind: "simple", text: "OK" };
const QUEUED: Reply = { kind: "simple", text: "QUEUED" };
const NO_OPTIONS: RunOptions = {};
/** The character 0. */
const ZERO = 0x30;
const NO_WORDS: Words = [];
const EXISTS = bytesOf("EXISTS");
const CHANGES_RANGE: Words = [bytesOf("CHANGES.RANGE")];

const failed = (text: string): Reply => ({ kind: "error", text });

export class Connection {
  /** The signed-in user. */
  user: string | undefined;
  /** The database of the commands. */
  database = 0;
  /** Answer reads from the local state, which may be out of date. */
  stale = false;
  /** The commit that the last answer reflects; 0 if there was none. */
  lastIndex: CommitIndex = 0;
  readonly #replica: RunningReplica;
  readonly #access: Access;
  readonly #limits: ConnectionLimits;
  readonly #deadlineMs: number;
  readonly #onRested: () => void;
  readonly #onBroken: (reason: string) => void;
  readonly #audit: Audit | undefined;
  readonly #onDefect: (error: unknown) => void;
  readonly #shared: Shared;
  readonly #transaction: ConnectionTransaction;
  readonly #queue = new EntryQueue();
  /** Tasks of this connection in the shared `WorkQueue`. */
  #tasks = 0;
  readonly #waiters: KeyWaiters;
  /** A command that waits for something. Later commands are not processed before it goes on. */
  #blocked: { readonly entry: Entry; readonly until: "read" | "answered" | "settled"; go(): void } | undefined;
  /** The database of the watched keys. */
  #watchedDatabase = 0;
  #openReads = 0;
  #openWrites = 0;
  #lastWrite: BlockRef | "none" | "unknown" = "none";
  #timer: NodeJS.Timeout | undefined;
  #resting: NodeJS.Timeout | undefined;
  #restMs = REST_MS_MIN;
  #isTurning = false;
  #isLeaving = false;
  readonly #closing = new AbortController();
  isClosed = false;

  constructor(options: ConnectionOptions) {
    const { replica, access, audit, limits, deadlineMs, onBroken, onDefect, onRested } = options;
    this.#replica = replica;
    this.#access = access;
    this.#limits = limits ?? DEFAULT_CONNECTION_LIMITS;
    this.#deadlineMs = deadlineMs ?? DEFAULT_DEADLINE_MS;
    this.#onBroken = onBroken;
    this.#onRested = onRested ?? (() => undefined);
    this.#audit = audit;
    this.#onDefect = onDefect ?? (() => undefined);
    this.#shared = sharedOf(replica);
    this.#waiters = this.#shared.waiters;
    this.#transaction = new ConnectionTransaction(replica.commands, replica.machineConfig);
  }

  /** Unanswered commands, and their bytes. */
  get pendingCount(): number {
    return this.#queue.count;
  }

  get pendingBytes(): number {
    return this.#queue.bytes;
  }

  /** Whether the client has signed in, or does not need to. */
  get isAllowedIn(): boolean {
    return this.user !== undefined || this.#access.open;
  }

  /** The error for clients that have not signed in (`NOAUTH …`), or for all clients while the users are not known (`LOADING …`). */
  get signInRefusal(): string | undefined {
    if (this.isAllowedIn) return undefined;
    const [anyCommand] = this.#replica.commands.values();
    return (anyCommand && this.#access.refusal("", anyCommand)) ?? NO_AUTH;
  }

  /** Whether commands are queued for EXEC. */
  get isInTransaction(): boolean {
    return this.#transaction.isOpen;
  }

  get queuedCount(): number {
    return this.#transaction.queuedCount;
  }

  /** Memory of the commands and watched keys that are kept until EXEC. */
  get transactionBytes(): number {
    return this.#transaction.bytes;
  }

  /** Whether the server should stop reading from this client. */
  get isFull(): boolean {
    if (this.#resting !== undefined || this.#tasks > 0) return true;
    return this.pendingCount >= this.#limits.pendingMax || this.pendingBytes >= this.#limits.pendingBytesMax;
  }

  /** Whether the server should read again. Half of the limits, so that reading does not stop and start with every command. */
  get hasRoom(): boolean {
    if (this.#resting !== undefined || this.#tasks > 0) return false;
    return this.pendingCount * 2 <= this.#limits.pendingMax && this.pendingBytes * 2 <= this.#limits.pendingBytesMax;
  }

  /** Runs a command of the machine. Its words must not change any more. `command` saves a look-up. */
  run(words: Words, answer: Answer, options: RunOptions = NO_OPTIONS, command?: TableEntry): void {
    const entry = new Entry(words, answer, options);
    entry.command = command ?? this.#shared.names.find(words[0]);
    this.#add(entry);
  }

  /**
   * Answers a command that the server runs itself. Later commands wait until a promise that `make` returns is settled. `words`
   * count as memory of the connection until then.
   */
  local(make: Make, answer: Answer, options: LocalOptions = {}, words: Words = NO_WORDS): void {
    this.#add(new Entry(words, answer, NO_OPTIONS, make, options));
  }

  /** Returns false if the secret is wrong. Rejects with a `CommandError` if it cannot be checked now. */
  async signIn(user: string | undefined, secret: string): Promise<boolean> {
    const name = await this.#access.signIn(user, secret);
    if (name === undefined) this.#audit?.("a sign-in failed", { user });
    else this.user = name;
    return name !== undefined;
  }

  /** Signs out, and discards the transaction and all settings. Commands that were submitted continue. */
  reset(): void {
    this.user = undefined;
    this.database = 0;
    this.stale = false;
    this.#transaction.reset();
  }

  /** Resolves with the number of other members that have the last write, when it is reached or after the time-out (0: none). */
  wait(members: number, timeoutMs: number): Promise<number> {
    const { signal } = this.#closing;
    return waitForWitnesses({ replica: this.#replica, block: this.#lastWrite, members, timeoutMs, signal });
  }

  /** Answers all commands that have no answer yet, with an error. May be called twice. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#closing.abort();
    clearTimeout(this.#timer);
    clearTimeout(this.#resting);
    for (const entry of this.#queue.empty()) {
      if (entry.reply === undefined) this.#settleUnanswered(entry, "the connection ended");
      entry.answer(entry.reply!, entry.ending, entry.index);
    }
  }

  #add(entry: Entry): void {
    if (this.isClosed) {
      entry.answer(failed(neverSent("the connection has ended")), "refused", 0);
      return;
    }
    this.#queue.add(entry);
    this.#turn();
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
    const blocked = this.#blocked;
    if (blocked !== undefined) {
      if (blocked.until === "settled") return false;
      if (blocked.until === "read" ? this.#openReads > 0 : this.#queue.head !== blocked.entry) return false;
      this.#blocked = undefined;
      blocked.go();
      return true;
    }
    const entry = this.#queue.look();
    if (entry === undefined) return false;
    if (entry.make === undefined) this.#take(entry);
    else this.#takeLocal(entry, entry.make, entry.local ?? {});
    return true;
  }

  #take(entry: Entry): void {
    this.#startDeadline(entry);
    const { command, words } = entry;
    entry.user = this.user ?? "";
    const strange = this.signInRefusal;
    if (strange !== undefined) this.#refuse(entry, strange);
    else if (command === undefined) this.#refuse(entry, unknownCommand(words.map(byteString)).reply);
    else if (command.flags.includes("connection") || !arityFits(command, words.length)) this.#transact(entry, command);
    else this.#check(entry, command);
  }

  #startDeadline(entry: Entry): void {
    entry.dueAt = performance.now() + this.#deadlineMs;
    this.#timer ??= setTimeout(() => this.#expire(), this.#deadlineMs).unref();
  }

  /** Checks the permission, and replaces secrets by hashes. */
  #check(entry: Entry, command: TableEntry): void {
    const refused = this.#access.refusal(this.user ?? "", command, entry.words);
    if (refused !== undefined) {
      this.#refuse(entry, refused);
      return;
    }
    if (command.flags.includes("admin") && command.flags.includes("write"))
      this.#audit?.("an administrative command", { user: this.user, command: command.name });
    const sealing = attempt(() => this.#access.seal(entry.words, command));
    if (sealing instanceof Promise) {
      this.#await(entry, sealing, (sealed) => {
        entry.words = sealed;
        this.#dispatch(entry, command);
      });
    } else if (sealing instanceof CommandError) this.#refuse(entry, sealing.reply);
    else {
      entry.words = sealing;
      this.#dispatch(entry, command);
    }
  }

  #dispatch(entry: Entry, command: TableEntry): void {
    if (this.#transaction.isOpen || command.name === "UNWATCH") {
      const refused = this.#roomRefusal(command, entry.words);
      if (refused !== undefined) this.#refuse(entry, refused);
      else if (!this.#transaction.hasRoomFor(entry.words)) this.#refuse(entry, this.#transactionTooLarge());
      else this.#transact(entry, command);
    } else if (!this.#sendWaiting(entry, command)) this.#send(entry, command);
  }

  /**
   * Sends a command that may wait for a key, once everything before it is answered. Nothing behind it starts before it is
   * answered. Returns false if the command does not wait.
   */
  #sendWaiting(entry: Entry, command: TableEntry): boolean {
    if (command.blocks === undefined) return false;
    const words = entry.words.map(byteString);
    const timeoutMs = waitingTime(command, words);
    if (timeoutMs === undefined) return false;
    const begin = (): void => {
      if (!this.#waiters.hasRoomFor(words.length)) {
        this.#refuse(entry, TOO_MANY_WAITING);
        return;
      }
      this.#blocked = { entry, until: "settled", go() {} };
      entry.dueAt = Infinity;
      const waiter = this.#waiters.add({
        command,
        words,
        database: this.database,
        session: entry.options.session,
        run: (repeated, isLocal) => {
          if (repeated !== words) entry.words = repeated.map(bytesOf);
          this.#startDeadline(entry);
          if (isLocal) this.#readLocally(entry);
          else this.#send(entry, command);
          this.#turn();
        },
        read: (query, answer) =>
          this.#replica.read(this.#located(query.map(bytesOf)), (outcome) => {
            if (outcome.kind === "reply") entry.index = Math.max(entry.index, outcome.index);
            answer(outcome.kind === "reply" ? outcome.reply : undefined);
          }),
        answer: (reply) => {
          this.#settle(entry, reply, "done");
          this.#turn();
        },
      });
      entry.waiter = waiter;
      entry.stopObservingUser = this.#access.onRevoked(entry.user, () => waiter.unblock(failed(ACCESS_REVOKED)));
      if (timeoutMs > 0) entry.waitTimer = setTimeout(() => waiter.unblock(), Math.min(timeoutMs, TIMER_MS_MAX));
      waiter.start(this.#shared.openWrites > 0);
      if (this.#isLeaving) waiter.unblock();
    };
    this.#blocked = { entry, until: "answered", go: begin };
    return true;
  }

  /** Whether a command waits for a key. */
  get isWaiting(): boolean {
    return this.#blocked?.entry.waiter?.isBlocked === true;
  }

  /** Ends the wait of a command for a key, with its reply for nothing found or with an error. Returns false if none waits. */
  unblock(error?: string): boolean {
    const waiter = this.#blocked?.entry.waiter;
    waiter?.unblock(error === undefined ? undefined : failed(error));
    return waiter !== undefined;
  }

  /** The client has closed its side, and is probably gone. It must not get what others wait for. */
  leave(): void {
    this.#isLeaving = true;
    this.unblock();
  }

  /** Handles MULTI, EXEC and WATCH, and commands with the wrong number of words. */
  #transact(entry: Entry, command: TableEntry): void {
    const { isOpen } = this.#transaction;
    const isExec = isOpen && command.name === "EXEC" && entry.words.length === 1;
    if (isExec && this.#transaction.mustFail) {
      this.#transaction.reset();
      this.#settle(entry, failed(EXEC_ABORTED), "refused");
      return;
    }
    const step = this.#transaction.take(entry.words.map(byteString), entry.finish);
    switch (step.kind) {
      case "reply":
        this.#settle(entry, step.reply, step.reply.kind === "error" ? "refused" : "done");
        return;
      case "run":
        // This is UNWATCH, which the transaction has processed.
        this.#settle(entry, OK, "done");
        return;
      case "watch":
        entry.words = CHANGES_RANGE;
        // WATCH needs no permission to read the change log. A numbered command needs the user of its session.
        if (entry.options.session === undefined) entry.user = "";
        entry.finish = (reply) => {
          if (reply.kind !== "array" || reply.items[1]?.kind !== "integer") return reply;
          this.#transaction.watched(step.keys, Number(reply.items[1].value), (key) => this.#isMissing(key));
          this.#watchedDatabase = this.database;
          return OK;
        };
        this.#blocked = { entry, until: "settled", go() {} };
        this.#send(entry, this.#replica.commands.get("changes.range")!);
        return;
      case "submit":
        this.#exec(entry, step.words.map(bytesOf));
    }
  }

  #isMissing(key: string): boolean {
    const outcome = this.#replica.readStale(this.#located([EXISTS, bytesOf(key)]));
    return outcome.kind === "reply" && outcome.reply.kind === "integer" && Number(outcome.reply.value) === 0;
  }

  #exec(entry: Entry, words: Words): void {
    if (words[1]![0] !== ZERO && this.#watchedDatabase !== this.database) {
      // The watched keys are in another database than the transaction.
      this.#transaction.reset();
      this.#settle(entry, { kind: "null-array" }, "done");
      return;
    }
    const locals = this.#transaction.finish();
    const command = this.#shared.names.find(words[0])!;
    // Users and the free space may have changed since the commands were queued.
    const refused = this.#access.refusal(this.user ?? "", command, words) ?? this.#roomRefusal(command, words);
    if (refused !== undefined) {
      this.#settle(entry, failed(`EXECABORT Transaction discarded because of: ${refused}`), "refused");
      return;
    }
    entry.words = words;
    entry.command = command;
    entry.locals = locals;
    this.#send(entry, command);
  }

  /** Submits the command to the log, or reads without the log. */
  #send(entry: Entry, command: TableEntry): void {
    const { session, stale = this.stale } = entry.options;
    entry.writes = session !== undefined || command.flags.includes("write");
    const refused = this.#spaceRefusal(command, entry.words);
    if (refused !== undefined) this.#refuse(entry, refused);
    else if (entry.writes && this.#openReads > 0)
      this.#blocked = { entry, until: "read", go: () => this.#submit(entry) };
    else if (entry.writes || this.#openWrites > 0 || (!stale && this.#waiters.running > 0)) this.#submit(entry);
    else if (stale) this.#readLocally(entry);
    else {
      entry.way = "barrier";
      this.#openReads++;
      this.#replica.read(this.#located(entry.words), (outcome) => this.#receive(entry, outcome), entry.user);
    }
  }

  #readLocally(entry: Entry): void {
    this.#schedule(entry, [
      () => this.#receive(entry, this.#replica.readStale(this.#located(entry.words), entry.user)),
    ]);
  }

  #located(words: Words): Words {
    return this.database === 0 ? words : [bytesOf(databasePrefix(this.database)), ...words];
  }

  #submit(entry: Entry): void {
    const { session, clientSignature, notAfter } = entry.options;
    entry.way = "log";
    if (entry.writes) this.#countWrite(1);
    // A large command goes into the log in parts. The next command must not overtake it.
    if (payloadBytes(entry.words) > this.#replica.genesis.limits.payloadBytesMax / 2)
      this.#blocked = { entry, until: "settled", go() {} };
    this.#replica.submit(
      {
        words: this.#located(entry.words),
        user: entry.user,
        notAfter: notAfter ?? this.#replica.now() + this.#deadlineMs + GRACE_MS,
        ...(session === undefined ? undefined : { session }),
        ...(clientSignature === undefined ? undefined : { clientSignature }),
      },
      (outcome) => this.#receive(entry, outcome),
    );
    if (entry.waiter === undefined && entry.reply === undefined)
      this.#waiters.popAfter(entry.command!, entry.words, this.database);
  }

  #takeLocal(entry: Entry, make: Make, { when = "now", inTransaction = "queue" }: LocalOptions): void {
    if (this.#transaction.isOpen && inTransaction !== "run") {
      if (inTransaction === "refuse" || !this.isAllowedIn) this.#refuse(entry, NOT_IN_TRANSACTION);
      else if (!this.#transaction.hasRoomForLocal(entry.words)) this.#refuse(entry, this.#transactionTooLarge());
      else {
        this.#transaction.queueLocal(make, entry.words);
        this.#settle(entry, QUEUED, "done");
      }
      return;
    }
    const go = (): void => this.#schedule(entry, [() => this.#make(entry, make)]);
    if (when === "now" || this.#queue.head === entry) go();
    else this.#blocked = { entry, until: "answered", go };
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
        this.#onRested();
      }
      return { done: true, value: undefined };
    };
    this.#tasks++;
    this.#shared.work.add({ next });
    isLate = true;
  }

  /** Runs the server's commands of an applied transaction, and inserts their replies. */
  #completeExec(entry: Entry, replies: readonly Reply[]): void {
    const items = [...replies];
    let bytesLeft = LOCAL_REPLY_BYTES_MAX;
    const steps = entry.locals.map((local) => () => {
      const { at } = local;
      if (local.kind === "finish") return void (items[at] = local.finish(items[at]!));
      const insert = (reply: Reply): void => {
        bytesLeft -= replyBytes(reply, bytesLeft);
        items.splice(at, 0, reply);
      };
      const made = bytesLeft < 0 ? failed(LOCAL_REPLIES_TOO_LARGE) : this.#makeQueued(local.make);
      return made instanceof Promise ? made.then(insert) : insert(made);
    });
    entry.dueAt = Infinity;
    this.#schedule(entry, [...steps, () => this.#settle(entry, { kind: "array", items }, "done")]);
  }

  #makeQueued(make: Make): ReturnType<Make> {
    const replyTo = (error: unknown): Reply => failed(this.#failureText(error));
    try {
      const made = make();
      return made instanceof Promise ? made.catch(replyTo) : made;
    } catch (error) {
      return replyTo(error);
    }
  }

  #make(entry: Entry, make: Make): void {
    let made: ReturnType<Make>;
    try {
      made = make();
    } catch (error) {
      this.#refuse(entry, this.#failureText(error));
      return;
    }
    const settle = (reply: Reply): void => this.#settle(entry, reply, reply.kind === "error" ? "refused" : "done");
    if (made instanceof Promise) this.#await(entry, made, settle);
    else settle(made);
  }

  /** Later commands wait until the promise is settled. */
  #await<T>(entry: Entry, promise: Promise<T>, use: (value: T) => void): void {
    const waiting = { entry, until: "settled", go() {} } as const;
    this.#blocked = waiting;
    const end = (go: () => void): void => {
      // The command may have been answered because its time was over or the connection ended.
      if (entry.reply !== undefined || this.#blocked !== waiting) return;
      this.#blocked = undefined;
      go();
      this.#turn();
    };
    promise.then(
      (value) => end(() => use(value)),
      (error: unknown) => end(() => this.#refuse(entry, this.#failureText(error))),
    );
  }

  #failureText(error: unknown): string {
    if (error instanceof CommandError) return error.reply;
    this.#onDefect(error);
    return "ERR an internal error; the command was not applied";
  }

  #receive(entry: Entry, outcome: Outcome): void {
    // The command was answered with an error before.
    if (entry.reply !== undefined) return;
    switch (outcome.kind) {
      case "reply": {
        entry.index = outcome.index;
        this.#restMs = REST_MS_MIN;
        if (entry.writes && outcome.block !== undefined) this.#lastWrite = outcome.block;
        if (entry.locals.length > 0 && outcome.reply.kind === "array") {
          this.#completeExec(entry, outcome.reply.items);
          break;
        }
        const answer = entry.finish === undefined ? outcome.reply : entry.finish(outcome.reply);
        const reply = entry.waiter === undefined ? answer : entry.waiter.receive(answer);
        if (reply !== undefined) this.#settle(entry, reply, reply.kind === "error" ? "refused" : "done");
        else {
          this.#countAnswered(entry);
          entry.way = "none";
          entry.dueAt = Infinity;
        }
        break;
      }
      case "refused":
        if (entry.writes && isPassing(outcome.reason)) entry.order = "suspect";
        if (outcome.reason === "overloaded") this.#rest();
        this.#settle(entry, failed(refusalText(outcome.reason, this.#replica.machineConfig)), "refused");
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
      this.#onRested();
    }, this.#restMs).unref();
    this.#restMs = Math.min(REST_MS_MAX, 2 * this.#restMs);
  }

  /** The command was not submitted. */
  #refuse(entry: Entry, text: string): void {
    this.#transaction.refuse();
    this.#settle(entry, failed(text), "refused");
  }

  #settleUnanswered(entry: Entry, why: string): void {
    if (entry.way === "none") this.#settle(entry, failed(neverSent(why)), "refused");
    else if (!entry.writes) this.#settle(entry, failed(readFailed(why)), "refused");
    else {
      entry.order = "broken";
      this.#lastWrite = "unknown";
      this.#settle(entry, failed(indeterminateText(why, entry.options)), "indeterminate");
    }
  }

  #settle(entry: Entry, reply: Reply, ending: Entry["ending"]): void {
    entry.reply = reply;
    entry.ending = ending;
    this.#countAnswered(entry);
    clearTimeout(entry.waitTimer);
    entry.waiter?.end();
    entry.stopObservingUser?.();
    if (this.#blocked?.entry === entry) this.#blocked = undefined;
  }

  #countAnswered(entry: Entry): void {
    if (entry.way === "barrier") this.#openReads--;
    else if (entry.way === "log" && entry.writes) this.#countWrite(-1);
  }

  #countWrite(change: 1 | -1): void {
    this.#openWrites += change;
    this.#shared.openWrites += change;
  }

  #deliver(): boolean {
    const entry = this.#queue.head;
    if (entry?.reply === undefined) return false;
    if (entry.order !== "kept" && !this.#checkOrder(entry)) return false;
    this.#queue.shift();
    if (entry.index !== 0) this.lastIndex = entry.index;
    try {
      entry.answer(entry.reply, entry.ending, entry.index);
    } catch (error) {
      this.#onDefect(error);
      this.#onBroken("an answer could not be sent");
      this.close();
      return true;
    }
    if (entry.order === "broken") {
      this.#onBroken("a command was lost on its way while later ones of the same connection may go through");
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
    for (const later of this.#queue.started(next)) {
      if (later.way === "log" && later.writes && !(later.reply !== undefined && later.ending === "refused"))
        return true;
    }
    return false;
  }

  #expire(): void {
    this.#timer = undefined;
    const now = performance.now();
    for (const entry of this.#queue.started()) {
      if (entry.reply !== undefined || entry.dueAt === Infinity) continue;
      if (entry.dueAt > now) {
        this.#timer = setTimeout(() => this.#expire(), Math.ceil(entry.dueAt - now)).unref();
        break;
      }
      this.#settleUnanswered(entry, notInTime(this.#deadlineMs));
    }
    this.#turn();
  }

  #transactionTooLarge(): string {
    return transactionTooLarge(this.#replica.machineConfig);
  }

  /** For commands of transactions. The state machine would apply the others of the transaction. */
  #roomRefusal(command: TableEntry, words: Words): string | undefined {
    const { commands, isFull } = this.#replica;
    if (isFull && mayGrow(commands, command, words.slice(1).map(byteString))) return OUT_OF_MEMORY;
    return this.#spaceRefusal(command, words);
  }

  #spaceRefusal(command: TableEntry, words: Words): string | undefined {
    if (this.#replica.pressure === "none") return undefined;
    return mayGrow(this.#replica.commands, command, words.slice(1).map(byteString)) ? OUT_OF_SPACE : undefined;
  }
}

function attempt<T>(run: () => T): T | CommandError {
  try {
    return run();
  } catch (error) {
    if (error instanceof CommandError) return error;
    throw error;
  }
}

/** The parts that all connections of a replica use. */
interface Shared {
  readonly names: NameTable<TableEntry>;
  /** For commands that the engine does not run: those of the server, and stale reads. */
  readonly work: WorkQueue;
  readonly waiters: KeyWaiters;
  /** Writes without an answer. */
  openWrites: number;
}

const SHARED = new WeakMap<RunningReplica, Shared>();

function sharedOf(replica: RunningReplica): Shared {
  if (!SHARED.has(replica))
    SHARED.set(replica, {
      names: new NameTable(replica.commands),
      work: new WorkQueue(),
      waiters: new KeyWaiters(replica, replica.changes),
      openWrites: 0,
    });
  return SHARED.get(replica)!;
}
