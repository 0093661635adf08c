// CLIENT TRACKING: tells clients which keys of their local caches have changed.
//
// A client may cache a reply as soon as it has it. So a change during a read is reported after the reply, never before.
// As in Redis, a key stands for that key in all databases. The keys of a tenant have its prefix here.

import {
  ByteMap,
  ByteSet,
  type ByteString,
  byteString,
  copyOf,
  isReserved,
  isTenant,
  type KeyChange,
  keysOf,
  packList,
  type Reply,
  type ScriptRun,
  type TableEntry,
  tenantPrefix,
  utf8,
  withoutTenant,
} from "@quorate/machine";
import type { RunningReplica, Words } from "@quorate/server";
import { byTenant, type Pushes } from "../pubsub/pushes.ts";
import type { Subscriptions } from "../pubsub/subscriptions.ts";
import { array, bulk, integer } from "./replies.ts";
import { writePush } from "./resp-writer.ts";
import type { ClientView } from "./server-command.ts";

export interface TrackingOptions {
  /** The ID of the client that gets the invalidation messages; 0 means the tracking client itself. */
  readonly redirect: number;
  /** Which reads are tracked: all, only those after CLIENT CACHING YES, or all except those after CLIENT CACHING NO. */
  readonly mode: "all" | "optin" | "optout";
  /**
   * The key prefixes of broadcast mode, or undefined outside that mode. All changed keys with these prefixes are reported,
   * whether or not the client has read them.
   */
  readonly prefixes: readonly ByteString[] | undefined;
  /** Whether the client's own changes are left out of its invalidation messages. */
  readonly noLoop: boolean;
}

export interface Tracker extends TrackingOptions {
  /** The choice of CLIENT CACHING (yes or no), which applies to the next command or transaction. */
  caching: boolean | undefined;
  /** Whether the client to which the invalidation messages are redirected has disconnected. */
  isBroken: boolean;
}

interface ClientState extends Tracker {
  readonly client: ClientView;
  /** The database of the client's tenant, or 0 if the client has no tenant. */
  readonly tenant: number;
  /** The keys that the client may have in its cache: it has read them, and they have not changed since. */
  readonly cached: ByteSet;
  /** The memory of the keys in `cached`. */
  bytes: number;
  /** The keys of the client's unanswered reads, each with the number of those reads. */
  readonly open: ByteMap<number>;
  /**
   * The keys that have changed while the client's read of them was still unanswered. Their invalidation message is sent after the
   * reply to the read.
   */
  readonly late: ByteSet;
  /** The keys that the commands in the client's open MULTI transaction will read. */
  queued: ByteString[];
  /**
   * The scripts that the client's open MULTI transaction has queued. Each key encodes a script's user, keys and arguments (see
   * `labelOf`), and the value is the number of such scripts. Each transaction has its own map.
   */
  queuedScripts: ByteMap<number>;
  /** The index of the commit that contains the client's last write. */
  writtenAt: number;
}

/**
 * A callback for a command of a client that uses CLIENT TRACKING. It is called with the command's reply, after that reply has
 * been passed to the client.
 */
export type Answered = (reply: Reply) => void;

/** The approximate bytes of memory for remembering that one client has read one key, in addition to the key's name. */
const READ_BYTES = 200;
const SCRIPTS = /^(EVAL|FCALL)/;
export const INVALIDATIONS = "__redis__:invalidate";
/**
 * The key events that no client's command causes directly, such as an expiry. With the option NOLOOP of CLIENT TRACKING, a client
 * is not told about its own changes. These events never count as its own.
 */
const TIMED_EVENTS: ReadonlySet<ByteString> = new Set(["expired", "evicted", "granted", "lease_ended"]);
const ENDS_TRANSACTION: ReadonlySet<string> = new Set(["EXEC", "DISCARD"]);

export interface TrackingHost {
  readonly replica: RunningReplica;
  readonly pushes: Pushes;
  readonly subscriptions: Subscriptions;
  readonly clients: ReadonlyMap<number, ClientView>;
}

export class Tracking {
  readonly #host: TrackingHost;
  readonly #states = new Map<ClientView, ClientState>();
  /** The clients that have read each key since its last change, oldest key first. */
  readonly #readers = new ByteMap<Set<ClientView>>();
  /** The number of unanswered reads of each key, summed over all clients that use CLIENT TRACKING. */
  readonly #openReads = new ByteMap<number>();
  /**
   * The keys that running scripts have read so far, for CLIENT TRACKING. The outer map identifies a script by its user, keys and
   * arguments (see `labelOf`). The inner map has an entry for each client that waits for the reply of such a script. That entry
   * holds the keys that the client's newest run of the script has read.
   */
  readonly #scripts = new ByteMap<Map<ClientState, ByteSet>>();
  readonly #labels = new WeakMap<ScriptRun, ByteString>();
  #keysMax = 0;
  readonly #bytesMax: number;
  #bytes = 0;
  #isCurrent = true;
  #stopListening: (() => void) | undefined;

  /** Creates the server's state for CLIENT TRACKING. `bytesMax` limits the memory for remembering which keys clients have read. */
  constructor(host: TrackingHost, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#host = host;
  }

  of(client: ClientView): Tracker | undefined {
    return this.#states.get(client);
  }

  /** Whether the client has enabled CLIENT TRACKING, or is the client to which another one redirects its invalidation messages. */
  concerns(client: ClientView): boolean {
    if (this.#states.has(client)) return true;
    for (const { redirect } of this.#states.values()) if (redirect === client.id) return true;
    return false;
  }

  /** The tracking statistics that INFO reports. */
  get counts(): { readonly clients: number; readonly keys: number; readonly items: number; readonly prefixes: number } {
    const prefixes = new ByteSet([...this.#states.values()].flatMap((state) => state.prefixes ?? []));
    const items = [...this.#states.values()].reduce((sum, { cached }) => sum + cached.size, 0);
    return { clients: this.#states.size, keys: this.#readers.size, items, prefixes: prefixes.size };
  }

  start(client: ClientView, options: TrackingOptions): void {
    this.#stopListening ??= this.#listen();
    const before = this.#states.get(client);
    const fresh = {
      client,
      tenant: client.connection.tenant,
      cached: new ByteSet(),
      bytes: 0,
      open: new ByteMap<number>(),
      late: new ByteSet(),
      queued: [],
      queuedScripts: new ByteMap<number>(),
      writtenAt: 0,
    };
    // Unanswered reads hold the state of their client.
    this.#states.set(client, Object.assign(before ?? fresh, { ...options, caching: undefined, isBroken: false }));
  }

  #listen(): () => void {
    const { replica } = this.#host;
    const stops = [
      // Let clients get the replies of the same commit first. The replies also reveal which client has made a change.
      replica.changes.listen((changes, isOneCommand) => process.nextTick(() => this.#receive(changes, isOneCommand))),
      replica.onScriptCall((words, run) => this.#receiveScriptCall(words, run)),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  }

  stop(client: ClientView): void {
    const state = this.#states.get(client);
    if (state === undefined) return;
    for (const key of state.cached) this.#forget(client, key, this.#readers.get(key)!);
    // The reads of a transaction that never runs get no reply that closes them.
    for (const [key, count] of state.open) decrement(this.#openReads, key, count);
    this.#states.delete(client);
    if (this.#states.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  /**
   * Sets the maximum number of keys that the server tracks for CLIENT TRACKING. Beyond it, the server forgets keys, and tells
   * their readers to drop them as if they had changed. With 0, only the memory for the keys is limited.
   */
  limit(keysMax: number): void {
    this.#keysMax = keysMax;
    this.#trim();
  }

  /**
   * Tells all clients that use CLIENT TRACKING to drop their caches if this replica has just stopped being ready. Such a replica
   * may not learn of writes through other replicas, so it could not invalidate their keys. Call it often.
   */
  check(): void {
    if (this.#states.size === 0) return;
    const isCurrent = this.#host.replica.ready().ready;
    if (this.#isCurrent && !isCurrent) this.#dropAll();
    this.#isCurrent = isCurrent;
  }

  /** Records that a commit contains a command of the client, so that NOLOOP can leave out its changes. */
  noteCommit(client: ClientView, { flags, name }: TableEntry, index: number): void {
    const state = this.#states.get(client);
    const mayWrite = flags.includes("write") ? !flags.includes("changes-no-keys") : name === "EXEC";
    if (state !== undefined && mayWrite) state.writtenAt = index;
  }

  /**
   * Records the keys that a client's command reads, for CLIENT TRACKING. Call it when the command starts, and call the returned
   * function after the client has received the reply.
   */
  begin(client: ClientView, command: TableEntry, words: Words, followsCaching: boolean): Answered | undefined {
    const state = this.#states.get(client);
    if (state === undefined) return undefined;
    const { flags, name } = command;
    const { isOpen } = client.transaction;
    // CLIENT CACHING may have applied to a command that does not pass here, such as PING.
    if (!isOpen && !followsCaching) state.caching = undefined;
    const isScript = SCRIPTS.test(name);
    const isEnd = ENDS_TRANSACTION.has(name);
    const texts = isTracked(state) && (isScript || flags.includes("readonly")) ? words.map(byteString) : undefined;
    const keys = texts === undefined || isScript ? [] : trackedKeys(client, state, command, texts);
    const labels = texts !== undefined && isScript ? [labelOf(client.connection.actor, texts.slice(3))] : [];
    const { queuedScripts } = state;
    if (isEnd || (!isOpen && name !== "MULTI")) state.caching = undefined;
    if (isOpen) for (const label of labels) increment(queuedScripts, label);
    if (isEnd) state.queuedScripts = new ByteMap();
    const running = isEnd ? [...queuedScripts.keys()] : isOpen ? [] : labels;
    const scriptEnds = running.map((label) => this.#beginScript(state, label));
    for (const key of keys) this.#open(state, key);
    return (reply) => {
      if (reply.kind === "simple" && reply.text === "QUEUED") for (const key of keys) state.queued.push(key);
      else {
        for (const key of keys) this.#close(client, state, key);
        // Forget the label of a script that the transaction has refused, because no limit of the transaction counts that script.
        if (isOpen) for (const label of labels) decrement(queuedScripts, label);
      }
      for (const end of scriptEnds) end();
      if (isEnd) for (const key of state.queued.splice(0)) this.#close(client, state, key);
    };
  }

  /**
   * Starts to collect the keys that a client's script reads, for CLIENT TRACKING. Returns a function that ends the collection;
   * call it after the script's reply.
   */
  #beginScript(state: ClientState, label: ByteString): () => void {
    const states = this.#scripts.get(label) ?? new Map<ClientState, ByteSet>();
    const keys = new ByteSet();
    this.#scripts.set(label, states.set(state, keys));
    return () => {
      if (states.get(state) === keys && states.delete(state) && states.size === 0) this.#scripts.delete(label);
      for (const key of keys) this.#close(state.client, state, key);
    };
  }

  /**
   * Handles a command that a script has called. If it is a read, its keys are tracked for all clients that wait for a script with
   * the same user, keys and arguments. The server cannot tell these clients apart, so a client may be credited with the read of
   * another client's script. That only causes an unnecessary invalidation message.
   */
  #receiveScriptCall(words: readonly ByteString[], run: ScriptRun): void {
    if (this.#scripts.size === 0) return;
    const command = this.#host.replica.commands.get(words[0]!.toLowerCase());
    if (command?.flags.includes("readonly") !== true) return;
    const label = this.#labels.get(run) ?? labelOf(run.user, [...run.keys, ...run.args]);
    this.#labels.set(run, label);
    for (const [state, keys] of this.#scripts.get(label) ?? []) {
      if (this.#states.get(state.client) !== state) continue;
      for (const key of trackedKeys(state.client, state, command, words)) {
        if (!keys.has(key)) this.#open(state, key);
        keys.add(key);
      }
    }
  }

  #open(state: ClientState, key: ByteString): void {
    increment(state.open, key);
    increment(this.#openReads, key);
  }

  #close(client: ClientView, state: ClientState, key: ByteString): void {
    if (this.#states.get(client) !== state) return;
    decrement(this.#openReads, key);
    const isLast = decrement(state.open, key);
    const isLate = state.late.has(key);
    if (isLast) state.late.delete(key);
    if (isLate) {
      this.#send(client, state, [key]);
      return;
    }
    const readers = this.#readers.get(key);
    if (readers?.has(client) === true) return;
    state.cached.add(key);
    this.#count(state, READ_BYTES + key.length);
    if (readers === undefined) this.#readers.set(key, new Set([client]));
    else readers.add(client);
    this.#trim();
  }

  #receive(changes: readonly KeyChange[] | undefined, isOneCommand: boolean): void {
    if (changes === undefined) {
      this.#dropAll();
      return;
    }
    const emptied = new Set(changes.filter(({ key }) => key === "").map(tenantOf));
    for (const tenant of emptied) this.#dropAll(tenant);
    const others = emptied.size === 0 ? changes : changes.filter((change) => !emptied.has(tenantOf(change)));
    const isOwn = (state: ClientState, { event, index }: KeyChange): boolean =>
      state.noLoop && isOneCommand && state.writtenAt === index && !TIMED_EVENTS.has(event);
    for (const change of others) this.#invalidate(trackedName(change), (state) => isOwn(state, change));
    for (const [tenant, own] of byTenant(others, tenantOf))
      this.#host.pushes.add(tenant, this.#broadcast(tenant, own, isOwn), bytesOfChanges(own));
  }

  *#broadcast(
    tenant: number,
    changes: readonly KeyChange[],
    isOwn: (state: ClientState, change: KeyChange) => boolean,
  ): Generator<undefined, void> {
    for (const [client, state] of this.#states) {
      if (state.tenant !== tenant) continue;
      for (const prefix of state.prefixes ?? []) {
        if (!this.#states.has(client)) break;
        const matching = changes.filter(
          (change) => change.key.startsWith(prefix) && !isOwn(state, change) && client.maySee(change.key),
        );
        if (matching.length > 0) this.#send(client, state, [...new ByteSet(matching.map(trackedName))]);
        yield;
      }
    }
  }

  #invalidate(key: ByteString, isExcepted: (state: ClientState) => boolean = () => false): void {
    if (this.#openReads.has(key))
      for (const state of this.#states.values()) if (state.open.has(key) && !isExcepted(state)) state.late.add(key);
    const readers = this.#readers.get(key);
    if (readers === undefined) return;
    for (const client of readers) {
      const state = this.#states.get(client)!;
      if (isExcepted(state)) continue;
      this.#forget(client, key, readers);
      this.#send(client, state, [key]);
    }
  }

  #forget(client: ClientView, key: ByteString, readers: Set<ClientView>): void {
    const state = this.#states.get(client)!;
    state.cached.delete(key);
    if (readers.delete(client)) this.#count(state, -READ_BYTES - key.length);
    if (readers.size === 0) this.#readers.delete(key);
  }

  /** Makes the clients of a tenant drop their whole caches. If `tenant` is undefined, this applies to all clients. */
  #dropAll(tenant?: number): void {
    for (const [client, state] of this.#states) {
      if (tenant !== undefined && tenant !== state.tenant) continue;
      for (const key of state.cached) this.#forget(client, key, this.#readers.get(key)!);
      for (const key of state.open.keys()) state.late.add(key);
      this.#send(client, state, undefined);
    }
  }

  /** Returns the memory for remembering the keys that a client has read. */
  bytesOf(client: ClientView): number {
    return this.#states.get(client)?.bytes ?? 0;
  }

  #count(state: ClientState, bytes: number): void {
    state.bytes += bytes;
    this.#bytes += bytes;
  }

  #trim(): void {
    for (const key of this.#readers.keys()) {
      if (this.#bytes <= this.#bytesMax && (this.#keysMax === 0 || this.#readers.size <= this.#keysMax)) return;
      this.#invalidate(key);
    }
  }

  /** Sends an invalidation message for `keys` to the client or to its redirect target. Undefined `keys` invalidates all keys. */
  #send(client: ClientView, state: ClientState, keys: readonly ByteString[] | undefined): void {
    const names: Reply =
      keys === undefined ? { kind: "null-array" } : array(keys.map((key) => bulk(withoutTenant(key))));
    const target = state.redirect === 0 ? client : this.#host.clients.get(state.redirect);
    if (target === undefined || target.isEnding || target.connection.tenant !== state.tenant) {
      state.isBroken = true;
      if (client.protocol === 3)
        client.push(writePush([bulk("tracking-redir-broken"), integer(state.redirect)], client.protocol));
    } else if (target.protocol === 3) target.push(writePush([bulk("invalidate"), names], target.protocol));
    else if (target !== client && this.#host.subscriptions.countOf(target, "channel") > 0)
      target.push(writePush([bulk("message"), bulk(INVALIDATIONS), names], target.protocol));
  }
}

const trackedName = ({ database, key }: KeyChange): ByteString => tenantPrefix(database) + key;

/**
 * Encodes the user, keys and arguments of a script run as one string. The server uses this label to find the client whose script
 * makes a read, because the state machine does not know which connection has sent a script.
 */
const labelOf = (user: string, words: readonly ByteString[]): ByteString => packList([utf8(user), ...words]);

/**
 * Returns the keys of a command that are tracked for the client: those that it may read, each with the prefix of the client's
 * tenant.
 */
function trackedKeys(
  client: ClientView,
  { tenant }: ClientState,
  command: TableEntry,
  words: readonly ByteString[],
): readonly ByteString[] {
  const prefix = tenantPrefix(tenant);
  return [...new ByteSet(keysOf(command.keys, words))]
    .filter((key) => (prefix !== "" || !isReserved(key)) && client.maySee(key))
    .map((key) => copyOf(prefix + key));
}

function isTracked({ caching, mode, prefixes }: Tracker): boolean {
  if (prefixes !== undefined) return false;
  return mode === "all" || (mode === "optin" ? caching === true : caching !== false);
}

function increment(counts: ByteMap<number>, key: ByteString): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

/** Decreases the count of a key, and removes the key if the count reaches 0. Returns whether it has reached 0. */
function decrement(counts: ByteMap<number>, key: ByteString, by = 1): boolean {
  const count = (counts.get(key) ?? 0) - by;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
  return count <= 0;
}

const tenantOf = ({ database }: KeyChange): number => (isTenant(database) ? database : 0);

/** Estimates the memory of decoded key changes. */
const bytesOfChanges = (changes: readonly KeyChange[]): number =>
  changes.reduce((sum, { name }) => sum + 100 + name.length, 0);
