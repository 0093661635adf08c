// The records of scripts, timers, panels and votes. While the database of a tenant is selected, all their keys have the prefix of
// that tenant. So no command reaches the records of another tenant.
import type { ByteString } from "../bytes/byte-string.ts";
import { isTenant, tenantPrefix } from "../state/databases.ts";
import type { Garbage } from "../state/garbage.ts";
import type { Meta } from "../state/meta.ts";
import type { Batch } from "../store/batch.ts";
import type { Entry, Range } from "../store/store.ts";
import { recordsPrefix } from "./tenants.ts";

export class ScopedRecords {
  readonly #batch: Batch;
  readonly #garbage: Garbage;
  readonly #meta: Meta;

  constructor(batch: Batch, garbage: Garbage, meta: Meta) {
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

  /** Deletes the records with this prefix in later commits. */
  drop(prefix: ByteString): void {
    this.#garbage.add({ kind: "prefix", prefix: this.#prefix + prefix });
  }

  get #prefix(): ByteString {
    const { database } = this.#meta;
    return isTenant(database) ? recordsPrefix(database) : "";
  }
}
