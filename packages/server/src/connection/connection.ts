// One client connection of any server: its user, its settings and its limits. It checks each command when the command starts, and
// offers it to the handlers of the services (`extension.ts`). If no handler takes the command, the connection sends it to the
// replica. `pipeline.ts` guarantees the order.
//
// Guarantees:
// - A command runs with the user and the database that result from all earlier commands.
// - No handler gets a command of the machine from a client that must still sign in.
// - A command that the user may not run does not reach the log, unless `refusals.ts` needs its signature there.
// - No plain secret reaches the log.
import type { CommitIndex, SignInStamp } from "@quorate/core";
import { arityFits, byteString, CommandError, type TableEntry, unknownCommand, wrongArity } from "@quorate/machine";
import type { Access } from "../access/access.ts";
import { hasPlainSecret } from "../access/secrets.ts";
import { NO_SIGN_IN, type SignIn } from "../access/sign-in.ts";
import type { Audit } from "../audit.ts";
import type { GatedClient } from "../gate/gated-client.ts";
import type { Words } from "../replica-api.ts";
import type { RunningReplica } from "../running-replica.ts";
import type { ClientAtGate } from "./connection-turns.ts";
import { type Answer, Entry, type LocalOptions, type Make, type RunOptions } from "./entry.ts";
import { NO_AUTH } from "./errors.ts";
import type { ConnectionHandler } from "./extension.ts";
import { Pipeline } from "./pipeline.ts";
import { waitForWitnesses } from "./wait.ts";

export interface ConnectionLimits {
  /** Limits for unanswered commands and their bytes. Above them, `isFull` is true, and the server reads no more commands. */
  readonly pendingMax: number;
  readonly pendingBytesMax: number;
}

export const DEFAULT_CONNECTION_LIMITS: ConnectionLimits = { pendingMax: 1024, pendingBytesMax: 1024 * 1024 };

/**
 * Pipelines are short while more commands than this wait in the replica, or while the memory for clients is fuller than this.
 * Otherwise other users would wait behind long pipelines, and the gate would close clients that could have waited.
 */
const CROWDED_COMMANDS = 32 * 1024;
const CROWDED_FILL = 1 / 2;
const CROWDED_PENDING_MAX = 16;

export const DEFAULT_DEADLINE_MS = 10_000;

export interface ConnectionOptions {
  readonly replica: RunningReplica;
  readonly access: Access;
  /** The network connection of the client. `signIn` admits it at the gate. It is also the first value of `Connection.client`. */
  readonly client?: GatedClient;
  readonly limits?: ConnectionLimits | undefined;
  /** The time-out of a command. After it, an unanswered command is answered with an error. */
  readonly deadlineMs?: number | undefined;
  readonly audit?: Audit;
  /**
   * Called when the connection has stopped pausing for an overloaded replica or for its turn, so that the server can resume reading
   * from the client.
   */
  readonly onPauseEnd?: () => void;
  /** Called for an unexpected exception. The request has failed, and the replica continues. */
  readonly onDefect?: (error: unknown) => void;
  /**
   * Called if the connection can no longer guarantee that its commands are applied in order, for example because a write was lost
   * after later writes were submitted. The server must close the connection after the answers that it has already got.
   */
  onBroken(reason: string): void;
}

const NO_OPTIONS: RunOptions = {};
const NO_WORDS: Words = [];
const ignore = (): void => {};

export class Connection {
  /** The database that the client has selected. It is ignored for the users of a tenant. */
  selected = 0;
  /** Whether reads are answered from the local state, which may be out of date. */
  stale = false;
  /** The client's current sign-in. A server sets it directly if the client has authenticated in another way than by `signIn`. */
  signedIn: SignIn = NO_SIGN_IN;
  /**
   * The client in whose turns the commands start, enter the log and are answered, and whose memory includes the waiting replies. A server that
   * signs its clients in by itself sets it directly, while the connection has no command.
   */
  client: ClientAtGate | undefined;
  readonly #replica: RunningReplica;
  readonly #access: Access;
  readonly #gated: GatedClient | undefined;
  readonly #limits: ConnectionLimits;
  readonly #audit: Audit | undefined;
  readonly #pipeline: Pipeline;
  /** The tenant whose connection quota this connection counts against, and the function that releases the count. */
  #counted: { readonly tenant: number; end(): void } | undefined;

  constructor(options: ConnectionOptions) {
    const { replica, access, audit, limits = DEFAULT_CONNECTION_LIMITS, deadlineMs = DEFAULT_DEADLINE_MS } = options;
    const { client, onBroken, onDefect = ignore, onPauseEnd = ignore } = options;
    this.#replica = replica;
    this.#access = access;
    this.client = this.#gated = client;
    this.#limits = limits;
    this.#audit = audit;
    const start = (entry: Entry): void => this.#start(entry);
    const pipeline = new Pipeline({ replica, deadlineMs, settings: this, start, onBroken, onDefect, onPauseEnd });
    this.#pipeline = pipeline;
    pipeline.handlers = replica.connections.handlerFactories.map((create) =>
      create({ access, connection: this, pipeline }),
    );
  }

  /** The signed-in user. */
  get user(): string | undefined {
    return this.signedIn.user;
  }

  /** Signs in a user that needs no secret, such as the user of a client certificate. Undefined signs out. */
  set user(name: string | undefined) {
    this.signedIn = name === undefined ? NO_SIGN_IN : this.#access.signedIn(name, true);
    if (name !== undefined) this.#gated?.admit(name);
  }

  /**
   * The stamp that this connection's commands carry. It records which version of the users the client was authenticated against,
   * so that the state machine can check that the sign-in is still valid.
   */
  get stamp(): SignInStamp | undefined {
    return this.signedIn === NO_SIGN_IN ? this.#access.anonymousStamp : this.signedIn.stamp;
  }

  get hasKeyUser(): boolean {
    return this.signedIn.hasKey;
  }

  /** The user that the commands run as: the signed-in user, or else the anonymous user. Empty if there is neither. */
  get actor(): string {
    return this.user ?? this.#access.anonymous ?? "";
  }

  /** The number of the database of the tenant to which the connection's user belongs; 0 if the user belongs to no tenant. */
  get tenant(): number {
    return this.user === undefined ? this.#tenantOf(this.#access.anonymous) : this.signedIn.tenant;
  }

  /** The database in which the commands run: the tenant's database, or else the selected one. */
  get database(): number {
    return this.tenant || this.selected;
  }

  #tenantOf(name: string | undefined): number {
    return name === undefined ? 0 : (this.#access.permissionsOf(name)?.user.tenant ?? 0);
  }

  /**
   * Counts the connection against the connection quota of the tenant to which the user `name` belongs. Throws a `CommandError` if
   * the quota is reached.
   */
  #countFor(name: string): void {
    const tenant = this.#tenantOf(name);
    if (tenant === (this.#counted?.tenant ?? 0) || this.isClosed) return;
    const end = this.#access.connect(name);
    this.#counted?.end();
    this.#counted = { tenant, end };
  }

  /**
   * The objects with which services intercept this connection's commands, one for each such service. A server uses this list to
   * find its own handler, and to show or control that handler's state.
   */
  get handlers(): readonly ConnectionHandler[] {
    return this.#pipeline.handlers;
  }

  get isClosed(): boolean {
    return this.#pipeline.isClosed;
  }

  /**
   * The index of the commit whose state the connection's latest reply reflects. Replies that name no commit leave it unchanged,
   * and it is 0 until a reply names one.
   */
  get lastIndex(): CommitIndex {
    return this.#pipeline.lastIndex;
  }

  /** The number of unanswered commands. `pendingBytes` is their size. */
  get pendingCount(): number {
    return this.#pipeline.queue.count;
  }

  get pendingBytes(): number {
    return this.#pipeline.queue.bytes;
  }

  /**
   * The memory that this connection holds, in bytes: its unanswered commands, and the data that services keep for it between
   * commands.
   */
  get heldBytes(): number {
    return this.#pipeline.heldBytes;
  }

  /** Whether the client has signed in, or does not need to. */
  get isAllowedIn(): boolean {
    return this.user === undefined ? this.#access.anonymous !== undefined : this.signedIn.isValid;
  }

  /**
   * The error with which this client's commands must be refused now, or undefined if there is none:
   * - `NOAUTH …` if the client has not signed in
   * - `QUOTA …` if the client's tenant has too many connections
   * - `LOADING …` while the replica does not know its users
   */
  get signInRefusal(): string | undefined {
    if (this.isAllowedIn)
      return this.tenant === (this.#counted?.tenant ?? 0)
        ? undefined
        : attempt(() => this.#countFor(this.actor))?.reply;
    if (this.user !== undefined) return NO_AUTH;
    const [anyCommand] = this.#replica.commands.values();
    return (anyCommand && this.#access.refusal("", anyCommand)) ?? NO_AUTH;
  }

  /**
   * Whether the server should stop reading from this client, because too many commands are unanswered or the replica is
   * overloaded.
   */
  get isFull(): boolean {
    if (this.#pipeline.isPaused || this.#crowdsWith(CROWDED_PENDING_MAX)) return true;
    return this.pendingCount >= this.#limits.pendingMax || this.pendingBytes >= this.#limits.pendingBytesMax;
  }

  /**
   * Whether the server should resume reading from this client. For that, the number and the size of the client's unanswered
   * commands must be at most half of their limits, so that reading does not stop and start with every command.
   */
  get hasRoom(): boolean {
    if (this.#pipeline.isPaused || this.#crowdsWith(CROWDED_PENDING_MAX / 2)) return false;
    return this.pendingCount * 2 <= this.#limits.pendingMax && this.pendingBytes * 2 <= this.#limits.pendingBytesMax;
  }

  /**
   * Whether the gate has time for another request of this connection. If not, `onPauseEnd` is called in the client's next turn. A server
   * asks that before it parses a request that has waited in the server's own buffer.
   */
  hasTime(): boolean {
    return this.#pipeline.hasTime();
  }

  /** Only a connection with a command in the replica pauses, because its outcome is certain to come, and to wake the connection. */
  #crowdsWith(count: number): boolean {
    if (this.pendingCount < count || !this.#pipeline.awaitsReplica) return false;
    const { dueOutcomes, gate } = this.#replica.connections;
    return dueOutcomes > CROWDED_COMMANDS || gate.memory.fill > CROWDED_FILL;
  }

  /**
   * Queues a command of the state machine. The caller must not change `words` afterwards. Passing `command` saves the look-up by
   * name.
   */
  run(words: Words, answer: Answer, options: RunOptions = NO_OPTIONS, command?: TableEntry): void {
    const entry = new Entry(words, answer, options);
    entry.command = command ?? this.#replica.connections.names.find(words[0]);
    this.#pipeline.add(entry);
  }

  /**
   * Queues a command that the server runs itself, without the state machine. `make` runs the command and returns the reply. If it
   * returns a promise, later commands wait until the promise is settled. Until then, `words` count towards the connection's
   * memory.
   */
  local(make: Make, answer: Answer, options: LocalOptions = {}, words: Words = NO_WORDS): void {
    this.#pipeline.add(new Entry(words, answer, NO_OPTIONS, make, options));
  }

  /**
   * Signs the client in with a password or token. Resolves with false if the secret is wrong. Rejects with a `CommandError` if
   * the secret cannot be checked now, or if the tenant has reached its connection quota.
   */
  signIn(user: string | undefined, secret: string): Promise<boolean> {
    const check = this.#signIn(user, secret);
    return this.#gated?.signingIn(check) ?? check;
  }

  async #signIn(user: string | undefined, secret: string): Promise<boolean> {
    const isConfirmed = await this.#access.catchUp();
    const name = await this.#access.signIn(user, secret, this.#gated);
    if (name === undefined) this.#audit?.("a sign-in failed", { user });
    else {
      this.#countFor(name);
      this.signedIn = this.#access.signedIn(name, isConfirmed);
      this.#gated?.admit(name);
    }
    return name !== undefined;
  }

  /**
   * Signs out, and discards all settings and the state that services keep for this connection. Commands that were already
   * submitted continue.
   */
  reset(): void {
    this.user = undefined;
    this.#countFor("");
    this.selected = 0;
    this.stale = false;
    for (const handler of this.handlers) handler.reset();
  }

  /** The commit that has applied the last write of this connection; 0 if there was none. */
  get lastWriteIndex(): number {
    return this.#pipeline.lastWriteIndex;
  }

  /**
   * Waits until `members` other members have this connection's last write, or until the time-out (0 means none). Resolves with
   * the number of other members that have the write.
   */
  wait(members: number, timeoutMs: number): Promise<number> {
    const { closing: signal, lastWrite: block, lastWriteIndex: index } = this.#pipeline;
    return waitForWitnesses({ replica: this.#replica, client: this.client, block, index, members, timeoutMs, signal });
  }

  /** Closes the connection, and answers all unanswered commands with an error. May be called twice. */
  close(): void {
    this.#counted?.end();
    this.#pipeline.close();
  }

  #start(entry: Entry): void {
    if (entry.make !== undefined) {
      this.#startLocal(entry, entry.make, entry.local ?? {});
      return;
    }
    const pipeline = this.#pipeline;
    const { command, words } = entry;
    entry.options.onStart?.();
    pipeline.startDeadline(entry);
    entry.user = this.actor;
    entry.stamp = this.stamp;
    const notSignedIn = this.signInRefusal;
    if (notSignedIn !== undefined) pipeline.refuse(entry, notSignedIn);
    else if (command === undefined) pipeline.refuse(entry, unknownCommand(words.map(byteString)).reply);
    // The machine never runs such a command. Its handler checks it.
    else if (command.flags.includes("connection")) this.#dispatch(entry, command);
    else if (!arityFits(command, words.length)) pipeline.refuse(entry, wrongArity(command.name).reply);
    else this.#check(entry, command);
  }

  /** Checks that the user may run the command, replaces its secrets by hashes, and then passes the command on for execution. */
  #check(entry: Entry, command: TableEntry): void {
    const refused = this.#access.refusal(entry.user, command, entry.words);
    if (refused !== undefined && this.#replica.connections.refusals.take(entry, this.database, refused) === "refuse") {
      this.#pipeline.refuse(entry, refused);
      return;
    }
    if (command.flags.includes("admin") && command.flags.includes("write"))
      this.#audit?.("an administrative command", { user: this.user, command: command.name });
    const sealing = attempt(() => {
      if (entry.options.clientSignature !== undefined) checkSignable(command, entry.words);
      return this.#access.seal(entry.words, command);
    });
    if (sealing instanceof Promise) {
      this.#pipeline.await(entry, sealing, (sealed) => {
        entry.words = sealed;
        this.#dispatch(entry, command);
      });
    } else if (sealing instanceof CommandError) this.#pipeline.refuse(entry, sealing.reply);
    else {
      entry.words = sealing;
      this.#dispatch(entry, command);
    }
  }

  #dispatch(entry: Entry, command: TableEntry): void {
    for (const handler of this.handlers) if (handler.take(entry, command)) return;
    this.#pipeline.send(entry, command);
  }

  #startLocal(entry: Entry, make: Make, options: LocalOptions): void {
    for (const handler of this.handlers) if (handler.takeLocal(entry, make, options)) return;
    const pipeline = this.#pipeline;
    if (options.when === "answered") pipeline.afterEarlier(entry, () => pipeline.make(entry, make));
    else pipeline.make(entry, make);
  }
}

/**
 * Throws a `CommandError` if a signed command contains a plain secret, because replacing the secret by its hash would invalidate
 * the signature.
 */
function checkSignable({ name }: TableEntry, words: Words): void {
  if ((name === "USER.SET" || name === "USER.RULES") && hasPlainSecret(words.map(byteString)))
    throw new CommandError("ERR a signed command cannot contain a secret; send HASH or TOKENHASH, or use quorate call");
}

function attempt<T>(run: () => T): T | CommandError {
  try {
    return run();
  } catch (error) {
    if (error instanceof CommandError) return error;
    throw error;
  }
}
