// Tenants. A tenant has one database, whose number no other tenant ever gets, and its own records of modules (records.ts).
//
//   y c                 number of the tenants that were created
//   y n name            database of a tenant
//   y d database        quotas, last change and name
//   y w database        bucket of its steps
//   y j database        the same for its feeds

import type { Millis } from "@quorate/core";
import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import { DATABASES, type Database, isTenant, TENANT_DATABASE_MAX } from "../base/database-names.ts";
import { endOf } from "../base/layout.ts";
import { Unpacker, u48, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import { afterTaking, hasTokensAt } from "./bucket.ts";
import type { Meta } from "./meta.ts";
import type { UsageTable } from "./usage.ts";

export const QUOTAS = ["keys", "bytes", "connections", "steps"] as const;

/** The quotas of a tenant; 0 means no quota. `steps` is per second, and `connections` is per replica. */
export type TenantQuotas = Readonly<Record<(typeof QUOTAS)[number], number>>;

export interface Tenant extends TenantQuotas {
  readonly name: ByteString;
  readonly database: number;
  /** The value of `Users.revision` after the last change of the quotas; 0 if they have never changed. */
  readonly changedAt: number;
}

export interface Usage {
  readonly keys: number;
  readonly bytes: number;
}

/** The maximum number of tenants. It is low because each command of a tenant copies the table of the databases in use. */
export const TENANTS_MAX = 256;
/** The factor by which a tenant may exceed its byte quota through commands that do not count as adding data, such as XREADGROUP. */
export const BYTES_TOLERANCE = 2;

const CREATED = "yc";
const NAMES = "yn";
const tenantKey = (database: number): ByteString => `yd${u48(database)}`;
const stepsKey = (database: number): ByteString => `yw${u48(database)}`;
/**
 * Returns the key of the token bucket that limits the steps of a tenant's feeds. This bucket is separate from that for the
 * tenant's commands, and has the same size, so that the feeds cannot use up the steps of the commands.
 */
const captureStepsKey = (database: number): ByteString => `yj${u48(database)}`;

/**
 * Stores the tenants, and enforces their quotas. Looking a tenant up costs no steps, so a command has as many steps for its own
 * work with a tenant's user as with any other user.
 */
export class Tenants {
  readonly #batch: Batch;
  readonly #meta: Meta;
  readonly #usage: UsageTable;
  /** A cache of decoded tenants, by database. An entry is valid only while its record equals the stored record. */
  readonly #decoded = new Map<
    number,
    { readonly key: ByteString; readonly record: ByteString; readonly tenant: Tenant }
  >();
  /**
   * For each tenant's database, the token bucket for the tenant's queries: the time at which it is full again, and the step quota
   * for which that holds. These buckets are local to this replica, because queries are not in the log. The buckets for commands are
   * in the store.
   */
  readonly #reads = new Map<number, { readonly fullAt: number; readonly steps: number }>();

  constructor(batch: Batch, meta: Meta, usage: UsageTable) {
    this.#usage = usage;
    this.#batch = batch;
    this.#meta = meta;
  }

  at(database: number): Tenant | undefined {
    if (!isTenant(database)) return undefined;
    let known = this.#decoded.get(database);
    const key = known?.key ?? tenantKey(database);
    const record = this.#batch.peek(key);
    if (record === undefined) return undefined;
    if (known?.record !== record) {
      if (this.#decoded.size > TENANTS_MAX) this.#forgetRemoved();
      this.#decoded.set(database, (known = { key, record, tenant: unpack(database, record) }));
    }
    return known.tenant;
  }

  #forgetRemoved(): void {
    for (const [database, { key }] of this.#decoded) {
      if (this.#batch.peek(key) !== undefined) continue;
      this.#decoded.delete(database);
      this.#reads.delete(database);
    }
  }

  /** Whether the database with this number exists. Only a tenant's database can be missing, namely if there is no such tenant. */
  exists(database: number): boolean {
    return !isTenant(database) || this.at(database) !== undefined;
  }

  named(name: ByteString): Tenant | undefined {
    return this.at(numberIn(this.#batch.get(NAMES + name)));
  }

  /** Returns all tenants, in order of name. */
  list(): readonly Tenant[] {
    const page = this.#batch.range({ from: NAMES, to: endOf(NAMES), limit: TENANTS_MAX });
    return page.map(([, record]) => this.at(numberIn(record))!);
  }

  create(name: ByteString): Tenant {
    const created = numberIn(this.#batch.get(CREATED));
    const database = DATABASES + created;
    if (this.list().length >= TENANTS_MAX || database > TENANT_DATABASE_MAX)
      throw accessErrors.tooManyTenants(TENANTS_MAX);
    this.#batch.put(CREATED, varint(created + 1));
    this.#batch.put(NAMES + name, varint(database));
    return { name, database, changedAt: 0, keys: 0, bytes: 0, connections: 0, steps: 0 };
  }

  write(tenant: Tenant): void {
    const quotas = QUOTAS.map((quota) => varint(tenant[quota])).join("");
    this.#batch.put(tenantKey(tenant.database), quotas + varint(tenant.changedAt) + tenant.name);
  }

  remove(tenant: Tenant): void {
    const { database, name } = tenant;
    this.#batch.delete(NAMES + name);
    this.#batch.delete(tenantKey(database));
    this.#decoded.delete(database);
    this.forgive(tenant);
  }

  usageOf(database: number): Usage {
    const meta = this.#meta;
    const counts: Database | undefined = database === meta.database ? meta : meta.databases.get(database);
    const stored = this.#usage.ofTenant(database).bytes;
    return { keys: counts?.keyCount ?? 0, bytes: (counts?.dataBytes ?? 0) + stored };
  }

  /**
   * Returns the bytes that may still be added to a database. For a tenant with a byte quota, that is `BYTES_TOLERANCE` times the
   * quota, minus the bytes in use. For any other database, it is `Infinity`.
   */
  spareBytes(database: number): number {
    const quota = this.at(database)?.bytes ?? 0;
    return quota === 0 ? Infinity : BYTES_TOLERANCE * quota - this.usageOf(database).bytes;
  }

  /**
   * Throws if a command has added keys or bytes beyond a quota. A tenant above its quota can still remove data. `pendingBytes` is
   * the part of the quota that the end of the commit needs for earlier commands.
   */
  checkGrowth(tenant: Tenant, before: Usage, addsData: boolean, pendingBytes: number): void {
    const { bytes, keys } = this.usageOf(tenant.database);
    if (tenant.keys !== 0 && keys > Math.max(tenant.keys, before.keys)) throw accessErrors.tenantKeys(tenant.keys);
    const bytesMax = addsData ? tenant.bytes : BYTES_TOLERANCE * tenant.bytes;
    if (bytesMax !== 0 && bytes > Math.max(bytesMax - pendingBytes, before.bytes))
      throw accessErrors.tenantBytes(tenant.bytes);
  }

  /** Returns the log time from which the tenant's step quota lets it run commands again, or queries if `isQuery`. */
  readyAt(tenant: Tenant, isQuery: boolean): Millis {
    return tenant.steps === 0 ? 0 : hasTokensAt(this.#fullAt(tenant, isQuery));
  }

  /**
   * The log time from which the step quota of the selected database's tenant allows more work for that tenant's feeds. It is 0 if
   * there is no step quota.
   */
  get capturesReadyAt(): Millis {
    const { database } = this.#meta;
    if ((this.at(database)?.steps ?? 0) === 0) return 0;
    return hasTokensAt(numberIn(this.#batch.peek(captureStepsKey(database))));
  }

  /**
   * Charges the `used` steps of a finished command to a tenant's step quota, even if the command was undone. `ofCaptures` is the
   * part of `used` that was spent on recording the command's changes in feeds. That part is taken from a separate token bucket of
   * the tenant.
   */
  spend(tenant: Tenant, used: number, time: Millis, isQuery: boolean, ofCaptures = 0): void {
    const { database, steps } = tenant;
    if (steps === 0) return;
    const fullAt = afterTaking(this.#fullAt(tenant, isQuery), time, used - ofCaptures, steps);
    if (isQuery) this.#reads.set(database, { fullAt, steps });
    else this.#batch.set(stepsKey(database), varint(fullAt));
    if (ofCaptures === 0) return;
    const key = captureStepsKey(database);
    this.#batch.set(key, varint(afterTaking(numberIn(this.#batch.peek(key)), time, ofCaptures, steps)));
  }

  /** Refills a tenant's token buckets, so that a new step quota does not inherit the debt of a lower one. */
  forgive({ database }: Tenant): void {
    this.#batch.delete(stepsKey(database));
    this.#batch.delete(captureStepsKey(database));
  }

  #fullAt({ database, steps }: Tenant, isQuery: boolean): number {
    if (!isQuery) return numberIn(this.#batch.peek(stepsKey(database)));
    const bucket = this.#reads.get(database);
    return bucket?.steps === steps ? bucket.fullAt : 0;
  }
}

const numberIn = (record: ByteString | undefined): number => (record === undefined ? 0 : new Unpacker(record).varint());

function unpack(database: number, record: ByteString): Tenant {
  const from = new Unpacker(record);
  const keys = from.varint();
  const bytes = from.varint();
  const connections = from.varint();
  const steps = from.varint();
  return { database, keys, bytes, connections, steps, changedAt: from.varint(), name: from.rest() };
}
