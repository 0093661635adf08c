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

/** The database if it is that of a tenant; otherwise 0. */
export const tenantOf = (database: number): number => (isTenant(database) ? database : 0);

/** The database that a command in the `current` one means by an index. A tenant knows its own as 0, and no other. */
export function databaseAt(current: number, index: number): number | undefined {
  if (isTenant(current)) return index === 0 ? current : undefined;
  return index >= 0 && index < DATABASES ? index : undefined;
}

/** Clients outside of tenants may not use such a name for a key, a timer or a channel. */
export const isReserved = (name: ByteString): boolean => name.charCodeAt(0) === 0 && name.startsWith(TENANT_MARK);

/** The beginning of the names of a tenant's channels, timers and votes. Empty for other databases, which share those. */
export const tenantPrefix = (database: number): ByteString => (isTenant(database) ? TENANT_MARK + u48(database) : "");

/** The database of the tenant to which a name belongs; 0: of none. */
export function tenantOfName(name: ByteString): number {
  const database = name.length >= TENANT_PREFIX_BYTES && isReserved(name) ? readU48(name, TENANT_MARK.length) : 0;
  return isTenant(database) && database <= TENANT_DATABASE_MAX ? database : 0;
}

/** A name as its tenant sees it. */
export const withoutTenant = (name: ByteString): ByteString =>
  tenantOfName(name) === 0 ? name : name.slice(TENANT_PREFIX_BYTES);

/** What the machine counts for each database. */
export interface Database {
  /** The generation of the keyspace. A flush assigns a new one. */
  keyspace: number;
  keyCount: number;
  /** Number of locks, semaphores and elections that have holders or waiters. */
  leaseCount: number;
  /** Size of keys and values. */
  dataBytes: number;
  /** Revision of the last flush; 0: none. */
  flushRevision: number;
  /** Revision of the last SWAPDB; 0: none. */
  swapRevision: number;
}

export const DATABASE_FIELDS = [
  "keyspace",
  "keyCount",
  "leaseCount",
  "dataBytes",
  "flushRevision",
  "swapRevision",
] as const;

export const newDatabase = (database: number): Database => ({
  keyspace: database === 0 ? 0 : U48_MAX - database,
  keyCount: 0,
  leaseCount: 0,
  dataBytes: 0,
  flushRevision: 0,
  swapRevision: 0,
});

export function databaseFields(database: Database): Database {
  const { keyspace, keyCount, leaseCount, dataBytes, flushRevision, swapRevision } = database;
  return { keyspace, keyCount, leaseCount, dataBytes, flushRevision, swapRevision };
}

/** The first word of commands for a database, and the beginning of its keys' names. Empty for database 0. */
export function databasePrefix(database: number): ByteString {
  return database === 0 ? "" : tenantPrefix(database) || `\0${String.fromCharCode(database)}`;
}

/** A command for a database, as it stands in the log. */
export function locatedWords(database: number, words: readonly ByteString[]): readonly ByteString[] {
  return database === 0 ? words : [databasePrefix(database), ...words];
}

/** The words of such a command without the database. */
export function withoutLocation(words: readonly ByteString[]): readonly ByteString[] {
  return databaseOf(words[0]) === 0 ? words : words.slice(1);
}

/** The database of a name or a first word. */
export function databaseOf(name: ByteString | undefined): number {
  if (name?.[0] !== "\0") return 0;
  const database = name.charCodeAt(1);
  return database > 0 && database < DATABASES ? database : tenantOfName(name);
}

/** Precedes a key of database 0 that begins like the prefix of another database, or like this one. */
const ESCAPE = `\0${String.fromCharCode(DATABASES)}`;

/** The name of a key where the keys of several databases meet. */
export function nameOfKey(database: number, key: ByteString): ByteString {
  if (database !== 0) return databasePrefix(database) + key;
  const needsEscape = key.charCodeAt(0) === 0 && key.charCodeAt(1) > 0 && key.charCodeAt(1) <= DATABASES;
  return needsEscape ? ESCAPE + key : key;
}

export function keyOfName(name: ByteString): ByteString {
  return name.slice(name.startsWith(ESCAPE) ? ESCAPE.length : databasePrefix(databaseOf(name)).length);
}
