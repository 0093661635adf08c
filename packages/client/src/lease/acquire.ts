// Acquires locks, permits and elected offices. The cluster keeps the queue of each and grants leases in its order. A
// waiting client needs one watch on the name, and polls only rarely.

import { Deadline, Stopwatch, sleep } from "../base/clock.ts";
import { type Command, write } from "../base/command.ts";
import { LeaseError, QuorateError } from "../base/errors.ts";
import { type Decode, integer, nothing, orNull, tuple } from "../base/reply.ts";
import { cmd } from "../commands/commands.ts";
import type { Watch } from "../watch/watch.ts";
import {
  GrantedLease,
  type Lease,
  type LeaseClient,
  type LeaseContext,
  type LeaseKind,
  type LeaseTerms,
} from "./lease.ts";

/** The duration of a lock, a permit or an office, and how long the client waits for it. */
export interface LeaseOptions {
  /** The duration of the lease. It expires after this time unless it is extended. Default: 30 s. */
  readonly leaseMs?: number;
  /** Longest wait for the lease. Default: no limit. */
  readonly waitMs?: number;
  /** Cancels the wait. */
  readonly signal?: AbortSignal;
  /** Whether the client extends the lease automatically while the program runs. Default: true. */
  readonly autoExtend?: boolean;
  /** The name of the holder. Default: random. A request with the name of the current holder returns its lease. */
  readonly owner?: string;
  /**
   * The safety margin for clock differences: the client considers the lease lost this long before it expires. Default: 500 ms
   * plus 1 % of `leaseMs`.
   */
  readonly marginMs?: number;
}

/** The keyspace events of a lock, a semaphore or an election that do not change its holder. */
const SAME_HOLDER = new Set(["waiting", "extended"]);
/** The interval at which a waiting client requests the lease again, even if its watch reports no event. */
const RECHECK_MS = 10_000;
const WAIT_MS_MAX = 30 * 24 * 3_600_000;
const HOLDERS = { LOCK: cmd.lockHolder, SEMAPHORE: cmd.semaphoreHolders, ELECTION: cmd.electionWinner } as const;

export function leaseTerms(kind: LeaseKind, name: string, options: LeaseOptions, permits = 1): LeaseTerms {
  const { leaseMs = 30_000, autoExtend = true, owner = randomName() } = options;
  const { marginMs = 500 + leaseMs / 100 } = options;
  if (!(leaseMs > marginMs)) {
    throw new QuorateError(
      "USAGE",
      `a lease of ${leaseMs} ms is not longer than its margin of ${marginMs} ms: request a longer lease, or lower marginMs`,
    );
  }
  return { kind, name, owner, permits, leaseMs, marginMs, autoExtend };
}

/** Waits until the lease is granted. Throws `NOTGRANTED` after `waitMs`. */
export async function acquire(
  terms: LeaseTerms,
  { waitMs = Number.POSITIVE_INFINITY, signal }: LeaseOptions,
  context: LeaseContext,
): Promise<Lease> {
  const leaveQueue = (): Promise<void> => {
    const name = terms.kind === "ELECTION" ? "ELECTION.RESIGN" : `${terms.kind}.LEAVE`;
    return context.client.run(write(nothing, name, terms.name, terms.owner));
  };
  let lease: Lease | undefined;
  try {
    lease = await waitForLease(terms, new Deadline(waitMs, signal), context);
    signal?.throwIfAborted();
    if (lease === undefined) await leaveQueue();
  } catch (error) {
    // The request may be queued. Otherwise the cluster would grant a lease that has no holder.
    leaveQueue().catch(() => {});
    throw error;
  }
  if (lease !== undefined) return lease;
  throw new LeaseError("NOTGRANTED", `${terms.name} was not granted within ${waitMs} ms; another client holds it`);
}

async function waitForLease(terms: LeaseTerms, deadline: Deadline, context: LeaseContext): Promise<Lease | undefined> {
  const { client } = context;
  let watch: Watch | undefined;
  let change: Promise<void> | undefined;
  try {
    for (;;) {
      const lease = await requestLease(terms, waitCommand(terms, deadline), context);
      if (lease !== undefined) return lease;
      if (deadline.isOver) return undefined;
      if (watch === undefined) {
        // The lease may be granted before the watch starts, so request it once more afterwards.
        watch = client.watch({ key: terms.name });
        await watch.started;
        continue;
      }
      for (let mayBeGranted = false; !mayBeGranted;) {
        change ??= nextChange(watch);
        const hasChanged = await happensWithin(change, Math.min(deadline.remainingMs, RECHECK_MS), deadline.signal);
        if (deadline.isOver) return undefined;
        if (hasChanged) change = undefined;
        mayBeGranted = !hasChanged || (await isFreeOrOwn(terms, client));
      }
    }
  } finally {
    change?.catch(() => {});
    watch?.return().catch(() => {});
  }
}

/**
 * Builds the command that acquires the lease, or else puts the owner into the queue of waiting clients. If the owner already
 * holds the lease, the command extends it.
 */
function waitCommand({ kind, name, owner, leaseMs, permits }: LeaseTerms, deadline: Deadline): Command<number | null> {
  const token: Decode<number | null> = (reply) => orNull(integer)(tuple(reply, 2)[0]!);
  if (kind === "ELECTION") return write(token, "ELECTION.STAND", name, owner, leaseMs);
  const waitMs = Math.min(Math.max(1, Math.ceil(deadline.remainingMs)), WAIT_MS_MAX);
  if (kind === "LOCK") return write(token, "LOCK.WAIT", name, owner, leaseMs, waitMs);
  return write(token, "SEMAPHORE.WAIT", name, permits, owner, leaseMs, waitMs);
}

/** Acquires the lease if it is free. Does not enter the queue. */
export function tryAcquire(terms: LeaseTerms, context: LeaseContext): Promise<Lease | undefined> {
  const { kind, name, permits, owner, leaseMs } = terms;
  const words = kind === "LOCK" ? ["LOCK.TRY", name, owner, leaseMs] : ["SEMAPHORE.TRY", name, permits, owner, leaseMs];
  return requestLease(terms, write(orNull(integer), ...words), context);
}

async function requestLease(
  terms: LeaseTerms,
  command: Command<number | null>,
  { client, log }: LeaseContext,
): Promise<Lease | undefined> {
  // Start the stopwatch before sending the request, because the lease cannot begin earlier than that.
  const since = new Stopwatch();
  const token = await client.run(command);
  return token === null ? undefined : new GrantedLease({ ...terms, token }, since, { client, log });
}

async function isFreeOrOwn({ kind, name, owner }: LeaseTerms, client: LeaseClient): Promise<boolean> {
  const held = await client.run(HOLDERS[kind](name));
  return held === null || held.holders.some((holder) => holder.owner === owner);
}

async function nextChange(watch: Watch): Promise<void> {
  for (;;) {
    const { done, value } = await watch.next();
    if (done === true || !SAME_HOLDER.has(value.event)) return;
  }
}

async function happensWithin(change: Promise<void>, ms: number, signal: AbortSignal | undefined): Promise<boolean> {
  const done = new AbortController();
  const either = signal === undefined ? done.signal : AbortSignal.any([done.signal, signal]);
  try {
    return await Promise.race([change.then(() => true), sleep(ms, either).then(() => false)]);
  } finally {
    done.abort();
  }
}

function randomName(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** The current winner of an election. */
export interface Winner {
  readonly candidate: string;
  /** The fencing token that the winner got when it won the election. */
  readonly token: number;
}

/** Yields the current winner of an election, then each new one; null if there is none. */
export function observeElection(
  client: LeaseClient,
  name: string,
  signal?: AbortSignal,
): AsyncIterableIterator<Winner | null> {
  const watch = client.watch(signal === undefined ? { key: name } : { key: name, signal });
  const winners = (async function* (): AsyncGenerator<Winner | null> {
    let last: Winner | null | undefined;
    await watch.started;
    for (;;) {
      const holder = (await client.electionWinner(name))?.holders[0];
      const winner = holder === undefined ? null : { candidate: holder.owner, token: holder.token };
      if (winner?.token !== last?.token || last === undefined) yield winner;
      last = winner;
      for (;;) {
        const { done, value } = await watch.next();
        if (done === true) return;
        if (!SAME_HOLDER.has(value.event)) break;
      }
    }
  })();
  return {
    next: () => winners.next(),
    async return() {
      await watch.return();
      return await winners.return(undefined);
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
