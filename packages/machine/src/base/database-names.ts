// The databases that SELECT chooses from. Each has its own keys and locks; scripts, users and the change log are shared.
// Each tenant has one further database, which no other user reaches.
//
// The name of a key outside of database 0 begins with two bytes for the database, in the change log and wherever keys of
// several databases meet. Commands for another database have these bytes as an additional first word.
// The prefix of a tenant is longer, and no other name may begin like it.

import type { ByteString } from "./byte-string.ts";
import { readU48, U48_MAX, u48 } from "./packing.ts";

export const DATABASES = 16;
export const TENANT_DATABASE_MAX: number = 2 ** 30 - 1;

const TENANT_MARK = "\0\0tenant\0";
const TENANT_PREFIX_BYTES = TENANT_MARK.length + 6;

export const isTenant = (database: number): boolean => database >= DATABASES;

/** Returns the database number if it belongs to a tenant, and otherwise 0. */
export const tenantOf = (database: number): number => (isTenant(database) ? database : 0);

/**
 * Returns the database that `index` refers to for a command that runs in the database `current`, or undefined if there is none. A
 * tenant sees its own database as 0, and no other.
 */
export function databaseAt(current: number, index: number): number | undefined {
  if (isTenant(current)) return index === 0 ? current : undefined;
  return index >= 0 && index < DATABASES ? index : undefined;
}

/**
 * Whether a name begins with the bytes that mark the names of tenants. Clients outside of tenants may not use such a name for a
 * key, a timer or a channel.
 */
export const isReserved = (name: ByteString): boolean => name.charCodeAt(0) === 0 && name.startsWith(TENANT_MARK);

/**
 * Returns the prefix that is added to the names of a tenant's channels, timers and votes. It is empty for databases that belong
 * to no tenant, because those databases share one namespace for such names.
 */
export const tenantPrefix = (database: number): ByteString => (isTenant(database) ? TENANT_MARK + u48(database) : "");

/**
 * Returns the database number of the tenant that owns a name, such as that of a channel or a timer. The number is read from the
 * tenant's prefix of the name. Returns 0 if the name belongs to no tenant.
 */
export function tenantOfName(name: ByteString): number {
  const database = name.length >= TENANT_PREFIX_BYTES && isReserved(name) ? readU48(name, TENANT_MARK.length) : 0;
  return isTenant(database) && database <= TENANT_DATABASE_MAX ? database : 0;
}

/** Removes the tenant's prefix from a name, if it has one. The result is the name as the tenant sees it. */
export const withoutTenant = (name: ByteString): ByteString =>
  tenantOfName(name) === 0 ? name : name.slice(TENANT_PREFIX_BYTES);

/** The counters that the machine keeps for each database. */
export interface Database {
  /** The id under which the database's current keys are stored. FLUSHDB and FLUSHALL assign a new one. */
  keyspace: number;
  keyCount: number;
  /** The number of keys that have an expiry. An expiry of a hash field does not count. */
  expiringCount: number;
  /** Number of locks, semaphores and elections that have holders or waiters. */
  leaseCount: number;
  /** The total size of the database's keys and values. */
  dataBytes: number;
  /** The revision of the last FLUSHDB or FLUSHALL that emptied this database; 0 if there was none. */
  flushRevision: number;
  /** The revision of the last SWAPDB that involved this database; 0 if there was none. */
  swapRevision: number;
}

export const DATABASE_FIELDS = [
  "keyspace",
  "keyCount",
  "expiringCount",
  "leaseCount",
  "dataBytes",
  "flushRevision",
  "swapRevision",
] as const;

export const newDatabase = (database: number): Database => ({
  keyspace: database === 0 ? 0 : U48_MAX - database,
  keyCount: 0,
  expiringCount: 0,
  leaseCount: 0,
  dataBytes: 0,
  flushRevision: 0,
  swapRevision: 0,
});

export function databaseFields(database: Database): Database {
  const { keyspace, keyCount, expiringCount, leaseCount, dataBytes, flushRevision, swapRevision } = database;
  return { keyspace, keyCount, expiringCount, leaseCount, dataBytes, flushRevision, swapRevision };
}

/**
 * Returns the prefix that identifies a database. In the log, it precedes each command for that database as an additional first
 * word. It is also put before each key of the database, to form a name that is unique across databases. It is empty for database
 * 0.
 */
export function databasePrefix(database: number): ByteString {
  return database === 0 ? "" : tenantPrefix(database) || `\0${String.fromCharCode(database)}`;
}

/**
 * Returns a command in the form in which it is written to the log: with an additional first word, a prefix that identifies its
 * database. A command for database 0 gets no such word.
 */
export function locatedWords(database: number, words: readonly ByteString[]): readonly ByteString[] {
  return database === 0 ? words : [databasePrefix(database), ...words];
}

/**
 * Returns the words of a command from the log without the first word, if that word is the prefix that selects a database. It is
 * the inverse of `locatedWords`.
 */
export function withoutLocation(words: readonly ByteString[]): readonly ByteString[] {
  return databaseOf(words[0]) === 0 ? words : words.slice(1);
}

/**
 * Returns the number of the database whose prefix (see `databasePrefix`) is at the start of `name`, or 0 if `name` has no such
 * prefix. `name` is the full name of a key, or the first word of a command in the log.
 */
export function databaseOf(name: ByteString | undefined): number {
  if (name?.[0] !== "\0") return 0;
  const database = name.charCodeAt(1);
  return database > 0 && database < DATABASES ? database : tenantOfName(name);
}

/**
 * The escape prefix that keeps the names of keys unique across databases. The keys of database 0 normally get no prefix. They get
 * this one if they begin like the prefix of another database, or like this prefix itself.
 */
const ESCAPE = `\0${String.fromCharCode(DATABASES)}`;

/** Returns a name for a key that is unique across databases, as the change log uses it. */
export function nameOfKey(database: number, key: ByteString): ByteString {
  if (database !== 0) return databasePrefix(database) + key;
  const needsEscape = key.charCodeAt(0) === 0 && key.charCodeAt(1) > 0 && key.charCodeAt(1) <= DATABASES;
  return needsEscape ? ESCAPE + key : key;
}

export function keyOfName(name: ByteString): ByteString {
  return name.slice(name.startsWith(ESCAPE) ? ESCAPE.length : databasePrefix(databaseOf(name)).length);
}
