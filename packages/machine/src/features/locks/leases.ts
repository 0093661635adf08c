// Leases: locks, semaphores and elections. A lease is a key with holders and a queue of waiters.
//
// Every grant takes the next fencing token of the machine. A later holder always has a higher token, also after
// FLUSHALL. A token is valid until its lease ends in log time.
//
// When a lease ends, the same commit grants it to the first waiter. No client has to send a command for that.

import { invariant, type Millis } from "@quorate/core";
import type { Deadline } from "../../accounts/deadlines.ts";
import { NO_USER } from "../../accounts/usage.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { tenantOf } from "../../base/database-names.ts";
import type { KeyType } from "../../base/key-types.ts";
import { readU48, sized, Unpacker, u48, varint } from "../../base/packing.ts";
import type { KeyEntry } from "../../keys/headers.ts";
import { LEASES } from "../../keys/keyspace.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";

interface Holder {
  readonly owner: ByteString;
  /** Higher than the token of every earlier grant, of any lease. */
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
  /** In order of arrival. */
  readonly waiters: readonly Waiter[];
  /** The entry in the deadlines for this lease; 0: none. */
  readonly deadline: Millis;
}

const NEW: Lease = { permits: 1, holders: [], waiters: [], deadline: 0 };

/** The lease of a key, with all changes up to the current log time applied. */
export function readLease(context: KernelContext, key: ByteString, type: KeyType): Lease | undefined {
  const entry = context.keys.readAs(key, type);
  if (entry === undefined) return undefined;
  const lease = unpackLease(context, entry.body);
  // A commit processes a limited number of deadlines, so this one may still be pending.
  if (lease.deadline === 0 || lease.deadline > context.meta.time) return lease;
  context.deadlines.remove(endOf(context, key, lease.deadline));
  advance(context, key, lease.deadline);
  return readLease(context, key, type);
}

/**
 * As `readLease`, for queries: it writes nothing, and throws `DeadlinePassed` if a holder's end has passed by the wall
 * clock only.
 */
export function queryLease(context: KernelContext, key: ByteString, type: KeyType): Lease | undefined {
  const entry = context.keys.readAs(key, type);
  if (entry === undefined) return undefined;
  const lease = unpackLease(context, entry.body);
  for (const { endsAt } of lease.holders) context.keys.checkDeadline(endsAt);
  return { ...lease, holders: lease.holders.filter(({ endsAt }) => endsAt > context.meta.time) };
}

/** Whether the token's lease is still valid. */
export function holds(context: KernelContext, key: ByteString, token: number): boolean {
  const entry = context.keys.read(key);
  if (entry === undefined || !isLease(entry)) return false;
  const { holders } = unpackLease(context, context.keys.bodyOf(entry));
  return holders.some((holder) => holder.token === token && holder.endsAt > context.meta.time);
}

export function isLease({ type }: KeyEntry): boolean {
  return LEASES.has(type);
}

function newHolder({ meta }: KernelContext, owner: ByteString, endsAt: Millis): Holder {
  return { owner, token: ++meta.fence, endsAt };
}

/** Adds a holder with a new fencing token. */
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
 * Removes expired holders and waiters, and grants free permits to waiters in order. New leases start at `start`, not at
 * log time: after an idle period log time is behind the timestamp of the command's block.
 */
export function expireAndGrant(context: KernelContext, lease: Lease, start: Millis): Lease {
  const { time } = context.meta;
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
  if (deadline !== lease.deadline) {
    if (lease.deadline !== 0) context.deadlines.remove(endOf(context, key, lease.deadline));
    if (deadline !== 0) context.deadlines.add(endOf(context, key, deadline));
  }
  const before = context.keys.read(key);
  if (lease.holders.length === 0 && lease.waiters.length === 0) {
    if (before !== undefined) context.keys.remove(key, event);
    return;
  }
  const expireAt = before?.expireAt ?? 0;
  context.keys.write(key, { type, body: packLease({ ...lease, deadline }), trees: undefined, expireAt }, event);
}

/** The end of a holder's lease, or of a waiter's time-out. A lease is a key, so the tenant of its database pays. */
export const leaseEnds: BuiltInDeadline = {
  name: "locks.end",
  run(context, { at, id }) {
    if (context.databases.selectKeyspace(readU48(id, 0))) advance(context, id.slice(6), at);
  },
};

const endOf = ({ meta }: KernelContext, key: ByteString, at: Millis): Deadline => ({
  tenant: tenantOf(meta.database),
  owner: NO_USER,
  kind: leaseEnds.name,
  at,
  id: u48(meta.keyspace) + key,
});

function advance(context: KernelContext, key: ByteString, at: Millis): void {
  const entry = context.keys.read(key);
  if (entry === undefined || !isLease(entry)) return;
  const lease = unpackLease(context, context.keys.bodyOf(entry));
  if (lease.deadline !== at) return;
  const next = expireAndGrant(context, { ...lease, deadline: 0 }, context.meta.time);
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
  const [permits, deadline, holderCount, waiterCount] = [from.varint(), from.varint(), from.varint(), from.varint()];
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
  return { permits, deadline, holders, waiters };
}
