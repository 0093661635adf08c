// Lock, election and semaphore commands. Each grant has a fencing token.
import type { Millis } from "@quorate/core";
import { rangedInteger } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { FIRST_KEY } from "../../base/command.ts";
import { errors } from "../../base/errors.ts";
import type { KeyType } from "../../base/key-types.ts";
import { array, bulk, integer, NULL, OK, type Reply } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import {
  expireAndGrant,
  grant,
  holds,
  isFree,
  type Lease,
  newLease,
  queryLease,
  readLease,
  saveLease,
} from "./leases.ts";

const LEASE_MS_MAX = 30 * 24 * 3_600_000;
const WAITERS_MAX = 1024;

interface LeaseKey {
  readonly key: ByteString;
  readonly type: KeyType;
  readonly permits: number;
}

/** Parses the duration of a lease, or of waiting for one, in milliseconds. */
function leaseMs(arg: ByteString): Millis {
  return rangedInteger(arg, 1, LEASE_MS_MAX, errors.leaseDuration);
}

function permitsArgument(arg: ByteString): number {
  return rangedInteger(arg, 1, 1024, errors.permitsRange);
}

export function tokenArgument(arg: ByteString): number {
  return rangedInteger(arg, 1, 2 ** 48 - 1, errors.fencingToken);
}

/**
 * Grants a lock, an election or a semaphore permit to `owner` for `ms` milliseconds if it is free, or extends it if `owner`
 * already holds it. Returns the fencing token, or a null reply if it is not free.
 */
function takeLease(context: KernelContext, { key, type, permits }: LeaseKey, owner: ByteString, ms: Millis): Reply {
  const { config, start } = context;
  if (owner.length > config.keyBytesMax) throw errors.leaseOwner(config.keyBytesMax);
  const lease = openLease(context, { key, type, permits });
  const held = lease.holders.find((holder) => holder.owner === owner);
  if (held !== undefined) {
    saveLease(context, key, type, prolonged(lease, held.token, start + ms), "extended");
    return integer(held.token);
  }
  if (!isFree(lease)) return NULL;
  const granted = grant(context, lease, owner, start + ms);
  saveLease(context, key, type, granted.lease, "granted");
  return integer(granted.holder.token);
}

/**
 * Acquires a lock, an election or a semaphore permit like `takeLease`, but adds the owner to the queue if it is not free. Returns
 * the fencing token or null, and the position in the queue, which is 0 if the owner is now a holder.
 */
function awaitLease(
  context: KernelContext,
  { key, type, permits }: LeaseKey,
  owner: ByteString,
  ms: Millis,
  until: Millis,
): Reply {
  const taken = takeLease(context, { key, type, permits }, owner, ms);
  if (taken.kind === "integer") return array([taken, integer(0)]);
  const lease = openLease(context, { key, type, permits });
  const position = lease.waiters.findIndex((waiter) => waiter.owner === owner);
  const waiter = { owner, leaseMs: ms, until };
  if (position < 0 && lease.waiters.length >= WAITERS_MAX) throw errors.leaseQueueFull(key, WAITERS_MAX);
  const waiters = position < 0 ? [...lease.waiters, waiter] : lease.waiters.with(position, waiter);
  saveLease(context, key, type, { ...lease, waiters }, "waiting");
  return array([NULL, integer(position < 0 ? waiters.length : position + 1)]);
}

function extendLease(context: KernelContext, key: ByteString, type: KeyType, token: number, ms: Millis): Reply {
  const { start } = context;
  const lease = readLease(context, key, type);
  if (lease?.holders.some((holder) => holder.token === token) !== true) throw errors.fenced(token, key);
  saveLease(context, key, type, prolonged(lease, token, start + ms), "extended");
  return OK;
}

function releaseLease(context: KernelContext, key: ByteString, type: KeyType, token: number): Reply {
  const { start } = context;
  const lease = readLease(context, key, type);
  const holders = lease?.holders.filter((holder) => holder.token !== token);
  if (lease === undefined || holders?.length === lease.holders.length) throw errors.fenced(token, key);
  const next = expireAndGrant(context, { ...lease, holders: holders! }, start);
  saveLease(context, key, type, next, next.waiters.length < lease.waiters.length ? "granted" : "released");
  return OK;
}

/**
 * Removes an owner from the holders of a lock, an election or a semaphore, and from its queue. Returns 1, or 0 if the owner was
 * in neither.
 */
function leaveLease(context: KernelContext, key: ByteString, type: KeyType, owner: ByteString): Reply {
  const { start } = context;
  const lease = readLease(context, key, type);
  if (lease === undefined) return integer(0);
  const holders = lease.holders.filter((holder) => holder.owner !== owner);
  const waiters = lease.waiters.filter((waiter) => waiter.owner !== owner);
  if (holders.length === lease.holders.length && waiters.length === lease.waiters.length) return integer(0);
  saveLease(context, key, type, expireAndGrant(context, { ...lease, holders, waiters }, start), "left");
  return integer(1);
}

/**
 * Returns a reply that describes a lock, an election or a semaphore: its holders, each with owner, fencing token and remaining
 * time, and the number of waiters. The reply is null if there are no holders.
 */
function describeLease(context: KernelContext, key: ByteString, type: KeyType): Reply {
  const { now } = context;
  const lease = queryLease(context, key, type);
  if (lease === undefined || lease.holders.length === 0) return NULL;
  const holders = lease.holders.map(({ owner, token, endsAt }) =>
    array([bulk(owner), integer(token), integer(Math.max(1, endsAt - now))]),
  );
  return array([array(holders), integer(lease.waiters.length)]);
}

function openLease(context: KernelContext, { key, type, permits }: LeaseKey): Lease {
  const lease = readLease(context, key, type) ?? newLease(permits);
  if (lease.permits !== permits) throw errors.permitsDiffer(key, lease.permits);
  return lease;
}

/**
 * Returns a copy of the lease in which the holder with this fencing token keeps it until `endsAt`. If the holder's lease already
 * ends later, it stays as it is.
 */
function prolonged(lease: Lease, token: number, endsAt: Millis): Lease {
  const holders = lease.holders.map((holder) =>
    holder.token === token ? { ...holder, endsAt: Math.max(holder.endsAt, endsAt) } : holder,
  );
  return { ...lease, holders };
}

export const leaseCommands: BuiltInFamily = {
  name: "lease",
  title: "Locks, elections, semaphores",
  isForTenants: true,
  commands: [
    // The state machine checks the token when it applies the command. A holder that was paused past the end of its lease
    // cannot write.
    {
      name: "FENCE",
      arity: -4,
      flags: ["write"],
      // FENCE only adds a condition. The permissions of the nested command are checked separately.
      categories: ["connection", "lease"],
      rules: { keys: ["read"] },
      keys: FIRST_KEY,
      summary:
        "Runs a command if the fencing token still holds the lock, election or semaphore. Otherwise it returns a FENCED error.",
      syntax: "FENCE key token command [argument ...]",
      examples: [
        { run: "LOCK.TRY server alice 30000", reply: "(integer) 1" },
        { run: "FENCE server 1 SET room tidy", reply: "OK" },
        { run: "LOCK.RELEASE server 1", reply: "OK" },
        { run: "FENCE server 1 SET room untidy", reply: "(error) FENCED token 1 does not hold 'server'" },
      ],
      within: ([, , ...words]) => [words],
      run(context, [key, number, ...words]) {
        const token = tokenArgument(number!);
        if (!holds(context, key!, token)) throw errors.fenced(token, key!);
        return context.call(words);
      },
    },
    {
      name: "ELECTION.KEEP",
      arity: 4,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Extends the lease of the winner.",
      syntax: "ELECTION.KEEP key token milliseconds",
      examples: [
        { run: "ELECTION.STAND mayor alice 30000", reply: "1) (integer) 1\n2) (integer) 0" },
        { run: "ELECTION.KEEP mayor 1 60000", reply: "OK" },
      ],
      run: (context, [key, token, ms]) => extendLease(context, key!, "election", tokenArgument(token!), leaseMs(ms!)),
    },
    {
      name: "ELECTION.RESIGN",
      arity: 3,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary:
        "Removes a candidate from an election. If it was the winner, the next candidate in the queue wins immediately.",
      syntax: "ELECTION.RESIGN key candidate",
      examples: [
        { run: "ELECTION.STAND mayor alice 30000", reply: "1) (integer) 1\n2) (integer) 0" },
        { run: "ELECTION.STAND mayor bob 30000", reply: "1) (nil)\n2) (integer) 1" },
        { run: "ELECTION.RESIGN mayor alice", reply: "(integer) 1" },
        {
          run: "ELECTION.WINNER mayor",
          reply: '1) 1) 1) "bob"\n      2) (integer) 2\n      3) (integer) 30000\n2) (integer) 0',
        },
      ],
      run: (context, [key, candidate]) => leaveLease(context, key!, "election", candidate!),
    },
    {
      name: "ELECTION.STAND",
      arity: 4,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary:
        "Adds a candidate to an election. It wins if there is no winner. Otherwise it waits in a queue until the winner resigns or its lease ends. Returns the fencing token or null, and the position in the queue; 0 is the winner.",
      syntax: "ELECTION.STAND key candidate lease-milliseconds",
      examples: [
        { run: "ELECTION.STAND mayor alice 30000", reply: "1) (integer) 1\n2) (integer) 0" },
        { run: "ELECTION.STAND mayor bob 30000", reply: "1) (nil)\n2) (integer) 1" },
      ],
      run: (context, [key, candidate, ms]) =>
        awaitLease(context, { key: key!, type: "election", permits: 1 }, candidate!, leaseMs(ms!), 0),
    },
    {
      name: "ELECTION.WINNER",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary:
        "Returns the winner with its fencing token and the estimated remaining milliseconds, and the number of waiting candidates. Null without a winner.",
      syntax: "ELECTION.WINNER key",
      examples: [
        { run: "ELECTION.WINNER mayor", reply: "(nil)" },
        { run: "ELECTION.STAND mayor alice 30000", reply: "1) (integer) 1\n2) (integer) 0" },
        {
          run: "ELECTION.WINNER mayor",
          reply: '1) 1) 1) "alice"\n      2) (integer) 1\n      3) (integer) 30000\n2) (integer) 0',
        },
      ],
      run: (context, [key]) => describeLease(context, key!, "election"),
    },
    {
      name: "LOCK.EXTEND",
      arity: 4,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Extends the lease of a lock.",
      syntax: "LOCK.EXTEND key token milliseconds",
      examples: [
        { run: "LOCK.TRY server alice 30000", reply: "(integer) 1" },
        { run: "LOCK.EXTEND server 1 60000", reply: "OK" },
        { run: "LOCK.EXTEND server 7 60000", reply: "(error) FENCED token 7 does not hold 'server'" },
      ],
      run: (context, [key, token, ms]) => extendLease(context, key!, "lock", tokenArgument(token!), leaseMs(ms!)),
    },
    {
      name: "LOCK.HOLDER",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary:
        "Returns the owner of a lock with its fencing token and the estimated remaining milliseconds, and the number of waiting owners. Null if the lock is free.",
      syntax: "LOCK.HOLDER key",
      examples: [
        { run: "LOCK.TRY server alice 30000", reply: "(integer) 1" },
        {
          run: "LOCK.HOLDER server",
          reply: '1) 1) 1) "alice"\n      2) (integer) 1\n      3) (integer) 30000\n2) (integer) 0',
        },
      ],
      run: (context, [key]) => describeLease(context, key!, "lock"),
    },
    {
      name: "LOCK.LEAVE",
      arity: 3,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Removes an owner from the queue of a lock. If it holds the lock, the lock is released.",
      syntax: "LOCK.LEAVE key owner",
      examples: [
        { run: "LOCK.TRY server alice 30000", reply: "(integer) 1" },
        { run: "LOCK.WAIT server bob 30000 5000", reply: "1) (nil)\n2) (integer) 1" },
        { run: "LOCK.LEAVE server bob", reply: "(integer) 1" },
      ],
      run: (context, [key, owner]) => leaveLease(context, key!, "lock", owner!),
    },
    {
      name: "LOCK.RELEASE",
      arity: 3,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Releases a lock. The next owner in the queue gets it immediately.",
      syntax: "LOCK.RELEASE key token",
      examples: [
        { run: "LOCK.TRY server alice 30000", reply: "(integer) 1" },
        { run: "LOCK.RELEASE server 1", reply: "OK" },
        { run: "LOCK.RELEASE server 1", reply: "(error) FENCED token 1 does not hold 'server'" },
      ],
      run: (context, [key, token]) => releaseLease(context, key!, "lock", tokenArgument(token!)),
    },
    {
      name: "LOCK.TRY",
      arity: 4,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary:
        "Acquires a lock if it is free, or extends it if the owner already holds it. Returns the fencing token, or null.",
      syntax: "LOCK.TRY key owner milliseconds",
      examples: [
        { run: "LOCK.TRY server alice 30000", reply: "(integer) 1" },
        { run: "LOCK.TRY server bob 30000", reply: "(nil)" },
        { run: "LOCK.TRY server alice 30000", reply: "(integer) 1" },
      ],
      run: (context, [key, owner, ms]) =>
        takeLease(context, { key: key!, type: "lock", permits: 1 }, owner!, leaseMs(ms!)),
    },
    {
      name: "LOCK.WAIT",
      arity: 5,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary:
        "Acquires a lock, or waits for it in a queue. The lock is granted in the order of the queue. Returns the fencing token or null, and the position in the queue; 0 holds the lock.",
      syntax: "LOCK.WAIT key owner lease-milliseconds wait-milliseconds",
      examples: [
        { run: "LOCK.WAIT server alice 30000 1000", reply: "1) (integer) 1\n2) (integer) 0" },
        { run: "LOCK.WAIT server bob 30000 5000", reply: "1) (nil)\n2) (integer) 1" },
        { run: "LOCK.RELEASE server 1", reply: "OK" },
        { run: "LOCK.TRY server bob 30000", reply: "(integer) 2" },
      ],
      run: (context, [key, owner, ms, wait]) =>
        awaitLease(
          context,
          { key: key!, type: "lock", permits: 1 },
          owner!,
          leaseMs(ms!),
          context.start + leaseMs(wait!),
        ),
    },
    {
      name: "SEMAPHORE.EXTEND",
      arity: 4,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Extends the lease of a permit.",
      syntax: "SEMAPHORE.EXTEND key token milliseconds",
      examples: [
        { run: "SEMAPHORE.TRY desks 2 alice 30000", reply: "(integer) 1" },
        { run: "SEMAPHORE.EXTEND desks 1 60000", reply: "OK" },
      ],
      run: (context, [key, token, ms]) => extendLease(context, key!, "semaphore", tokenArgument(token!), leaseMs(ms!)),
    },
    {
      name: "SEMAPHORE.HOLDERS",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary:
        "Returns the owners of a semaphore's permits with their fencing tokens and the estimated remaining milliseconds, and the number of waiting owners. Null if all permits are free.",
      syntax: "SEMAPHORE.HOLDERS key",
      examples: [
        { run: "SEMAPHORE.TRY desks 2 alice 30000", reply: "(integer) 1" },
        {
          run: "SEMAPHORE.HOLDERS desks",
          reply: '1) 1) 1) "alice"\n      2) (integer) 1\n      3) (integer) 30000\n2) (integer) 0',
        },
      ],
      run: (context, [key]) => describeLease(context, key!, "semaphore"),
    },
    {
      name: "SEMAPHORE.LEAVE",
      arity: 3,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Removes an owner from the queue of a semaphore. If it holds a permit, the permit is released.",
      syntax: "SEMAPHORE.LEAVE key owner",
      examples: [
        { run: "SEMAPHORE.TRY desks 1 alice 30000", reply: "(integer) 1" },
        { run: "SEMAPHORE.WAIT desks 1 bob 30000 5000", reply: "1) (nil)\n2) (integer) 1" },
        { run: "SEMAPHORE.LEAVE desks bob", reply: "(integer) 1" },
        { run: "SEMAPHORE.LEAVE desks bob", reply: "(integer) 0" },
      ],
      run: (context, [key, owner]) => leaveLease(context, key!, "semaphore", owner!),
    },
    {
      name: "SEMAPHORE.RELEASE",
      arity: 3,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Releases a permit.",
      syntax: "SEMAPHORE.RELEASE key token",
      examples: [
        { run: "SEMAPHORE.TRY desks 1 alice 30000", reply: "(integer) 1" },
        { run: "SEMAPHORE.RELEASE desks 1", reply: "OK" },
        { run: "SEMAPHORE.TRY desks 1 bob 30000", reply: "(integer) 2" },
      ],
      run: (context, [key, token]) => releaseLease(context, key!, "semaphore", tokenArgument(token!)),
    },
    {
      name: "SEMAPHORE.TRY",
      arity: 5,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary:
        "Acquires a permit if one is free, or extends it if the owner already holds one. Returns the fencing token, or null.",
      syntax: "SEMAPHORE.TRY key permits owner milliseconds",
      examples: [
        { run: "SEMAPHORE.TRY desks 2 alice 30000", reply: "(integer) 1" },
        { run: "SEMAPHORE.TRY desks 2 bob 30000", reply: "(integer) 2" },
        { run: "SEMAPHORE.TRY desks 2 carol 30000", reply: "(nil)" },
      ],
      run(context, [key, count, owner, ms]) {
        return takeLease(
          context,
          { key: key!, type: "semaphore", permits: permitsArgument(count!) },
          owner!,
          leaseMs(ms!),
        );
      },
    },
    {
      name: "SEMAPHORE.WAIT",
      arity: 6,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary:
        "Acquires a permit, or waits for one in a queue. Permits are granted in the order of the queue. Returns the fencing token or null, and the position in the queue; 0 holds a permit.",
      syntax: "SEMAPHORE.WAIT key permits owner lease-milliseconds wait-milliseconds",
      examples: [
        { run: "SEMAPHORE.TRY desks 1 alice 30000", reply: "(integer) 1" },
        { run: "SEMAPHORE.WAIT desks 1 bob 30000 5000", reply: "1) (nil)\n2) (integer) 1" },
        { run: "SEMAPHORE.RELEASE desks 1", reply: "OK" },
        { run: "SEMAPHORE.WAIT desks 1 bob 30000 5000", reply: "1) (integer) 2\n2) (integer) 0" },
      ],
      run(context, [key, count, owner, ms, wait]) {
        const permits = permitsArgument(count!);
        const until = context.start + leaseMs(wait!);
        return awaitLease(context, { key: key!, type: "semaphore", permits }, owner!, leaseMs(ms!), until);
      },
    },
  ],
};
