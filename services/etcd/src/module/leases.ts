// Leases. The end of a lease deletes its keys in one revision.
//
// A renewal changes only the record of the lease. Its deadline stays, and moves when it finds that the lease has time left.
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
  sized,
  Unpacker,
  u48,
  varint,
} from "@quorate/machine";
import { errors } from "./errors.ts";
import { ALL_KEYS, rangeOf } from "./key-range.ts";
import { Permits } from "./roles.ts";
import { COLLECTED_STEPS, entriesOf, NO_LEASE, openForReads, openForWrites, Store } from "./store.ts";
import { Words } from "./words.ts";

/** etcd's limits, in seconds. */
export const TTL_MIN = 2;
export const TTL_MAX = 9_000_000_000;

/** One deadline deletes all keys of a lease, so their size has a limit. It allows 10,000 keys of 290 bytes. */
const LEASE_BYTES_MAX = 4 * 1024 * 1024;
const BYTES_PER_KEY = 128;

/** If a deadline is later than this, the cluster has not served renewals either. */
const OUTAGE_MS = 2000;
/** During an import, the source ends the leases. */
const IMPORT_PAUSE_MS = 5000;

interface Lease {
  readonly id: ByteString;
  /** In seconds. */
  ttl: number;
  endsAt: number;
  /** The time of its deadline. */
  checkAt: number;
  /** It has got its time again after an outage, and was not renewed since. */
  isExtended: boolean;
  /** Of its keys. */
  bytes: number;
}

export class Leases {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  find(id: ByteString): Lease | undefined {
    const record = this.#store.records.get(this.#keyOf(id));
    if (record === undefined) return undefined;
    const from = new Unpacker(record);
    const [ttl, endsAt, checkAt] = [from.varint(), from.u48(), from.u48()];
    return { id, ttl, endsAt, checkAt, isExtended: from.varint() === 1, bytes: from.u48() };
  }

  existing(id: ByteString): Lease {
    const lease = this.find(id);
    if (lease === undefined) throw errors.leaseNotFound();
    return lease;
  }

  *ids(): Generator<ByteString> {
    for (const [id] of entriesOf(this.#store.records, this.#keyOf(""), ALL_KEYS)) yield id;
  }

  /** Creates the lease, or changes its times. */
  grant(id: ByteString, ttl: number, secondsLeft: number = ttl): void {
    const endsAt = this.#store.context.start + 1000 * secondsLeft;
    const before = this.find(id);
    if (before !== undefined) this.#store.records.clearDeadline(leaseEnds.name, id, before.checkAt);
    this.schedule({ id, ttl, endsAt, checkAt: 0, isExtended: false, bytes: before?.bytes ?? 0 }, endsAt);
  }

  renew(lease: Lease): void {
    this.#write({ ...lease, endsAt: this.#store.context.start + 1000 * lease.ttl, isExtended: false });
  }

  /** For a lease without a deadline. */
  schedule(lease: Lease, checkAt: number): void {
    this.#store.records.setDeadline(leaseEnds.name, lease.id, checkAt);
    this.#write({ ...lease, checkAt });
  }

  /** In order. */
  *keysOf(id: ByteString): Generator<ByteString> {
    for (const [key] of entriesOf(this.#store.records, this.#attachedTo(id), ALL_KEYS)) yield key;
  }

  /** Moves a key between leases, which exist or are `NO_LEASE`. */
  move(key: ByteString, from: ByteString, to: ByteString): void {
    if (from === to) return;
    const { records } = this.#store;
    if (from !== NO_LEASE) {
      records.delete(this.#attachedTo(from) + key);
      this.#count(from, -BYTES_PER_KEY - key.length);
    }
    if (to !== NO_LEASE) {
      records.put(this.#attachedTo(to) + key, "");
      this.#count(to, BYTES_PER_KEY + key.length);
    }
  }

  /** Returns the number of deleted keys. */
  revoke({ checkAt, id }: Lease): number {
    const store = this.#store;
    let count = 0;
    for (const key of this.keysOf(id)) {
      store.delete(store.find(key)!);
      store.records.delete(this.#attachedTo(id) + key);
      count++;
    }
    store.records.delete(this.#keyOf(id));
    store.records.clearDeadline(leaseEnds.name, id, checkAt);
    store.save();
    return count;
  }

  /** Using a lease affects all its keys. */
  check(permits: Permits, id: ByteString, access: "read" | "write"): void {
    if (id === NO_LEASE || permits.hasAll(access)) return;
    for (const key of this.keysOf(id)) permits.check(rangeOf(key), access);
  }

  #count(id: ByteString, bytes: number): void {
    const lease = this.existing(id);
    lease.bytes += bytes;
    if (lease.bytes > LEASE_BYTES_MAX) throw errors.leaseFull(LEASE_BYTES_MAX, BYTES_PER_KEY);
    this.#write(lease);
  }

  #write({ bytes, checkAt, endsAt, id, isExtended, ttl }: Lease): void {
    const record = varint(ttl) + u48(endsAt) + u48(checkAt) + varint(Number(isExtended)) + u48(bytes);
    this.#store.records.put(this.#keyOf(id), record);
  }

  #keyOf(id: ByteString): ByteString {
    return `${this.#store.prefix}l${id}`;
  }

  #attachedTo(id: ByteString): ByteString {
    return `${this.#store.prefix}a${sized(id)}`;
  }
}

export const leaseEnds: DeadlineKind = {
  name: "etcd.lease",
  run(context, { at, id }, itemsMax) {
    const [store, { time }] = [new Store(context), context];
    const leases = new Leases(store);
    const lease = leases.find(id);
    // An import has removed the lease of this deadline.
    if (lease?.checkAt !== at) return undefined;
    if (store.state.phase !== "serving") leases.schedule(lease, time + IMPORT_PAUSE_MS);
    else if (lease.endsAt > time) leases.schedule(lease, lease.endsAt);
    else if (time - lease.endsAt > OUTAGE_MS && !lease.isExtended) {
      const endsAt = time + 1000 * lease.ttl;
      leases.schedule({ ...lease, endsAt, isExtended: true }, endsAt);
    } else if (itemsMax === 0) leases.schedule({ ...lease, isExtended: true }, time);
    else return { items: leases.revoke(lease) };
    return undefined;
  },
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
      "Creates a lease that ends after so many seconds without a renewal, but at least two. Returns the revision, the id of the lease and its seconds.",
    syntax: "ETCD.GRANT seconds [ID lease]",
    examples: [GRANT, { run: "ETCD.GRANT 30 ID 7", reply: "(error) PRECONDITION etcdserver: lease already exists" }],
    run(context, args) {
      const [words, store] = [new Words(args), openForWrites(context)];
      const [ttl, wanted] = [Math.max(TTL_MIN, words.integer()), words.takes("ID") ? words.lease() : NO_LEASE];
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
      const [words, store] = [new Words(args), openForReads(context)];
      const [id, wantsKeys, leases] = [words.lease(), words.takes("KEYS"), new Leases(store)];
      words.end();
      if (wantsKeys) leases.check(new Permits(context, "ETCD.LEASE"), id, "read");
      const lease = leases.find(id);
      const left = lease === undefined ? -1 : Math.max(0, Math.floor((lease.endsAt - context.now) / 1000));
      const keys = wantsKeys ? Array.from(leases.keysOf(id), bulk) : [];
      return withRevision(store, integer(left), integer(lease?.ttl ?? 0), array(keys));
    },
  },
  {
    name: "ETCD.LEASES",
    arity: 1,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary: "Returns the revision and the ids of all leases.",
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
      "Gives leases their whole time again. Returns the revision, and the seconds of each lease; 0 if it has ended.",
    syntax: "ETCD.RENEW lease [lease ...]",
    examples: [GRANT, { run: "ETCD.RENEW 7 8", reply: "1) (integer) 1\n2) 1) (integer) 30\n   2) (integer) 0" }],
    run(context, args) {
      const [words, store] = [new Words(args), openForWrites(context)];
      const [leases, permits] = [new Leases(store), new Permits(context, "ETCD.RENEW")];
      const seconds = args.map(() => {
        const lease = leases.find(words.lease());
        if (lease === undefined) return 0;
        leases.check(permits, lease.id, "write");
        leases.renew(lease);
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
