// Leases. The end of a lease deletes its keys in one revision.
//
// Time without a quorum must not count against a lease, because its holder cannot renew it then. So leases have their own clock: log
// time without the pauses of the cluster. The clock has one deadline, its next update. If an update is late, the cluster has made no commit
// meanwhile, and the clock stands still for that time.
//
// An update follows after a quarter of the time that the first lease has left. So only a small part of an outage counts, and an idle
// cluster with long leases makes few commits. Each update advances the clock, so leases also end in a cluster whose updates are all late.
//
// Records of the kind `etcd`, after the prefix of the store:
//   c                     the clock, while there is a lease
//   l lease               a lease
//   d end lease           the leases in the order of their ends
import {
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  type DeadlineKind,
  integer,
  NO_KEYS,
  type Reply,
  readU48,
  type Turn,
  Unpacker,
  u48,
  varint,
} from "@quorate/machine";
import { errors } from "./errors.ts";
import { ALL_KEYS, rangeOf } from "./key-range.ts";
import { Permits } from "./roles.ts";
import {
  COLLECTED_STEPS,
  EXPIRED_PENDING_MAX,
  entriesOf,
  NO_LEASE,
  openForReads,
  openForWrites,
  Store,
} from "./store.ts";
import { Words } from "./words.ts";

/** The minimum time to live of a lease, in seconds. It and `TTL_MAX` are etcd's limits. */
export const TTL_MIN = 2;
export const TTL_MAX = 9_000_000_000;

/**
 * The shortest interval between two regular updates of the lease clock, which measures the time to live of etcd leases. Each
 * update is run by a deadline.
 *
 * The clock must not count time in which the cluster could not commit, because clients cannot renew their leases then. If an update
 * runs late by more than this interval, the delay counts as such an outage, and the clock does not advance for it.
 */
const UPDATE_MS = 250;
/**
 * The interval at which leases are checked for expiry while an import from etcd runs. No lease expires here during the import,
 * because the etcd server that is being copied decides when its leases expire.
 */
const IMPORT_PAUSE_MS = 5000;
const END_BYTES = 6;
const EVERY_END = { from: "", to: undefined };

interface Lease {
  readonly id: ByteString;
  /** The granted time to live, in seconds. */
  readonly ttl: number;
  /**
   * The time at which the lease expires, on the lease clock. That clock is log time minus the periods in which the cluster could
   * make no commits, because a holder cannot renew its lease then.
   */
  readonly endsAt: number;
}

interface Clock {
  /**
   * The total time for which the cluster has paused, that is, made no commits. That time does not count against leases, so the
   * clock by which leases expire is log time minus this value.
   */
  readonly pausedMs: number;
  /** The log time at which the leases are next checked for expiry, or 0 if there is no lease. */
  readonly updateAt: number;
}

const untilUpdate = (leftMs: number): number => Math.min(leftMs, Math.max(UPDATE_MS, Math.floor(leftMs / 4)));

/**
 * Returns the state of the lease clock, updated for the log time `time`. Leases expire by this clock, which does not advance
 * while the cluster makes no commits. If the periodic check of the leases is overdue by more than `UPDATE_MS`, the cluster must
 * have made such a pause. The delay is then added to `pausedMs`, so that it does not shorten the leases.
 */
const withPause = (clock: Clock, time: number): Clock =>
  clock.updateAt > 0 && time - clock.updateAt > UPDATE_MS
    ? { pausedMs: clock.pausedMs + time - clock.updateAt, updateAt: time }
    : clock;

export class Leases {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  find(id: ByteString): Lease | undefined {
    const record = this.#store.records.get(this.#keyOf(id));
    if (record === undefined) return undefined;
    const from = new Unpacker(record);
    return { id, ttl: from.varint(), endsAt: from.u48() };
  }

  existing(id: ByteString): Lease {
    const lease = this.find(id);
    if (lease === undefined) throw errors.leaseNotFound();
    return lease;
  }

  /** Yields the IDs of all leases in the order of their expiry, as in etcd. */
  *ids(): Generator<ByteString> {
    for (const [key] of entriesOf(this.#store.records, this.#ends, EVERY_END)) yield key.slice(END_BYTES);
  }

  msLeft({ endsAt }: Lease): number {
    return Math.max(0, endsAt + this.#clock.pausedMs - this.#store.context.now);
  }

  /**
   * Creates a lease with a time to live of `ttl` seconds, or renews an existing one. The lease expires after `secondsLeft`
   * seconds.
   */
  grant(id: ByteString, ttl: number, secondsLeft: number = ttl): void {
    const { context } = this.#store;
    const stored = this.#clock;
    const before = this.find(id);
    // The first commit after a pause may have had no room for the update. That pause must not extend this lease.
    const clock = withPause(stored, context.time);
    const endsAt = context.start - clock.pausedMs + 1000 * secondsLeft;
    this.#replace(before, { id, ttl, endsAt });
    const updateAt = context.start + untilUpdate(1000 * secondsLeft);
    if (clock.updateAt === 0 || updateAt < clock.updateAt) this.#setClock({ ...clock, updateAt });
    else if (clock !== stored) this.#setClock(clock);
  }

  /**
   * Runs the periodic check of the leases that was scheduled for the log time `at`. It revokes the expired leases, and schedules
   * the next check.
   */
  updateClock(at: number, turn: Turn): void {
    const { context, state } = this.#store;
    const clock = this.#clock;
    // An import has removed the clock of this deadline.
    if (clock.updateAt !== at) return;
    const { time } = context;
    const { pausedMs } = withPause(clock, time);
    for (const [key] of entriesOf(this.#store.records, this.#ends, EVERY_END)) {
      const leftMs = Math.max(0, readU48(key, 0) + pausedMs - time);
      const isImporting = state.phase !== "serving";
      if (leftMs > 0 || isImporting || !turn.takeItem()) {
        this.#setClock({ pausedMs, updateAt: time + (isImporting ? IMPORT_PAUSE_MS : untilUpdate(leftMs)) });
        break;
      }
      const lease = this.existing(key.slice(END_BYTES));
      if (this.#store.mustWait(lease.id)) {
        // The lease lasts a little longer, so that it does not hold up the leases behind it. The check has read many keys, so
        // those leases follow in a later turn.
        this.#replace(lease, { ...lease, endsAt: time - pausedMs + UPDATE_MS });
        this.#setClock({ pausedMs, updateAt: time });
        return;
      }
      this.revoke(lease, EXPIRED_PENDING_MAX);
    }
  }

  /**
   * Removes a lease and deletes its keys in one revision. Returns the number of keys whose delete events it has written. If the
   * lease has many keys, later commits write the remaining events.
   */
  revoke(lease: Lease, pendingMax?: number): number {
    const store = this.#store;
    const { id } = lease;
    const count = store.deleteLazily(ALL_KEYS, id, pendingMax);
    store.records.delete(this.#keyOf(id));
    store.records.delete(this.#endOf(lease));
    if (this.ids().next().done === true) this.#setClock(undefined);
    store.endRevision();
    store.save();
    return count;
  }

  /** Throws unless the user has `access` to all keys of the lease, because using a lease affects all its keys. */
  check(permits: Permits, id: ByteString, access: "read" | "write"): void {
    if (id === NO_LEASE || permits.hasAll(access)) return;
    // The keys of a large lease usually have one prefix, and a check of each key would hold up other clients.
    const bounds = this.#store.boundsOf(id);
    if (bounds === undefined || permits.has(bounds, access)) return;
    for (const key of this.#store.keysOf(id)) permits.check(rangeOf(key), access);
  }

  #replace(before: Lease | undefined, lease: Lease): void {
    const { records } = this.#store;
    if (before !== undefined) records.delete(this.#endOf(before));
    records.put(this.#keyOf(lease.id), varint(lease.ttl) + u48(lease.endsAt));
    records.put(this.#endOf(lease), "");
  }

  get #clock(): Clock {
    const record = this.#store.records.get(`${this.#store.prefix}c`);
    if (record === undefined) return { pausedMs: 0, updateAt: 0 };
    const from = new Unpacker(record);
    return { pausedMs: from.u48(), updateAt: from.u48() };
  }

  #setClock(clock: Clock | undefined): void {
    const { prefix, records } = this.#store;
    records.clearDeadline(leaseEnds.name, prefix, this.#clock.updateAt);
    if (clock === undefined) records.delete(`${prefix}c`);
    else {
      records.put(`${prefix}c`, u48(clock.pausedMs) + u48(clock.updateAt));
      records.setDeadline(leaseEnds.name, prefix, clock.updateAt);
    }
  }

  get #ends(): ByteString {
    return `${this.#store.prefix}d`;
  }

  #endOf({ endsAt, id }: Lease): ByteString {
    return this.#ends + u48(endsAt) + id;
  }

  #keyOf(id: ByteString): ByteString {
    return `${this.#store.prefix}l${id}`;
  }
}

export const leaseEnds: DeadlineKind = {
  name: "etcd.lease",
  isClockUpdate: true,
  run: (context, { at }, turn) => new Leases(new Store(context)).updateClock(at, turn),
};

function newId({ random }: CommandContext, leases: Leases): ByteString {
  for (;;) {
    const id = String((BigInt(random.below(2 ** 31)) << 32n) + BigInt(1 + random.below(2 ** 32 - 1)));
    if (leases.find(id) === undefined) return id;
  }
}

const withRevision = ({ state }: Store, ...items: readonly Reply[]): Reply =>
  array([integer(state.revision), ...items]);

const GRANT = { run: "ETCD.GRANT 30 ID 7", reply: '1) (integer) 1\n2) "7"\n3) (integer) 30' };
const ATTACH = { run: "ETCD.PUT worker up LEASE 7", reply: "1) (integer) 2\n2) (nil)" };

export const leaseCommands: readonly CommandDefinition[] = [
  {
    name: "ETCD.GRANT",
    arity: -2,
    flags: ["write", "grows", "fast", "changes-no-keys"],
    keys: NO_KEYS,
    summary:
      "Creates a lease that ends after this many seconds without a renewal, but at least two. Returns the revision, the id of the lease and its seconds.",
    syntax: "ETCD.GRANT seconds [ID lease]",
    examples: [GRANT, { run: "ETCD.GRANT 30 ID 7", reply: "(error) PRECONDITION etcdserver: lease already exists" }],
    run(context, args) {
      const words = new Words(args);
      const store = openForWrites(context);
      const ttl = Math.max(TTL_MIN, words.integer());
      const wanted = words.takes("ID") ? words.lease() : NO_LEASE;
      words.end();
      const leases = new Leases(store);
      if (ttl > TTL_MAX) throw errors.ttlTooLarge();
      if (leases.find(wanted) !== undefined) throw errors.leaseExists();
      const id = wanted === NO_LEASE ? newId(context, leases) : wanted;
      leases.grant(id, ttl);
      return withRevision(store, bulk(id), integer(ttl));
    },
  },
  {
    name: "ETCD.LEASE",
    arity: -2,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Returns the revision, the seconds that a lease has left, the seconds that it was granted, and with KEYS its keys. A missing lease has -1 seconds left.",
    syntax: "ETCD.LEASE lease [KEYS]",
    examples: [
      GRANT,
      ATTACH,
      { run: "ETCD.LEASE 7 KEYS", reply: '1) (integer) 2\n2) (integer) 30\n3) (integer) 30\n4) 1) "worker"' },
    ],
    run(context, args) {
      const words = new Words(args);
      const store = openForReads(context);
      const id = words.lease();
      const wantsKeys = words.takes("KEYS");
      const leases = new Leases(store);
      words.end();
      if (wantsKeys) leases.check(new Permits(context, "ETCD.LEASE"), id, "read");
      const lease = leases.find(id);
      const left = lease === undefined ? -1 : Math.floor(leases.msLeft(lease) / 1000);
      const keys = wantsKeys ? Array.from(store.keysOf(id), bulk) : [];
      return withRevision(store, integer(left), integer(lease?.ttl ?? 0), array(keys));
    },
  },
  {
    name: "ETCD.LEASES",
    arity: 1,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary: "Returns the revision and the ids of all leases, in order of expiry.",
    syntax: "ETCD.LEASES",
    examples: [GRANT, { run: "ETCD.LEASES", reply: '1) (integer) 1\n2) 1) "7"' }],
    run(context) {
      const store = openForReads(context);
      const ids = Array.from(new Leases(store).ids(), (id) => {
        context.meter.step(COLLECTED_STEPS);
        return bulk(id);
      });
      return withRevision(store, array(ids));
    },
  },
  {
    name: "ETCD.RENEW",
    arity: -2,
    flags: ["write", "changes-no-keys"],
    keys: NO_KEYS,
    summary:
      "Renews leases for their full time to live. Returns the revision, and the seconds of each lease; 0 if it has ended.",
    syntax: "ETCD.RENEW lease [lease ...]",
    examples: [GRANT, { run: "ETCD.RENEW 7 8", reply: "1) (integer) 1\n2) 1) (integer) 30\n   2) (integer) 0" }],
    run(context, args) {
      const words = new Words(args);
      const store = openForWrites(context);
      const leases = new Leases(store);
      const permits = new Permits(context, "ETCD.RENEW");
      const seconds = args.map(() => {
        const lease = leases.find(words.lease());
        if (lease === undefined) return 0;
        leases.check(permits, lease.id, "write");
        leases.grant(lease.id, lease.ttl);
        return lease.ttl;
      });
      return withRevision(store, array(seconds.map(integer)));
    },
  },
  {
    name: "ETCD.REVOKE",
    arity: 2,
    flags: ["write", "changes-no-keys"],
    keys: NO_KEYS,
    summary: "Ends a lease, and deletes its keys in one revision. Returns the revision.",
    syntax: "ETCD.REVOKE lease",
    examples: [GRANT, ATTACH, { run: "ETCD.REVOKE 7", reply: "(integer) 3" }],
    run(context, args) {
      const store = openForWrites(context);
      const leases = new Leases(store);
      const lease = leases.existing(new Words(args).lease());
      leases.check(new Permits(context, "ETCD.REVOKE"), lease.id, "write");
      leases.revoke(lease);
      return integer(store.state.revision);
    },
  },
];
