// Sends changes to all watches of this server.
//
// The newest changes are read once for all watches and kept in a window. A watch that starts at an older revision reads its
// own pages until it reaches the window. Each watch gets every matching change once and in order, or ends with the reason.
import type { Change, ChangedValue, ChangeStreamEnd, ChangeStreamEvent } from "@quorate/client/api";
import {
  type ByteString,
  type ChangeFailure,
  type ChangePage,
  CommandError,
  denialReply,
  type KeyChange,
  LAST_REVISION_QUERY,
  type LastRevision,
  lastRevisionIn,
  type Permissions,
  type TableEntry,
} from "@quorate/machine";
import { ACCESS_REVOKED, type Access, type RunningReplica, type SignIn } from "@quorate/server";
import { jsonBytes } from "./json-bytes.ts";
import { toJsonBytes, toJsonReply } from "./json-reply.ts";
import type { HttpLimits } from "./limits.ts";

/** Selects the changes of one key, of all keys with a prefix, or all changes; with or without values. */
export interface ChangeFilter {
  readonly key?: ByteString | undefined;
  readonly prefix?: ByteString | undefined;
  readonly values?: boolean | undefined;
}

/** The object through which a watch sends its events to its client. */
export interface WatchSink {
  /** Sends an event to the client. Returns false if the client's send buffer is full; the server then waits for `Watch.resume`. */
  send(event: ChangeStreamEvent): boolean;
  /** Called when there was nothing to send for a while. */
  heartbeat(): void;
  /** Tells the client why the watch has ended. No other method is called afterwards. */
  end(end: ChangeStreamEnd): void;
}

export interface Watch {
  /** Resumes sending. Call it when the client's send buffer has room again. */
  resume(): void;
  /** Stops the watch, for example because the client has disconnected. No method of the sink is called afterwards. */
  stop(): void;
}

export interface WatchesOptions {
  readonly replica: RunningReplica;
  readonly access: Access;
  readonly limits: Pick<HttpLimits, "deadlineMs" | "heartbeatMs" | "slowMs" | "watchesMax">;
}

const PAGE_SIZE = 256;
const WINDOW_MAX = 8192;
/**
 * The size limit for the values in one event of a watch. An event is a batch of changes, and it ends with the change whose value
 * takes the total above this limit.
 */
const VALUE_BYTES_MAX = 1024 * 1024;
/**
 * The time for which the server may send changes to watches without a break. It then pauses, so that the event loop can run other
 * work.
 */
const TURN_MS = 4;

const REVOKED: ChangeStreamEnd = { kind: "end", code: "not-allowed", message: ACCESS_REVOKED };

interface Watcher {
  readonly filter: ChangeFilter;
  readonly user: string;
  readonly sink: WatchSink;
  next: number;
  /**
   * The revision from which the client would resume the watch, according to the last event that was sent to it. It is the value
   * that the field `next` had at that time.
   */
  sentNext: number;
  /** Time at which the client's send buffer became full. */
  blockedAt: number | undefined;
  isQueued: boolean;
  stopObservingUser?: () => void;
  /**
   * A function that removes this watch from the count of its tenant's connections. Each open watch counts as one such connection.
   */
  disconnect?: () => void;
}

export class Watches {
  readonly #replica: RunningReplica;
  readonly #access: Access;
  readonly #limits: WatchesOptions["limits"];
  readonly #command: TableEntry;
  readonly #valueCommand: TableEntry;
  readonly #watchers = new Set<Watcher>();
  #queue: Watcher[] = [];
  /**
   * A cache of the newest changes of keys, which all watches share. It has every revision from its first entry up to `#head - 1`,
   * the newest revision that was read from the change log.
   */
  #window: KeyChange[] = [];
  #head = 0;
  #isScheduled = false;
  #removeCommitListener: (() => void) | undefined;
  #heartbeatTimer: NodeJS.Timeout | undefined;
  #wasUnready = false;
  #ended: ChangeStreamEnd | undefined;

  constructor({ replica, access, limits }: WatchesOptions) {
    this.#replica = replica;
    this.#access = access;
    this.#limits = limits;
    this.#command = replica.commands.get("changes.read")!;
    this.#valueCommand = replica.commands.get("changes.values")!;
    void replica.stopped.then(() => this.close("this replica has stopped; resume on another replica"));
  }

  get count(): number {
    return this.#watchers.size;
  }

  /** How many revisions the slowest watch is behind. */
  get lagRevisions(): number {
    let lag = 0;
    for (const { next } of this.#watchers) lag = Math.max(lag, this.#head - next);
    return lag;
  }

  /** The first revision of a watch, or the reason why it cannot start. Without `from`, the watch starts with new changes. */
  async findStart(user: string, from: number | undefined, filter: ChangeFilter): Promise<number | ChangeStreamEnd> {
    const refused = this.#refusal(user, filter);
    if (refused !== undefined) return refused;
    if (this.#watchers.size >= this.#limits.watchesMax)
      return unavailable(`this replica has ${this.#limits.watchesMax} watches; use another replica`);
    const { ready, why } = this.#replica.ready();
    if (!ready) return unavailable(`this replica is not ready (${why}); use another replica`);
    const { changes } = this.#replica;
    if (from === undefined) {
      const last = changes.last();
      return last.kind === "failure" ? endOf(last) : last.revision + 1;
    }
    let page = changes.page(from, 1);
    // Another replica may already have reported this revision to the client. Wait until this replica has it, too.
    if (page.kind === "failure" && page.code === "gap") {
      const last = await this.#catchUp();
      page = last.kind === "failure" ? last : changes.page(from, 1);
    }
    return page.kind === "failure" ? endOf(page) : from;
  }

  /**
   * Makes a linearizable read, so that this replica has every change that was acknowledged before the call. Resolves with the
   * revision of the last change, or with a failure.
   */
  #catchUp(): Promise<LastRevision | ChangeFailure> {
    const { deadlineMs } = this.#limits;
    return new Promise((resolve) => {
      const why = `no answer within ${deadlineMs} ms`;
      const timer = setTimeout(() => resolve({ kind: "failure", code: "unavailable", why }), deadlineMs).unref();
      this.#replica.read(LAST_REVISION_QUERY, (outcome) => {
        clearTimeout(timer);
        resolve(lastRevisionIn(outcome));
      });
    });
  }

  /**
   * Starts a watch at a revision that `findStart` returned. It checks the sign-in and the permissions again, because they may
   * have changed since that call.
   */
  watch(from: number, signIn: SignIn, filter: ChangeFilter, sink: WatchSink): Watch {
    const user = signIn.user ?? this.#access.anonymous ?? "";
    const watcher: Watcher = { filter, user, sink, next: from, sentNext: from, blockedAt: undefined, isQueued: false };
    const end = this.#ended ?? (signIn.isValid ? this.#refusal(user, filter) : REVOKED);
    if (end !== undefined) {
      sink.end(end);
      return { resume() {}, stop() {} };
    }
    try {
      watcher.disconnect = this.#access.connect(user);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      sink.end(unavailable(error.reply));
      return { resume() {}, stop() {} };
    }
    this.#watchers.add(watcher);
    watcher.stopObservingUser = this.#access.onRevoked(user, () =>
      this.#end(watcher, this.#refusal(user, filter) ?? REVOKED),
    );
    if (this.#watchers.size === 1) this.#start();
    // Tells a client that disconnects before the first change where to resume.
    this.#send(watcher, { kind: "progress", next: from });
    this.#enqueue(watcher);
    return {
      resume: () => {
        watcher.blockedAt = undefined;
        this.#enqueue(watcher);
      },
      stop: () => this.#remove(watcher),
    };
  }

  /** Ends all watches, and refuses new ones. */
  close(message: string): void {
    this.#ended ??= unavailable(message);
    this.dismiss(message);
  }

  /**
   * Ends all open watches, and tells their clients that the server is unavailable, with `message`. Unlike `close`, it still
   * allows new watches.
   */
  dismiss(message: string): void {
    for (const watcher of this.#watchers) this.#end(watcher, unavailable(message));
  }

  /** Starts to listen for commits and to send heartbeats. Both go on while there is at least one watch. */
  #start(): void {
    this.#window = [];
    const last = this.#replica.changes.last();
    this.#head = last.kind === "failure" ? 0 : last.revision + 1;
    this.#removeCommitListener = this.#replica.onCommit(() => this.#schedule());
    this.#heartbeatTimer = setInterval(() => this.#heartbeat(), this.#limits.heartbeatMs).unref();
  }

  #remove(watcher: Watcher): void {
    watcher.stopObservingUser?.();
    watcher.disconnect?.();
    if (!this.#watchers.delete(watcher) || this.#watchers.size > 0) return;
    this.#removeCommitListener?.();
    clearInterval(this.#heartbeatTimer);
    this.#window = [];
    this.#queue = [];
  }

  #end(watcher: Watcher, end: ChangeStreamEnd): void {
    if (!this.#watchers.has(watcher)) return;
    this.#remove(watcher);
    watcher.sink.end(end);
  }

  #enqueue(watcher: Watcher): void {
    if (watcher.isQueued || watcher.blockedAt !== undefined || !this.#watchers.has(watcher)) return;
    watcher.isQueued = true;
    this.#queue.push(watcher);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#run());
  }

  /**
   * Reads new changes from the change log. Then it sends one batch of changes to each queued watch, and yields to the event loop
   * after `TURN_MS`.
   */
  #run(): void {
    this.#isScheduled = false;
    if (this.#watchers.size === 0) return;
    if (this.#readNewChanges()) for (const watcher of this.#watchers) this.#enqueue(watcher);
    const until = performance.now() + TURN_MS;
    const queue = this.#queue;
    this.#queue = [];
    let served = 0;
    for (; served < queue.length && performance.now() < until; served++) {
      const watcher = queue[served]!;
      watcher.isQueued = false;
      if (this.#sendPage(watcher)) this.#enqueue(watcher);
    }
    if (served < queue.length) this.#queue = [...queue.slice(served), ...this.#queue];
    if (this.#queue.length > 0) this.#schedule();
  }

  /** Reads new changes from the change log into the cache that all watches share. Returns whether there were any. */
  #readNewChanges(): boolean {
    const page = this.#replica.changes.page(this.#head, PAGE_SIZE);
    if (page.kind === "failure") {
      // The state was replaced by a later snapshot, or cannot be read now. `#sendPage` handles both for each watch.
      const last = this.#replica.changes.last();
      if (last.kind === "failure") return false;
      this.#window = [];
      this.#head = last.revision + 1;
      return true;
    }
    if (page.changes.length === 0) return false;
    this.#window.push(...page.changes);
    if (this.#window.length > 2 * WINDOW_MAX) this.#window = this.#window.slice(-WINDOW_MAX);
    this.#head = page.next;
    // There may be more pages.
    this.#schedule();
    return true;
  }

  /** Sends the next page of changes to a watch. Returns whether the watch has more changes to send. */
  #sendPage(watcher: Watcher): boolean {
    if (!this.#watchers.has(watcher) || watcher.blockedAt !== undefined || watcher.next >= this.#head) return false;
    const refused = this.#refusal(watcher.user, watcher.filter);
    if (refused !== undefined) {
      this.#end(watcher, refused);
      return false;
    }
    const page = this.#page(watcher.next);
    if (page.kind === "failure") {
      this.#end(watcher, endOf(page));
      return false;
    }
    if (page.changes.length === 0) return false;
    const permissions = this.#access.permissionsOf(watcher.user);
    const changed = page.changes.filter((each) => isVisible(each, permissions) && matches(watcher.filter, each));
    const { changes, next } =
      watcher.filter.values === true
        ? this.#withValues(changed, page.next, watcher.user)
        : { changes: changed.map(toJsonChange), next: page.next };
    if (next === watcher.next) {
      this.#end(watcher, unavailable("the tenant has no steps left to read the values; resume later"));
      return false;
    }
    watcher.next = next;
    if (changes.length > 0) this.#send(watcher, { kind: "changes", changes, next });
    return watcher.next < this.#head;
  }

  /**
   * Returns the changes, each with the new value of its key, and the revision at which to continue. It leaves out a change if its
   * key has changed again since. It stops early if the values become too large or take too long to read, or if the tenant has
   * used up its quota of steps and so cannot read the next value.
   */
  #withValues(
    changed: readonly KeyChange[],
    next: number,
    user: string,
  ): { readonly changes: readonly Change[]; readonly next: number } {
    const changes: Change[] = [];
    let bytes = 0;
    const until = performance.now() + TURN_MS;
    const lastOfKey = new Map(changed.map((change) => [change.key, change]));
    for (const change of changed) {
      if (lastOfKey.get(change.key) !== change && !concernsAllKeys(change)) continue;
      const found = this.#valueAfter(change, user);
      if (found === "no-steps") return { changes, next: change.revision };
      if (found !== undefined) {
        changes.push({ ...toJsonChange(change), ...found });
        bytes += jsonBytes(found.value, VALUE_BYTES_MAX)?.length ?? Infinity;
      }
      if (bytes > VALUE_BYTES_MAX || performance.now() > until) return { changes, next: change.revision + 1 };
    }
    return { changes, next };
  }

  /**
   * Reads the value that a key has after a change. Returns undefined if the key has changed again, because its current value then
   * belongs to a later change. Returns "no-steps" if the read was refused because a step quota is used up.
   */
  #valueAfter(change: KeyChange, user: string): ChangedValue | "no-steps" | undefined {
    if (concernsAllKeys(change)) return { type: "none", value: null };
    const found = this.#replica.changes.value(change.key, user);
    if (found.kind === "no-steps") return found.kind;
    // The value is too large to read.
    if (found.kind === "failure") return { type: "other", value: null };
    return found.revision === change.revision ? { type: found.type, value: toJsonReply(found.value) } : undefined;
  }

  #page(from: number): ChangePage | ChangeFailure {
    const at = from - (this.#head - this.#window.length);
    if (at < 0) return this.#replica.changes.page(from, PAGE_SIZE);
    const changes = this.#window.slice(at, at + PAGE_SIZE);
    return { kind: "page", changes, next: from + changes.length };
  }

  #send(watcher: Watcher, event: ChangeStreamEvent): void {
    watcher.sentNext = event.next;
    if (!watcher.sink.send(event)) watcher.blockedAt = performance.now();
  }

  #heartbeat(): void {
    const { ready, why } = this.#replica.ready();
    // A single failed readiness check may pass in a moment. After the second one, the clients should resume on another replica.
    const end =
      !ready && this.#wasUnready
        ? unavailable(`this replica is not ready (${why}); resume on another replica`)
        : undefined;
    this.#wasUnready = !ready;
    for (const watcher of this.#watchers) {
      const { blockedAt, next, sentNext, sink } = watcher;
      if (end !== undefined) this.#end(watcher, end);
      else if (blockedAt !== undefined) {
        if (performance.now() - blockedAt >= this.#limits.slowMs) this.#end(watcher, this.#slowEnd());
      } else if (next > sentNext) this.#send(watcher, { kind: "progress", next });
      else sink.heartbeat();
    }
  }

  #slowEnd(): ChangeStreamEnd {
    const message = `the client read nothing for ${this.#limits.slowMs} ms; resume, and read faster or watch fewer keys`;
    return { kind: "end", code: "slow", message };
  }

  /**
   * Returns why the user may not watch with this filter, or undefined if the user may. It is checked for every page, because the
   * user may lose the permission during the watch.
   */
  #refusal(user: string, { key, values = false }: ChangeFilter): ChangeStreamEnd | undefined {
    const isForeign =
      key !== undefined && this.#access.permissionsOf(user)?.mayAccess(key, values ? "read" : "any") === false;
    const message =
      this.#access.refusal(user, this.#command) ??
      (values ? this.#access.refusal(user, this.#valueCommand) : undefined) ??
      (isForeign ? denialReply({ reason: "key", object: key }).text : undefined);
    return message === undefined ? undefined : { kind: "end", code: "not-allowed", message };
  }
}

/**
 * Whether a user may see a change. The change must be in the database of the user's tenant, or in database 0 if the user has no
 * tenant. The user must also have access to the changed key.
 */
function isVisible(change: KeyChange, permissions: Permissions | undefined): boolean {
  if (change.database !== (permissions?.user.tenant ?? 0)) return false;
  return concernsAllKeys(change) || permissions?.mayAccess(change.key, "any") !== false;
}

/** Whether a change affects all keys. FLUSHALL and SWAPDB do, and their events have no key. */
function concernsAllKeys({ key, event }: KeyChange): boolean {
  return key === "" && /^(flush|swap)/.test(event);
}

function matches({ key, prefix }: ChangeFilter, change: KeyChange): boolean {
  if (concernsAllKeys(change)) return true;
  if (key !== undefined) return change.key === key;
  return prefix === undefined || change.key.startsWith(prefix);
}

function toJsonChange({ revision, event, key, index, time }: KeyChange): Change {
  return { revision, event, key: toJsonBytes(key), index, time };
}

function unavailable(message: string): ChangeStreamEnd {
  return { kind: "end", code: "unavailable", message };
}

function endOf({ code, why }: ChangeFailure): ChangeStreamEnd {
  if (code === "unavailable")
    return unavailable(`this replica cannot read the change log (${why}); use another replica`);
  const advice =
    code === "gap" ? "the revision does not exist in this cluster" : "read the keys again, and watch from now on";
  return { kind: "end", code, message: `${why}; ${advice}` };
}
