import type { Millis } from "@quorate/core";
import { spend } from "@quorate/counters";
import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Range } from "../base/byte-tree.ts";
import type { MachineConfig } from "../base/config.ts";
import { tenantOf } from "../base/database-names.ts";
import { errors } from "../base/errors.ts";
import { endOf, SMALL_RECORD_BYTES } from "../base/layout.ts";
import { sized, Unpacker, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import type { Entry, StoreReader } from "../store/store.ts";
import type { Budget } from "./budget.ts";
import type { Deadline, Deadlines } from "./deadlines.ts";
import type { Meta } from "./meta.ts";
import { NO_USER, type OwnerId, packPayer, type RecordUsage, type UsageTable, unpackPayer } from "./usage.ts";

export interface RecordsName {
  /** `MODULE` or `MODULE.WORD`. It is stored with each record. */
  readonly name: string;
  /** Each record has an owner. The module lists such a kind in `records`. */
  readonly hasOwners?: boolean;
  /** Each tenant has its own records and deadlines, which count for its quotas and end with it. */
  readonly isForTenants?: boolean;
}

export interface RecordParts {
  readonly batch: Batch;
  readonly budget: Budget;
  readonly config: MachineConfig;
  readonly deadlines: Deadlines;
  readonly garbage: { add(item: { readonly kind: "prefix"; readonly prefix: ByteString }): void };
  readonly meta: Meta;
  readonly usage: UsageTable;
}

const [PLAIN, OWNED] = ["u", "o"];
/** Counted for each record besides its key and value. */
const RECORD_BYTES = 64;
const USAGE_TICKS = 32;
/** The release of a user keeps such a key in the id of its deadline. */
const OWNED_KEY_BYTES_MAX = 1400;
/** The list of deadlines has 48 bits for a time. */
export const DEADLINE_MAX: Millis = 2 ** 48 - 2;

/** The beginnings of the keys of all records of a tenant. */
export const tenantRecords = (tenant: number): readonly ByteString[] => [
  PLAIN + varint(tenant),
  OWNED + varint(tenant),
];

/** Adds a record of the store to the usage table, or with -1 takes it out. Ignores records that belong to no module. */
export function countRecord(usage: UsageTable, key: ByteString, record: ByteString, sign: 1 | -1): void {
  if (key[0] !== PLAIN && key[0] !== OWNED) return;
  const from = new Unpacker(key, 1);
  const [tenant, kind] = [from.varint(), from.sized()];
  const payer = key[0] === OWNED ? unpackPayer(new Unpacker(record)) : { owner: NO_USER, tenant };
  usage.add(kind, payer, sign, sign * sizeOf(key, record));
}

const sizeOf = (key: ByteString, record: ByteString): number => RECORD_BYTES + key.length + record.length;

/**
 * The records of one kind, ordered by their keys. A key or an id has room for 1,480 bytes, together with the name of its kind; a key with an owner, for 1,400. `put`
 * and `setDeadline` throw for longer ones, so a command checks the length of each name from which a hook builds a key.
 */
export class Records implements StoreReader {
  readonly #parts: RecordParts;
  readonly #kind: RecordsName;
  readonly #deadlineKinds: readonly string[];
  #scope = { tenant: -1, prefix: "" };

  constructor(parts: RecordParts, kind: RecordsName, deadlineKinds: readonly string[]) {
    this.#parts = parts;
    this.#kind = kind;
    this.#deadlineKinds = deadlineKinds;
  }

  get(key: ByteString): ByteString | undefined {
    const record = this.#parts.batch.get(this.#prefix + key);
    return record === undefined ? undefined : this.#valueOf(record);
  }

  /** Costs no steps. It is for records with a small limit. */
  peek(key: ByteString): ByteString | undefined {
    const record = this.#parts.batch.peek(this.#prefix + key);
    return record === undefined ? undefined : this.#valueOf(record);
  }

  range(range: Range): Entry[] {
    return this.#range(range).map(([key, record]) => [key, this.#valueOf(record)]);
  }

  /** Returns the owner of a record, in a kind with owners; undefined if there is no such record. */
  ownerOf(key: ByteString): OwnerId | undefined {
    const record = this.#parts.batch.get(this.#prefix + key);
    return record === undefined ? undefined : unpackPayer(new Unpacker(record)).owner;
  }

  /** The keys of a range with their owners. */
  owners(range: Range): (readonly [key: ByteString, owner: OwnerId])[] {
    return this.#range(range).map(([key, record]) => [key, unpackPayer(new Unpacker(record)).owner]);
  }

  /**
   * Writes a record. `owner` and `tenant` are for a kind with owners. A command fails if it adds to the records of a user that has
   * too many bytes.
   */
  put(key: ByteString, value: ByteString, owner: OwnerId = NO_USER, tenant: number = this.#tenant): void {
    const { batch, budget, config, usage } = this.#parts;
    const { hasOwners = false, name } = this.#kind;
    if (!hasOwners && owner !== NO_USER) throw new TypeError(`records of the kind ${name} have no owners`);
    if (hasOwners && key.length > OWNED_KEY_BYTES_MAX) throw errors.nameTooLong();
    const [storeKey, payer] = [this.#prefix + key, { owner, tenant }];
    const head = hasOwners ? packPayer(payer) : "";
    const [before, record] = [batch.peek(storeKey), head + value];
    const isReplaced = before?.startsWith(head) === true;
    const growth = isReplaced ? record.length - before.length : sizeOf(storeKey, record);
    const bytesMax = config.recordBytesPerUserMax;
    if (owner > NO_USER && growth > 0 && budget.isInCommand && usage.ofKind(name, payer).bytes >= bytesMax)
      throw accessErrors.userRecordBytes(bytesMax, name);
    // The digest needs the hash of the replaced record. The write pays for as many bytes as it has.
    if (before !== undefined && before.length > SMALL_RECORD_BYTES)
      budget.chargeScan(Math.max(0, before.length - record.length));
    batch.put(storeKey, record);
    if (before !== undefined && !isReplaced) countRecord(usage, storeKey, before, -1);
    usage.add(name, payer, isReplaced ? 0 : 1, growth);
  }

  delete(key: ByteString): void {
    const { batch, budget, usage } = this.#parts;
    const storeKey = this.#prefix + key;
    const before = batch.peek(storeKey);
    // The digest needs the hash of the deleted record.
    if (before !== undefined && before.length > SMALL_RECORD_BYTES) budget.chargeScan(before.length);
    batch.delete(storeKey);
    if (before !== undefined) countRecord(usage, storeKey, before, -1);
  }

  /** Deletes the records with this prefix in steps, from the end of this commit on. They count until then. Never use the prefix again. */
  drop(prefix: ByteString): void {
    this.#parts.garbage.add({ kind: "prefix", prefix: this.#prefix + prefix });
  }

  /** Returns the number and the size of the records of one owner. */
  usageOf(owner: OwnerId): RecordUsage {
    spend(USAGE_TICKS);
    return this.#parts.usage.ofKind(this.#kind.name, { owner, tenant: this.#tenant });
  }

  /**
   * Adds a deadline. `kind` is the name of a kind of this module, and `at` is log time. `owner` is the id of a user, whose timer
   * queue gets the deadline; without it, the deadline belongs to the cluster or the tenant. To move a deadline, clear it with the
   * same four values.
   */
  setDeadline(kind: string, id: ByteString, at: Millis, owner: number = NO_USER): void {
    this.#parts.deadlines.add(this.#deadline(kind, id, at, owner));
  }

  /** Removes a deadline, if it exists. */
  clearDeadline(kind: string, id: ByteString, at: Millis, owner: number = NO_USER): void {
    this.#parts.deadlines.remove(this.#deadline(kind, id, at, owner));
  }

  #deadline(kind: string, id: ByteString, at: Millis, owner: number): Deadline {
    if (!this.#deadlineKinds.includes(kind))
      throw new TypeError(`the module ${moduleOfKind(this.#kind)} has no deadlines of the kind ${kind}`);
    if (!(Number.isInteger(at) && at >= 0 && at <= DEADLINE_MAX)) throw errors.deadlineRange(DEADLINE_MAX);
    return { tenant: this.#tenant, owner, kind, at, id };
  }

  get #tenant(): number {
    return this.#kind.isForTenants === true ? tenantOf(this.#parts.meta.database) : 0;
  }

  get #prefix(): ByteString {
    const [{ hasOwners, name }, tenant] = [this.#kind, this.#tenant];
    if (tenant !== this.#scope.tenant)
      this.#scope = { tenant, prefix: (hasOwners === true ? OWNED : PLAIN) + varint(tenant) + sized(name) };
    return this.#scope.prefix;
  }

  #range({ from, to, ...rest }: Range): Entry[] {
    const prefix = this.#prefix;
    return this.#parts.batch
      .range({ ...rest, from: prefix + from, to: to === undefined ? endOf(prefix) : prefix + to })
      .map(([key, record]) => [key.slice(prefix.length), record]);
  }

  #valueOf(record: ByteString): ByteString {
    if (this.#kind.hasOwners !== true) return record;
    const from = new Unpacker(record);
    unpackPayer(from);
    return from.rest();
  }
}

export const moduleOfKind = ({ name }: RecordsName): string => name.split(".", 1)[0]!;
