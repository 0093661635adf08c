// Leases: locks, semaphores and elections. A lease is a key with holders and a queue of waiters.
//
// Every grant takes the next fencing token of the machine. A later holder always has a higher token, even after FLUSHALL. A token
// is valid until its lease ends in log time.
//
// When a lease ends, the same commit grants it to the first waiter. No client has to send a command for that.

import { invariant, type Millis } from "@quorate/core";
import type { Deadline } from "../../accounts/deadlines.ts";
import { NO_USER } from "../../accounts/usage.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { tenantOf } from "../../base/database-names.ts";
import type { KeyType } from "../../base/key-types.ts";
import { sized, Unpacker, varint } from "../../base/packing.ts";
import type { KeyEntry } from "../../keys/headers.ts";
import { LEASES } from "../../keys/keyspace.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";

interface Holder {
  readonly owner: ByteString;
  /** The holder's fencing token. It is higher than the token of every earlier grant, of any lease. */
  readonly token: number;
  readonly endsAt: Millis;
}

interface Waiter {
  readonly owner: ByteString;
  /** Duration of the lease that the waiter will get. */
  readonly leaseMs: number;
  /** Log time at which the waiter leaves the queue; 0: never. */
  readonly until: Millis;
}

export interface Lease {
  readonly permits: number;
  readonly holders: readonly Holder[];
  /** The owners that wait for the lease, in order of arrival. */
  readonly waiters: readonly Waiter[];
  /**
   * The log time of the deadline that is scheduled for this lease: the earliest time at which a holder or a waiter expires. It is
   * 0 if there is none.
   */
  readonly deadline: Millis;
  /**
   * Whether the lease had waiters when it was saved. Leases with and without waiters use different kinds of deadlines, so this
   * flag is needed to find the scheduled deadline again.
   */
  readonly isAwaited: boolean;
}

const NEW: Lease = { permits: 1, holders: [], waiters: [], deadline: 0, isAwaited: false };

/**
 * Reads the lock, election or semaphore at a key, or returns undefined if there is none. If holders or waiters have expired by
 * the current log time, it first removes them and grants the free permits, which writes to the state.
 */
export function readLease(context: KernelContext, key: ByteString, type: KeyType): Lease | undefined {
  const entry = context.keys.readAs(key, type);
  if (entry === undefined) return undefined;
  const lease = unpackLease(context, entry.body);
  // A commit processes a limited number of deadlines, so this one may still be pending.
  if (lease.deadline === 0 || lease.deadline > context.meta.time) return lease;
  context.deadlines.remove(endOf(context, key, lease));
  advance(context, key, lease.deadline);
  return readLease(context, key, type);
}

/**
 * Reads a lease for a query. Unlike `readLease`, it writes nothing. It throws `DeadlinePassed` if a holder's lease has ended by
 * the wall clock, but not yet in log time.
 */
export function queryLease(context: KernelContext, key: ByteString, type: KeyType): Lease | undefined {
  const entry = context.keys.readAs(key, type);
  if (entry === undefined) return undefined;
  const lease = unpackLease(context, entry.body);
  for (const { endsAt } of lease.holders) context.keys.checkDeadline(endsAt);
  return { ...lease, holders: lease.holders.filter(({ endsAt }) => endsAt > context.meta.time) };
}

/**
 * Returns the time by which the holders of a lease with this deadline expire. A lease has a deadline only for its first end. If that
 * deadline is suspended, no commit advances log time to the later ends, so the timestamp of the command decides.
 */
function expiryTime({ meta, start }: KernelContext, deadline: Millis): Millis {
  return meta.suspendedCount > 0 && deadline <= meta.time ? start : meta.time;
}

/** Whether the holder with this fencing token still holds the lock, election or semaphore at `key`. */
export function holds(context: KernelContext, key: ByteString, token: number): boolean {
  const entry = context.keys.read(key);
  if (entry === undefined || !isLease(entry)) return false;
  const { deadline, holders } = unpackLease(context, context.keys.bodyOf(entry));
  const now = expiryTime(context, deadline);
  return holders.some((holder) => holder.token === token && holder.endsAt > now);
}

export function isLease({ type }: KeyEntry): boolean {
  return LEASES.has(type);
}

function newHolder({ meta }: KernelContext, owner: ByteString, endsAt: Millis): Holder {
  return { owner, token: ++meta.fence, endsAt };
}

/**
 * Grants a lease to `owner` until `endsAt`, with a new fencing token. Returns a copy of the lease that includes the new holder,
 * and that holder.
 */
export function grant(
  context: KernelContext,
  lease: Lease,
  owner: ByteString,
  endsAt: Millis,
): { lease: Lease; holder: Holder } {
  const holder = newHolder(context, owner, endsAt);
  return { lease: { ...lease, holders: [...lease.holders, holder] }, holder };
}

export function isFree(lease: Lease): boolean {
  return lease.holders.length < lease.permits && lease.waiters.length === 0;
}

export function newLease(permits: number): Lease {
  return { ...NEW, permits };
}

/**
 * Returns a copy of a lock, election or semaphore without its expired holders and waiters, and with the free permits granted to
 * the first waiters.
 *
 * The duration of a new grant is counted from `start`, and not from the current log time. After an idle period, log time is
 * behind the timestamp of the block with the running command, so counting from log time would give the holder less time than it
 * asked for.
 */
export function expireAndGrant(
  context: KernelContext,
  lease: Lease,
  start: Millis,
  time: Millis = context.meta.time,
): Lease {
  const waiters = lease.waiters.filter(({ until }) => until === 0 || until > time);
  const holders = lease.holders.filter(({ endsAt }) => endsAt > time);
  for (const { owner, leaseMs } of waiters.splice(0, lease.permits - holders.length))
    holders.push(newHolder(context, owner, start + leaseMs));
  return { ...lease, holders, waiters };
}

/** Writes a lease. Removes the key if it has no holders and no waiters. */
export function saveLease(context: KernelContext, key: ByteString, type: KeyType, lease: Lease, event: string): void {
  const ends = [...lease.holders.map(({ endsAt }) => endsAt), ...lease.waiters.map(({ until }) => until)];
  const deadline = ends.filter((at) => at !== 0).reduce((first, at) => (first === 0 || at < first ? at : first), 0);
  const isAwaited = lease.waiters.length > 0;
  if (deadline !== lease.deadline || isAwaited !== lease.isAwaited) {
    if (lease.deadline !== 0) context.deadlines.remove(endOf(context, key, lease));
    if (deadline !== 0) context.deadlines.add(endOf(context, key, { deadline, isAwaited }));
  }
  const before = context.keys.read(key);
  if (lease.holders.length === 0 && lease.waiters.length === 0) {
    if (before !== undefined) context.keys.remove(key, event);
    return;
  }
  const expireAt = before?.expireAt ?? 0;
  context.keys.write(key, { type, body: packLease({ ...lease, deadline }), trees: undefined, expireAt }, event);
}

/**
 * The kind of deadline that ends a holder's lease, or a client's wait for the lease. A lease is stored under a key of a database,
 * so the tenant of that database pays for this work.
 */
export const leaseEnds: BuiltInDeadline = {
  name: "locks.end",
  freesData: true,
  run(context, { at, id, keyspace }) {
    if (context.databases.selectKeyspace(keyspace!)) advance(context, id, at);
  },
};

/**
 * The kind of deadline that removes the expired holders and waiters of a lease for which other clients wait. It does the same
 * work as `leaseEnds`. It is a separate kind because the kernel runs the due deadlines of different kinds in turn. So a waiter
 * gets its lease on time even while many leases without waiters expire.
 */
export const awaitedLeaseEnds: BuiltInDeadline = { ...leaseEnds, name: "locks.handover" };

const endOf = (
  { meta }: KernelContext,
  key: ByteString,
  { deadline, isAwaited }: Pick<Lease, "deadline" | "isAwaited">,
): Deadline => ({
  tenant: tenantOf(meta.database),
  owner: NO_USER,
  keyspace: meta.keyspace,
  kind: (isAwaited ? awaitedLeaseEnds : leaseEnds).name,
  at: deadline,
  id: key,
});

function advance(context: KernelContext, key: ByteString, at: Millis): void {
  const entry = context.keys.read(key);
  if (entry === undefined || !isLease(entry)) return;
  const lease = unpackLease(context, context.keys.bodyOf(entry));
  if (lease.deadline !== at) return;
  const now = expiryTime(context, lease.deadline);
  const next = expireAndGrant(context, { ...lease, deadline: 0 }, now, now);
  const lastToken = lease.holders.at(-1)?.token ?? 0;
  const granted = next.holders.some(({ token }) => token > lastToken);
  saveLease(context, key, entry.type, next, granted ? "granted" : "lease_ended");
}

function packLease({ permits, holders, waiters, deadline }: Lease): ByteString {
  const held = holders.map(({ owner, token, endsAt }) => sized(owner) + varint(token) + varint(endsAt));
  const waiting = waiters.map(({ owner, leaseMs, until }) => sized(owner) + varint(leaseMs) + varint(until));
  const head = varint(permits) + varint(deadline) + varint(holders.length) + varint(waiters.length);
  return head + held.join("") + waiting.join("");
}

function unpackLease({ budget }: KernelContext, body: ByteString): Lease {
  const from = new Unpacker(body);
  const permits = from.varint();
  const deadline = from.varint();
  const holderCount = from.varint();
  const waiterCount = from.varint();
  budget.unpack(holderCount + waiterCount);
  const holders = Array.from({ length: holderCount }, () => ({
    owner: from.sized(),
    token: from.varint(),
    endsAt: from.varint(),
  }));
  const waiters = Array.from({ length: waiterCount }, () => ({
    owner: from.sized(),
    leaseMs: from.varint(),
    until: from.varint(),
  }));
  invariant(from.done, "a lease record has extra bytes");
  return { permits, deadline, holders, waiters, isAwaited: waiterCount > 0 };
}
