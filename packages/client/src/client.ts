// The client: typed commands, pipelines, transactions, watches and leases.
import type { ChangeStreamEvent, StatusReport } from "./base/api.ts";
import { Deadline } from "./base/clock.ts";
import type { Command, RepliesOf, ReplyOf, Sender, Word } from "./base/command.ts";
import { mapOutcome, type Outcome, QuorateError, RejectedError, unwrap, unwrapAll } from "./base/errors.ts";
import type { Log } from "./base/log.ts";
import { addMethods, bytesCmd, type Sent, textCommands } from "./commands/commands.ts";
import { type SentJson, sentJson } from "./commands/json-commands.ts";
import { acquire, type LeaseOptions, leaseTerms, observeElection, tryAcquire, type Winner } from "./lease/acquire.ts";
import type { Lease, LeaseContext } from "./lease/lease.ts";
import type { Http } from "./request/http.ts";
import type { Call, RequestSender } from "./request/request-sender.ts";
import { lastRevision, type Transaction, type TransactionReply, transactionCommand, update } from "./transaction.ts";
import { type FollowOptions, follow, type WatchFilter } from "./watch/follow.ts";
import { merge } from "./watch/merge.ts";
import { addValues, readState } from "./watch/values.ts";
import { OpenWatch, type ValuedChange, type Watch } from "./watch/watch.ts";

/** Options for all calls of a client that `client.with(options)` returns. */
export interface CallOptions {
  /** Longest wait for an outcome. */
  readonly timeoutMs?: number;
  /**
   * A signal that cancels the wait for the command's outcome. If a replica may already have received a write, the outcome of that
   * write is then indeterminate.
   */
  readonly signal?: AbortSignal;
  /** Whether reads are answered from the local state of one replica, which may lag. Ignored for Byzantine-tolerant clusters. */
  readonly stale?: boolean;
  /**
   * Whether the client tries to get a definite outcome for a write that has timed out. It then tells the cluster never to apply
   * the write, unless the write is already applied.
   */
  readonly certain?: boolean;
}

/** The outcomes of several commands, in their order. */
export type OutcomesOf<C extends readonly Command[]> = { -readonly [K in keyof C]: Outcome<ReplyOf<C[K]>> };

/** The keys that `Client.watch` follows, the revision at which it starts, and whether it delivers values. */
export type WatchOptions = WatchFilter & {
  /** The first revision to deliver. Default: the next one. */
  readonly from?: number;
  readonly signal?: AbortSignal;
  /**
   * Adds the type and value of the key to each change. A change is left out if the key has changed again before it is
   * delivered: the later change has the value.
   */
  readonly values?: boolean;
  /**
   * Whether the watch begins with the current state, as one change with the event `current` for each key. It implies `values`,
   * and cannot be combined with `from`.
   */
  readonly initial?: boolean;
};

/**
 * A client of a cluster, from `connect`. It has a method for each command of `cmd`. If a replica fails, the client repeats the
 * command at another one, and the cluster applies each write only once.
 */
export interface Client extends Sent<string> {
  /** A view of the client with the same commands, which return values as bytes instead of text. */
  readonly bytes: Sent<Uint8Array>;
  /** A view of the client whose `get` and `set` parse and serialize values as JSON. */
  readonly json: SentJson;
  /** Returns a client with the same session and other options. */
  with(options: CallOptions): Client;
  /** Sends a command that `cmd` returned. */
  run<R>(command: Command<R>): Promise<R>;
  /** Like `run`, but returns the outcome instead of throwing. */
  try<R>(command: Command<R>): Promise<Outcome<R>>;
  /**
   * Sends several commands in one request. They run in order, but not atomically. Throws a `PipelineError` with all
   * outcomes if one has an error.
   */
  pipeline<const C extends readonly Command[]>(commands: C): Promise<RepliesOf<C>>;
  /**
   * Sends several commands together, like `pipeline`. It resolves with the outcome of each command, instead of throwing if one of
   * them has an error.
   */
  tryPipeline<const C extends readonly Command[]>(commands: C): Promise<OutcomesOf<C>>;
  /** Runs several commands atomically, with conditions. */
  transaction<const T extends readonly Command[], const E extends readonly Command[] = readonly []>(
    transaction: Transaction<T, E>,
  ): Promise<TransactionReply<T, E>>;
  /**
   * Reads, computes and writes atomically. `decide` may read anything, and returns the commands to run, or undefined for
   * none. It is called again if one of the keys has changed in the meantime.
   */
  update<const C extends readonly Command[]>(
    keys: readonly Word[],
    decide: (client: Client) => Promise<C | undefined> | C | undefined,
  ): Promise<RepliesOf<C> | undefined>;
  /**
   * Returns the changes in order and without gaps. If a replica fails, the watch continues at another. Throws a
   * `WatchError` if a change cannot be delivered.
   */
  watch(options: WatchOptions & ({ readonly values: true } | { readonly initial: true })): Watch<ValuedChange>;
  watch(options: WatchOptions): Watch;
  /** Waits for a lock. Throws a `LeaseError` (`NOTGRANTED`) after `waitMs`. */
  lock(name: string, options?: LeaseOptions): Promise<Lease>;
  /** Acquires a lock if it is free. */
  tryLock(name: string, options?: LeaseOptions): Promise<Lease | undefined>;
  /** Waits for a lock, calls `run`, and releases the lock. */
  withLock<R>(name: string, run: (lease: Lease) => Promise<R> | R, options?: LeaseOptions): Promise<R>;
  /** Waits for one of `permits` permits of a semaphore. */
  permit(name: string, permits: number, options?: LeaseOptions): Promise<Lease>;
  /** Acquires one of the `permits` permits of a semaphore without waiting. Resolves with undefined if no permit is free. */
  tryPermit(name: string, permits: number, options?: LeaseOptions): Promise<Lease | undefined>;
  /** Becomes a candidate in an election, and waits until it wins. */
  campaign(name: string, options?: LeaseOptions): Promise<Lease>;
  /** Yields the current winner of an election, then each new one; null if there is none. */
  observe(name: string, options?: { readonly signal?: AbortSignal }): AsyncIterableIterator<Winner | null>;
  /** The status that one replica reports. It is not confirmed by others. */
  status(): Promise<StatusReport>;
  /** Closes the session and all watches. Running calls still return. */
  close(): Promise<void>;
}

/** The state that a client shares with all clients that are derived from it by `client.with`. */
export interface Shared {
  readonly http: Http;
  /** The name of the client's user. Undefined if the client has no credentials, or only a token. */
  readonly user: string | undefined;
  readonly sender: (deadline: Deadline) => Promise<RequestSender>;
  /**
   * Returns a signal that is aborted when watches must restart, because the number of tolerated Byzantine replicas or the set of
   * replicas has changed.
   */
  readonly changed: () => AbortSignal;
  readonly closed: AbortController;
  readonly timeoutMs: number;
  readonly log: Log;
}

/**
 * The longest time for which a blocking command waits in one request. It is limited because servers close connections without
 * traffic after a minute.
 */
const WAIT_MS_MAX = 10_000;

class ConnectedClient implements Sender {
  readonly #shared: Shared;
  readonly #options: CallOptions;

  constructor(shared: Shared, options: CallOptions) {
    this.#shared = shared;
    this.#options = options;
  }

  /**
   * The client's connection state and options. Other entry points of the package, such as `@quorate/client/receipts`, need them
   * to send their own requests.
   */
  get shared(): Shared & CallOptions {
    return { ...this.#shared, ...this.#options };
  }

  get bytes(): BytesView {
    return new BytesView(this);
  }

  get json(): SentJson {
    return sentJson(this);
  }

  with(options: CallOptions): Client {
    return asClient(new ConnectedClient(this.#shared, { ...this.#options, ...options }));
  }

  async run<R>(command: Command<R>): Promise<R> {
    return unwrap(await this.try(command));
  }

  async try<R>(command: Command<R>): Promise<Outcome<R>> {
    if (command.waitMs !== undefined) return await this.#wait(command, command.waitMs);
    const [outcome] = await this.#send([command], this.#call());
    return outcome;
  }

  /**
   * Repeats a blocking command, such as BLPOP, until it returns an element or `waitMs` has passed. Each attempt is a separate
   * write. The next attempt starts only when the previous one is known to have taken no element, so no element is lost.
   */
  async #wait<R>(command: Command<R>, waitMs: number): Promise<Outcome<R>> {
    const end = new Deadline(waitMs, this.#options.signal);
    for (;;) {
      const ms = Math.max(1, Math.min(end.remainingMs, WAIT_MS_MAX));
      const words = [...command.words.slice(0, -1), ms / 1000];
      const [sent] = await this.#send([{ ...command, words }], this.#call(ms));
      const outcome = sent.kind === "indeterminate" ? ((await sent.error.resolve()) as Outcome<R>) : sent;
      if (outcome.error !== undefined || outcome.value !== null || end.isOver) return outcome;
    }
  }

  async pipeline<const C extends readonly Command[]>(commands: C): Promise<RepliesOf<C>> {
    return unwrapAll(await this.tryPipeline(commands)) as RepliesOf<C>;
  }

  async tryPipeline<const C extends readonly Command[]>(commands: C): Promise<OutcomesOf<C>> {
    return await this.#send(commands, this.#call());
  }

  async #send<const C extends readonly Command[]>(commands: C, call: Call): Promise<OutcomesOf<C>> {
    const { closed, sender } = this.#shared;
    if (closed.signal.aborted) throw new QuorateError("CLOSED", "the client is closed: call connect() again");
    const outcomes = await sender(call.deadline).then(
      (ready) => ready.send(commands, call),
      (error: unknown) => {
        if (!(error instanceof RejectedError)) throw error;
        return commands.map(() => ({ kind: "rejected", error }) as const);
      },
    );
    return outcomes.map((outcome, at) => mapOutcome(outcome, commands[at]!.decode)) as OutcomesOf<C>;
  }

  transaction<const T extends readonly Command[], const E extends readonly Command[] = readonly []>(
    transaction: Transaction<T, E>,
  ): Promise<TransactionReply<T, E>> {
    return this.run(transactionCommand(transaction));
  }

  update<const C extends readonly Command[]>(
    keys: readonly Word[],
    decide: (client: Client) => Promise<C | undefined> | C | undefined,
  ): Promise<RepliesOf<C> | undefined> {
    return update(this, keys, () => decide(asClient(this)), this.#call().deadline);
  }

  watch({ from, signal, initial = false, values = initial, ...filter }: WatchOptions): Watch {
    const { http, log, closed } = this.#shared;
    if (initial && from !== undefined)
      throw new QuorateError(
        "USAGE",
        "a watch begins with the current state or at a revision: pass `initial` or `from`",
      );
    const stop = new AbortController();
    const all = AbortSignal.any([stop.signal, closed.signal, ...(signal === undefined ? [] : [signal])]);
    const client = this.with({ signal: all, stale: false });
    const last = (): Promise<number> => client.run(lastRevision);
    const started = from === undefined ? last().then((revision) => revision + 1) : Promise.resolve(from);
    const options = { http, log, filter: filter as WatchFilter, values, signal: all, lastRevision: last };
    return new OpenWatch(started, {
      state: initial ? readState(client, options.filter) : undefined,
      follow: (first) => this.#follow(first, options),
      stop,
      signal,
    });
  }

  async *#follow(from: number, options: FollowOptions): AsyncGenerator<ChangeStreamEvent> {
    while (!options.signal.aborted) {
      const stop = new AbortController();
      const signal = AbortSignal.any([options.signal, stop.signal, this.#shared.changed()]);
      const { byzantine } = await this.#shared.sender(new Deadline(Number.POSITIVE_INFINITY, options.signal));
      const only = { ...options, signal, values: false };
      const streams = options.http.replicas.all.map((replica) => follow(from, { ...only, only: replica }));
      let events =
        byzantine === 0 ? follow(from, { ...options, signal }) : merge(from, { streams, needed: byzantine + 1, stop });
      if (byzantine > 0 && options.values) events = addValues(events, this.with({ signal: options.signal }));
      for await (const event of events) {
        yield event;
        from = Math.max(from, event.next);
      }
    }
  }

  async lock(name: string, options: LeaseOptions = {}): Promise<Lease> {
    return await acquire(leaseTerms("LOCK", name, options), options, this.#leaseContext);
  }

  tryLock(name: string, options: LeaseOptions = {}): Promise<Lease | undefined> {
    return tryAcquire(leaseTerms("LOCK", name, options), this.#leaseContext);
  }

  async withLock<R>(name: string, run: (lease: Lease) => Promise<R> | R, options: LeaseOptions = {}): Promise<R> {
    const lease = await this.lock(name, options);
    try {
      return await run(lease);
    } finally {
      // A lock that cannot be released is freed when its lease expires.
      await lease.release().catch(() => {});
    }
  }

  async permit(name: string, permits: number, options: LeaseOptions = {}): Promise<Lease> {
    return await acquire(leaseTerms("SEMAPHORE", name, options, permits), options, this.#leaseContext);
  }

  tryPermit(name: string, permits: number, options: LeaseOptions = {}): Promise<Lease | undefined> {
    return tryAcquire(leaseTerms("SEMAPHORE", name, options, permits), this.#leaseContext);
  }

  async campaign(name: string, options: LeaseOptions = {}): Promise<Lease> {
    return await acquire(leaseTerms("ELECTION", name, options), options, this.#leaseContext);
  }

  observe(name: string, { signal }: { readonly signal?: AbortSignal } = {}): AsyncIterableIterator<Winner | null> {
    return observeElection(asClient(this), name, signal);
  }

  get #leaseContext(): LeaseContext {
    return { client: asClient(this), log: this.#shared.log };
  }

  async status(): Promise<StatusReport> {
    const { http } = this.#shared;
    const { deadline } = this.#call();
    for (;;) {
      const replica = await http.replicas.next(deadline);
      if (replica === undefined)
        throw new QuorateError("UNAVAILABLE", `no replica reported its status in time: ${http.replicas.urls}`);
      const exchange = await http.request(replica, { method: "GET", path: "/v1/status" }, deadline);
      if (exchange.kind === "response" && exchange.status === 200) return exchange.body as StatusReport;
    }
  }

  async close(): Promise<void> {
    const { closed, sender, http } = this.#shared;
    if (closed.signal.aborted) return;
    closed.abort(new QuorateError("CLOSED", "the client was closed"));
    const deadline = new Deadline(http.attemptMs);
    // A session that cannot be closed expires after its timeout.
    await sender(deadline).then(
      (ready) => ready.close(deadline),
      () => {},
    );
  }

  #call(waitMs = 0): Call {
    const { timeoutMs = this.#shared.timeoutMs, signal, stale = false, certain = false } = this.#options;
    return { deadline: new Deadline(timeoutMs + waitMs, signal), stale, certain, waitMs };
  }
}

addMethods(ConnectedClient.prototype, textCommands);

class BytesView implements Sender {
  readonly #client: Sender;

  constructor(client: Sender) {
    this.#client = client;
  }

  run<R>(command: Command<R>): Promise<R> {
    return this.#client.run(command);
  }
}

addMethods(BytesView.prototype, bytesCmd);

/**
 * Casts a connected client to `Client`. The cast is needed because the compiler cannot see the command methods that `addMethods`
 * adds.
 */
function asClient(client: ConnectedClient): Client {
  return client as unknown as Client;
}

export function createClient(shared: Shared): Client {
  return asClient(new ConnectedClient(shared, {}));
}
