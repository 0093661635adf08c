// The records of scripts, timers, panels and votes. While the database of a tenant is selected, all their keys have the prefix of
// that tenant. So no command reaches the records of another tenant.
import type { ByteString } from "../bytes/byte-string.ts";
import { Unpacker, varint } from "../bytes/packing.ts";
import { isTenant, tenantPrefix } from "../state/databases.ts";
import type { Garbage } from "../state/garbage.ts";
import type { Meta } from "../state/meta.ts";
import type { Batch } from "../store/batch.ts";
import type { Entry, Range } from "../store/store.ts";
import { recordsPrefix, type Tenants } from "./tenants.ts";

/** Before a prefix: the bytes that were counted for it. */
const COUNTED = "z";
/** The key of a record besides its name, roughly. */
const RECORD_BYTES = 24;

export class ScopedRecords {
  readonly #batch: Batch;
  readonly #garbage: Garbage;
  readonly #meta: Meta;
  readonly #tenants: Tenants;

  constructor(batch: Batch, garbage: Garbage, meta: Meta, tenants: Tenants) {
    this.#tenants = tenants;
    this.#batch = batch;
    this.#garbage = garbage;
    this.#meta = meta;
  }

  /** A name as the change log, the deadlines and the messages have it. */
  nameOf(name: ByteString): ByteString {
    return tenantPrefix(this.#meta.database) + name;
  }

  get(key: ByteString): ByteString | undefined {
    return this.#batch.get(this.#prefix + key);
  }

  /** Costs no steps. */
  peek(key: ByteString): ByteString | undefined {
    return this.#batch.peek(this.#prefix + key);
  }

  range(range: Range & { readonly to: ByteString }): Entry[] {
    const prefix = this.#prefix;
    const entries = this.#batch.range({ ...range, from: prefix + range.from, to: prefix + range.to });
    return prefix === "" ? entries : entries.map(([key, record]) => [key.slice(prefix.length), record]);
  }

  put(key: ByteString, record: ByteString): void {
    this.#batch.put(this.#prefix + key, record);
  }

  delete(key: ByteString): void {
    this.#batch.delete(this.#prefix + key);
  }

  /** Counts new records of this size for the quota of a tenant, until the records with this prefix are dropped. */
  count(prefix: ByteString, records: number, bytes: number): void {
    if (!isTenant(this.#meta.database)) return;
    const added = RECORD_BYTES * records + bytes;
    this.put(COUNTED + prefix, varint(this.#counted(prefix) + added));
    this.#tenants.countStored(added);
  }

  #counted(prefix: ByteString): number {
    const record = isTenant(this.#meta.database) ? this.peek(COUNTED + prefix) : undefined;
    return record === undefined ? 0 : new Unpacker(record).varint();
  }

  /** Deletes the records with this prefix in later commits. */
  drop(prefix: ByteString): void {
    const counted = this.#counted(prefix);
    this.#tenants.countStored(-counted);
    if (counted > 0) this.delete(COUNTED + prefix);
    this.#garbage.add({ kind: "prefix", prefix: this.#prefix + prefix });
  }

  get #prefix(): ByteString {
    const { database } = this.#meta;
    return isTenant(database) ? recordsPrefix(database) : "";
  }
}
