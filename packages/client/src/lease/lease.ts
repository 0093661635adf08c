// A lease on a lock, a permit of a semaphore, or an elected office. The cluster measures the lease in log time; its holder
// can only estimate the remaining time.
//
// Invariant: the signal is aborted before the cluster can grant the lease to another client. Therefore the lease counts
// from before its request was sent, and ends early by a margin for different clocks. `fenced` writes carry the token, so
// the cluster also rejects them if the holder ignores the signal.

import { backgroundTimer, Stopwatch } from "../base/clock.ts";
import { type Command, type Sender, write } from "../base/command.ts";
import { LeaseError, RejectedError } from "../base/errors.ts";
import type { Log } from "../base/log.ts";
import { nothing } from "../base/reply.ts";
import { addMethods, cmd, type Sent, textCommands } from "../commands/commands.ts";
import { type SentJson, sentJson } from "../commands/json-commands.ts";
import type { Watch } from "../watch/watch.ts";

/** The type of a lease. It is also the prefix of the names of its commands, as in `LOCK.WAIT`. */
export type LeaseKind = "LOCK" | "SEMAPHORE" | "ELECTION";

export interface LeaseTerms {
  readonly kind: LeaseKind;
  readonly name: string;
  readonly owner: string;
  /** The number of clients that may hold the lease at the same time. It is above 1 only for a semaphore. */
  readonly permits: number;
  readonly leaseMs: number;
  readonly marginMs: number;
  readonly autoExtend: boolean;
}

/** The part of `Client` that leases use. */
export interface LeaseClient extends Sender, Pick<Sent<string>, "command" | "electionWinner"> {
  with(options: { readonly timeoutMs: number }): Sender;
  watch(options: { readonly key: string; readonly signal?: AbortSignal }): Watch;
}

export interface LeaseContext {
  readonly client: LeaseClient;
  readonly log: Log;
}

/** A lock, a permit of a semaphore or an elected office that this client holds for a limited time. */
export interface Lease {
  readonly name: string;
  /** The name of the holder, which other clients can read. */
  readonly owner: string;
  /**
   * The fencing token, which is higher than the token of every earlier holder. Other systems can compare it to reject old
   * holders.
   */
  readonly token: number;
  /** The commands of the client, guarded by this lease. The cluster rejects their writes (`FENCED`) if the lease has ended. */
  readonly fenced: Sent<string> & Sender & { readonly json: SentJson };
  /**
   * A signal that is aborted when the lease is released or may have expired, and always before another client can hold the lease.
   */
  readonly signal: AbortSignal;
  /** The remaining time for which the lease is certainly held. */
  readonly leftMs: number;
  /** Whether the lease is certainly held now. */
  readonly held: boolean;
  /** Extends the lease to `leaseMs` from now. Never shortens it. Default: the time that was requested at first. */
  extend(leaseMs?: number): Promise<void>;
  /** Releases the lease. Returns false if it had already ended. */
  release(): Promise<boolean>;
  /** Runs a command as the lease's holder. A write carries the fencing token, so the cluster rejects it if the lease has ended. */
  run<R>(command: Command<R>): Promise<R>;
}

export class GrantedLease implements Lease {
  readonly name: string;
  readonly owner: string;
  readonly token: number;
  readonly fenced: Lease["fenced"];
  readonly #terms: LeaseTerms;
  readonly #client: LeaseClient;
  readonly #log: Log;
  readonly #end = new AbortController();
  #since: Stopwatch;
  #safeMs: number;
  #cancelExpiry: () => void = () => {};
  #cancelExtension: () => void = () => {};

  /**
   * Creates the object for a lease that the cluster has granted, and starts its timers. The stopwatch `since` must have been
   * started before the request for the lease was sent, so that the client never overestimates the remaining time.
   */
  constructor(terms: LeaseTerms & { readonly token: number }, since: Stopwatch, { client, log }: LeaseContext) {
    this.name = terms.name;
    this.owner = terms.owner;
    this.token = terms.token;
    this.#terms = terms;
    this.#client = client;
    this.#log = log;
    this.#since = since;
    this.#safeMs = terms.leaseMs - terms.marginMs;
    this.fenced = new Fenced(this) as unknown as Lease["fenced"];
    this.#scheduleExpiry();
    if (terms.autoExtend) this.#scheduleExtension(terms.leaseMs / 3);
  }

  get signal(): AbortSignal {
    return this.#end.signal;
  }

  get leftMs(): number {
    return this.#end.signal.aborted ? 0 : Math.max(0, this.#safeMs - this.#since.elapsedMs);
  }

  get held(): boolean {
    return this.leftMs > 0;
  }

  async extend(leaseMs: number = this.#terms.leaseMs): Promise<void> {
    this.#assertHeld();
    const since = new Stopwatch();
    const name = this.#terms.kind === "ELECTION" ? "ELECTION.KEEP" : `${this.#terms.kind}.EXTEND`;
    const client = this.#client.with({ timeoutMs: this.leftMs });
    await this.#detectLoss(() => client.run(write(nothing, name, this.name, this.token, leaseMs)));
    this.#assertHeld();
    const safeMs = leaseMs - this.#terms.marginMs;
    if (safeMs - since.elapsedMs <= this.leftMs) return;
    this.#since = since;
    this.#safeMs = safeMs;
    this.#scheduleExpiry();
  }

  async release(): Promise<boolean> {
    this.#lose(new LeaseError("RELEASED", `${this.name} was released`));
    try {
      const { kind, owner, name } = this.#terms;
      // A candidate resigns by name. Locks and permits are released by token.
      if (kind === "ELECTION") return (await this.#client.command("ELECTION.RESIGN", name, owner)) === 1;
      await this.#client.command(`${kind}.RELEASE`, name, this.token);
      return true;
    } catch (error) {
      if (error instanceof RejectedError && error.code === "FENCED") return false;
      throw error;
    }
  }

  async run<R>(command: Command<R>): Promise<R> {
    this.#assertHeld();
    if (command.kind === "read") return await this.#client.run(command);
    const fenced = <T>(inner: Command<T>): Promise<T> => this.#client.run(cmd.fence(this.name, this.token, inner));
    // A script can fail with FENCED too. A token that holds now has also held before, and without an answer it counts as lost.
    const isHeld = (): Promise<boolean> => fenced(cmd.exists(this.name)).then(Boolean, () => false);
    return await this.#detectLoss(() => fenced(command), isHeld);
  }

  #lose(reason: LeaseError): void {
    this.#cancelExpiry();
    this.#cancelExtension();
    this.#end.abort(reason);
  }

  async #detectLoss<R>(send: () => Promise<R>, isHeld?: () => Promise<boolean>): Promise<R> {
    try {
      return await send();
    } catch (error) {
      if (!(error instanceof RejectedError) || error.code !== "FENCED" || (await isHeld?.())) throw error;
      const lost = new LeaseError(
        "LOST",
        `nothing was written: token ${this.token} no longer holds ${this.name}; acquire it again`,
        { cause: error },
      );
      this.#lose(lost);
      throw lost;
    }
  }

  #assertHeld(): void {
    if (!this.held && !this.#end.signal.aborted) this.#expire();
    this.#end.signal.throwIfAborted();
  }

  #scheduleExpiry(): void {
    this.#cancelExpiry();
    this.#cancelExpiry = backgroundTimer(this.leftMs, () => (this.held ? this.#scheduleExpiry() : this.#expire()));
  }

  #expire(): void {
    const { leaseMs, marginMs } = this.#terms;
    this.#lose(
      new LeaseError(
        "LOST",
        `the lease of ${this.name} may have ended (${leaseMs} ms, less a margin of ${marginMs} ms); ` +
          "extend it earlier, or request a longer one",
      ),
    );
  }

  #scheduleExtension(afterMs: number): void {
    this.#cancelExtension = backgroundTimer(afterMs, () => void this.#autoExtend());
  }

  async #autoExtend(): Promise<void> {
    try {
      await this.extend();
      if (this.held) this.#scheduleExtension(this.#terms.leaseMs / 3);
    } catch (error) {
      if (!this.held) return;
      const reason = error instanceof Error ? error.message : String(error);
      this.#log({ kind: "extend-failed", name: this.name, reason });
      this.#scheduleExtension(this.#terms.leaseMs / 20);
    }
  }
}

class Fenced implements Sender {
  readonly json: SentJson = sentJson(this);
  readonly #lease: Lease;

  constructor(lease: Lease) {
    this.#lease = lease;
  }

  run<R>(command: Command<R>): Promise<R> {
    return this.#lease.run(command);
  }
}

addMethods(Fenced.prototype, textCommands);
