// Runs the requests of etcd's KV service. All changes of one request have one revision, and a request without a change has none.
import { array, type ByteString, bulk, type CommandContext, integer, NULL, type Reply, SYSTEM } from "@quorate/machine";
import { errors } from "./errors.ts";
import { contains, rangeOf } from "./key-range.ts";
import { Leases } from "./leases.ts";
import {
  allOf,
  type Comparison,
  checkDistinctWrites,
  type DeleteRequest,
  needsAllKeys,
  type PutRequest,
  type RangeRequest,
  type Request,
  type TxnRequest,
} from "./requests.ts";
import { Permits } from "./roles.ts";
import {
  COLLECTED_STEPS,
  itemsUpTo,
  NO_LEASE,
  openForReads,
  openForWrites,
  type Store,
  type Version,
} from "./store.ts";

/**
 * The work limit of one `ETCD.RANGE` with the option SLICE, which reads only a part of a large range. Scanning a key costs 1, or
 * `RETURNED_WORK` if the key is also returned. This much work takes a few milliseconds, and fits within the lowest step limit
 * that a cluster can have.
 */
const SLICE_WORK = 1536;
const RETURNED_WORK = 4;
const SLICE_BYTES = 512 * 1024;
/**
 * The bytes that are charged to a command's memory limit for each key that it collects for its reply, in addition to the key's
 * name.
 */
const VERSION_BYTES = 256;

const MISSING: Version = {
  key: "",
  position: "",
  version: 0,
  createRevision: 0,
  modRevision: 0,
  lease: NO_LEASE,
  valueBytes: 0,
};

/**
 * Builds the reply for one key: a list of the key, the value, the revisions of its creation and of its last change, its version,
 * and its lease.
 */
export const keyValue = ({ createRevision, key, lease, modRevision, version }: Version, value: ByteString): Reply =>
  array([bulk(key), bulk(value), integer(createRevision), integer(modRevision), integer(version), bulk(lease)]);

/**
 * Runs a range, put, delete or transaction request of etcd, and returns its reply. `command` is the name of the running command,
 * against which the user's ACL rules are checked.
 */
export function runRequest(context: CommandContext, command: string, request: Request): Reply {
  if (request.kind === "TXN")
    for (const branch of [request.success, request.failure]) checkDistinctWrites(branch, context.meter);
  const isWrite = context.find(command)!.flags.includes("write");
  return new Execution((isWrite ? openForWrites : openForReads)(context), new Permits(context, command)).run(request);
}

class Execution {
  readonly #store: Store;
  readonly #permits: Permits;
  readonly #leases: Leases;
  /** The etcd transactions in this request, including nested ones, whose comparisons are all true. */
  #succeeded: Set<TxnRequest> | undefined;
  #puts = 0;
  /**
   * The number of keys that this request has put into key ranges that are still being deleted gradually. Each such key is
   * additional work for the deletion, which has to skip it. So when the request ends, it advances the pending deletions by this
   * many keys. Otherwise a steady flow of puts could keep a deletion from ever finishing.
   */
  #deletionWork = 0;

  constructor(store: Store, permits: Permits) {
    this.#store = store;
    this.#permits = permits;
    this.#leases = new Leases(store);
  }

  run(request: Request): Reply {
    const store = this.#store;
    const { revision } = store.state;
    if (store.context.user !== SYSTEM) for (const each of allOf(request)) this.#checkPermissions(each);
    if (request.kind === "TXN") this.#decide(request);
    const reply = this.#execute(request);
    if (store.state.revision === revision) return reply;
    // Each put can lead to two events, so a transaction with many puts helps the compaction to keep up.
    if (this.#puts > 1 && store.hasGarbage) store.removeGarbage(itemsUpTo(2 * this.#puts));
    // A pending deletion must pass the new keys of its range too. Without this work, steady puts would keep it from ending.
    if (this.#deletionWork > 0) store.continueDeletion(itemsUpTo(this.#deletionWork));
    store.save();
    return reply;
  }

  #checkPermissions(request: Request): void {
    const permits = this.#permits;
    if (request.kind === "TXN") for (const { range } of request.comparisons) permits.check(range, "read");
    else if (request.kind === "RANGE") permits.check(request.range, "read");
    else {
      const range = request.kind === "PUT" ? rangeOf(request.key) : request.range;
      permits.check(range, "write");
      if (request.wantsPrevious) permits.check(range, "read");
      if (request.kind === "PUT") this.#leases.check(permits, request.lease, "write");
    }
  }

  /**
   * Chooses the branch of a transaction and of its nested transactions, and validates the chosen operations. All comparisons and
   * checks, including nested ones, see the state before the first change.
   */
  #decide(request: TxnRequest): void {
    if (request.comparisons.every((each) => this.#holds(each))) (this.#succeeded ??= new Set()).add(request);
    for (const operation of this.#branchOf(request)) {
      if (operation.kind === "TXN") this.#decide(operation);
      else if (operation.kind === "PUT") this.#checkPut(operation);
      else if (operation.kind === "RANGE" && operation.revision !== 0) this.#checkRevision(operation.revision);
    }
  }

  #branchOf(request: TxnRequest): readonly Request[] {
    return this.#succeeded?.has(request) === true ? request.success : request.failure;
  }

  #holds(comparison: Comparison): boolean {
    let isEmpty = true;
    for (const found of this.#store.scan(comparison.range)) {
      if (found.version === 0) continue;
      if (!this.#holdsFor(found, comparison)) return false;
      isEmpty = false;
    }
    return !isEmpty || (comparison.target !== "VALUE" && this.#holdsFor(MISSING, comparison));
  }

  #holdsFor(found: Version, { operand, result, target }: Comparison): boolean {
    const own = target === "LEASE" ? BigInt(found.lease) : this.#fieldOf(found, target);
    const order = own < operand ? "<" : own > operand ? ">" : "=";
    return result === "!=" ? order !== "=" : order === result;
  }

  #fieldOf(found: Version, target: RangeRequest["target"]): ByteString | number {
    if (target === "KEY") return found.key;
    if (target !== "VALUE")
      return target === "VERSION" ? found.version : target === "CREATE" ? found.createRevision : found.modRevision;
    this.#store.context.meter.chargeScan(found.valueBytes);
    return this.#store.valueOf(found);
  }

  #checkPut({ keepsLease, keepsValue, key, lease }: PutRequest): void {
    if (lease !== NO_LEASE) this.#leases.existing(lease);
    if ((keepsValue || keepsLease) && this.#store.find(key) === undefined) throw errors.keyNotFound();
  }

  #checkRevision(revision: number): void {
    if (revision > this.#store.state.revision) throw errors.futureRevision();
    if (revision < this.#store.state.compacted) throw errors.compacted();
  }

  #execute(request: Request): Reply {
    if (request.kind === "RANGE") return this.#range(request);
    if (request.kind === "PUT") return this.#put(request);
    if (request.kind === "DELETE") return this.#delete(request);
    const replies = this.#branchOf(request).map((operation) => this.#execute(operation));
    return this.#reply(integer(Number(this.#succeeded?.has(request) === true)), array(replies));
  }

  #put(request: PutRequest): Reply {
    const { keepsLease, keepsValue, key, wantsPrevious } = request;
    const store = this.#store;
    this.#checkPut(request);
    const kept = keepsValue || keepsLease ? store.find(key)! : MISSING;
    const lease = keepsLease ? kept.lease : request.lease;
    const before = store.put(key, keepsValue ? store.valueOf(kept) : request.value, lease);
    this.#puts++;
    for (const { range } of store.state.deletions) if (contains(range, key)) this.#deletionWork++;
    return this.#reply(wantsPrevious && before !== undefined ? keyValue(before, store.valueOf(before)) : NULL);
  }

  #delete({ isLazy, range, wantsPrevious }: DeleteRequest): Reply {
    const store = this.#store;
    if (isLazy) {
      const { deletions } = store.state;
      const count = store.deleteLazily(range);
      return this.#reply(store.state.deletions === deletions ? integer(count) : NULL, array([]));
    }
    const previous: Reply[] = [];
    let count = 0;
    for (const found of store.scan(range)) {
      if (found.version === 0) continue;
      if (wantsPrevious) previous.push(keyValue(found, store.valueOf(found)));
      store.delete(found.key);
      count++;
    }
    return this.#reply(integer(count), array(previous));
  }

  #range(request: RangeRequest): Reply {
    const { isKeysOnly, limit, revision, target } = request;
    const store = this.#store;
    if (revision > 0) this.#checkRevision(revision);
    const { count, found, next } = this.#collect(request, revision > 0 ? revision : store.state.revision);
    const sorted = this.#sorted(found, request);
    const hasMore = limit > 0 && sorted.length > limit;
    const keyValues = (hasMore ? sorted.slice(0, limit) : sorted).map((each) => {
      if (!isKeysOnly) return keyValue(each, store.valueOf(each));
      // etcd then reads only its index, which has no leases.
      return keyValue(target === "VALUE" ? each : { ...each, lease: NO_LEASE }, "");
    });
    const rest = request.isSlice ? [next === undefined ? NULL : bulk(next)] : [];
    return this.#reply(integer(count), integer(Number(hasMore)), array(keyValues), ...rest);
  }

  /**
   * Scans a key range at a revision. Returns the number of keys that it has counted, and in `found` the keys that pass the
   * request's revision filters, up to as many as the reply needs. With the option SLICE, the scan stops after a fixed amount of
   * work or bytes; `next` is then the first key that it has not scanned.
   */
  #collect(request: RangeRequest, revision: number): { count: number; found: Version[]; next?: ByteString } {
    const { meter } = this.#store.context;
    const { bounds, isCountOnly, isKeysOnly, isSlice, limit, range } = request;
    const wanted = isCountOnly ? 0 : limit > 0 && !needsAllKeys(request) ? limit + 1 : Infinity;
    const found: Version[] = [];
    let count = 0;
    let work = 0;
    let bytes = meter.readBytesLeft;
    for (const each of this.#store.scan(range, revision)) {
      if (isSlice && (work >= SLICE_WORK || bytes - meter.readBytesLeft >= SLICE_BYTES))
        return { count, found, next: each.key };
      work++;
      if (each.version === 0) continue;
      count++;
      if (found.length >= wanted || !isWithin(each, bounds)) continue;
      meter.step(COLLECTED_STEPS);
      meter.chargeMemory(each, VERSION_BYTES + each.key.length);
      found.push(each);
      work += RETURNED_WORK - 1;
      // The reply reads the value later.
      bytes += each.key.length + (isKeysOnly ? 0 : each.valueBytes);
    }
    return { count, found };
  }

  /** Sorts the found keys as the request demands. Keys with equal sort fields keep their order. */
  #sorted(found: readonly Version[], { order, target }: RangeRequest): readonly Version[] {
    if (target === "KEY") return order === "DESCEND" ? found.toReversed() : found;
    const sign = order === "DESCEND" ? -1 : 1;
    const rounds = 32 - Math.clz32(found.length);
    const withFields = found.map((each) => {
      this.#store.context.meter.chargeScan(rounds * (32 + (target === "VALUE" ? each.valueBytes : 0)));
      return [each, this.#fieldOf(each, target)] as const;
    });
    return withFields
      .sort(([, one], [, other]) => (one < other ? -sign : one > other ? sign : 0))
      .map(([each]) => each);
  }

  #reply(...items: readonly Reply[]): Reply {
    return array([integer(this.#store.state.revision), ...items]);
  }
}

function isWithin({ createRevision, modRevision }: Version, bounds: RangeRequest["bounds"]): boolean {
  const fits = (revision: number, min: number, max: number): boolean =>
    revision >= min && (max === 0 || revision <= max);
  return fits(modRevision, bounds.MINMOD, bounds.MAXMOD) && fits(createRevision, bounds.MINCREATE, bounds.MAXCREATE);
}
