// The counters of the machine, stored as one record. They are packed once per commit, because nearly every command
// changes them.
import type { Millis } from "@quorate/core";

import type { ByteString } from "../base/byte-string.ts";
import { DATABASE_FIELDS, type Database, newDatabase } from "../base/database-names.ts";
import type { KeyType } from "../base/key-types.ts";
import { signedVarint, Unpacker, varint } from "../base/packing.ts";
import { OtherDatabases } from "./other-databases.ts";

const FIELDS = [
  "time",
  "revision",
  "firstRevision",
  "logEntries",
  "generation",
  "garbageFirst",
  "garbageNext",
  "fence",
  "sessionCount",
  "sequence",
  "dataBytesMax",
  "evictionPolicy",
  "evictedCount",
  "isFull",
  "timersLast",
  "writingUntil",
  "gapUntil",
  "stepsMax",
  "suspendedCount",
  "lastSuspension",
  ...DATABASE_FIELDS,
] as const;

/** See keys/derived-indexes.ts. */
export interface DerivedIndex {
  /** Unique in the cluster. */
  readonly id: number;
  readonly module: string;
  readonly name: ByteString;
  /** It covers the keys of this type that begin with one of the prefixes. `all` makes it a change capture. */
  readonly type: KeyType | "all";
  readonly prefixes: readonly ByteString[];
  /** The log time from which it has scheduled work; 0: none. */
  readonly dueAt: Millis;
  /** What the module keeps about a change capture. */
  readonly state?: ByteString;
  /** The output of a passive capture: the stream that gets its change records, and the size of the entries that do not count as data. */
  readonly output?: { readonly key: ByteString; readonly bytes: number } | undefined;
}

export interface Meta extends Database {
  /** The database that commands use now. Between commands it is 0. */
  database: number;
  /** The others that were used. */
  databases: OtherDatabases;
  /** Log time of the last commit. */
  time: number;
  /** Revision of the last change. */
  revision: number;
  /** The oldest revision in the change log, or `revision + 1` if the change log is empty. */
  firstRevision: number;
  logEntries: number;
  /** The last generation assigned. */
  generation: number;
  garbageFirst: number;
  garbageNext: number;
  /** The last fencing token granted. */
  fence: number;
  sessionCount: number;
  /** Number of sessions opened so far. It is part of their names. */
  sequence: number;
  /** Limit for the sizes of all databases; 0: none. */
  dataBytesMax: number;
  /** The index in `EVICTION_POLICIES`. */
  evictionPolicy: number;
  /** Number of keys that were removed because of the limit. */
  evictedCount: number;
  /** 1: the data exceeds the limit, and no key may be removed. Commands that add data are refused. */
  isFull: number;
  /** 1: timers have spent the commit budget before a command, so they run after the commands of the next commit. */
  timersLast: number;
  /** The log times until which background work has a small share, and until which it pauses. See run/pace.ts. */
  writingUntil: Millis;
  gapUntil: Millis;
  /** The steps that one command may use; 0: the default. */
  stepsMax: number;
  /** The units of work that are suspended, and the number of the last one. */
  suspendedCount: number;
  lastSuspension: number;
  /** The members whose commands are postponed. */
  postponedAuthors: readonly number[];
  /** By keyspace. They have records of their own, and are here for savepoints. */
  derivedIndexes: ReadonlyMap<number, readonly DerivedIndex[]>;
}

function newMeta(): Meta {
  return {
    database: 0,
    databases: new OtherDatabases(),
    ...newDatabase(0),
    time: 0,
    revision: 0,
    firstRevision: 1,
    logEntries: 0,
    generation: 0,
    garbageFirst: 0,
    garbageNext: 0,
    fence: 0,
    sessionCount: 0,
    sequence: 0,
    dataBytesMax: 0,
    evictionPolicy: 0,
    evictedCount: 0,
    isFull: 0,
    timersLast: 0,
    writingUntil: 0,
    gapUntil: 0,
    stepsMax: 0,
    suspendedCount: 0,
    lastSuspension: 0,
    postponedAuthors: [],
    derivedIndexes: new Map(),
  };
}

/** Each write of a script takes a copy. A spread of so many fields is several times slower. */
export function copyMeta(meta: Meta): Meta {
  return {
    database: meta.database,
    databases: meta.databases,
    keyspace: meta.keyspace,
    keyCount: meta.keyCount,
    leaseCount: meta.leaseCount,
    dataBytes: meta.dataBytes,
    flushRevision: meta.flushRevision,
    swapRevision: meta.swapRevision,
    time: meta.time,
    revision: meta.revision,
    firstRevision: meta.firstRevision,
    logEntries: meta.logEntries,
    generation: meta.generation,
    garbageFirst: meta.garbageFirst,
    garbageNext: meta.garbageNext,
    fence: meta.fence,
    sessionCount: meta.sessionCount,
    sequence: meta.sequence,
    dataBytesMax: meta.dataBytesMax,
    evictionPolicy: meta.evictionPolicy,
    evictedCount: meta.evictedCount,
    isFull: meta.isFull,
    timersLast: meta.timersLast,
    writingUntil: meta.writingUntil,
    gapUntil: meta.gapUntil,
    stepsMax: meta.stepsMax,
    suspendedCount: meta.suspendedCount,
    lastSuspension: meta.lastSuspension,
    postponedAuthors: meta.postponedAuthors,
    derivedIndexes: meta.derivedIndexes,
  };
}

/** Only between commands. No unit of work contains this call, so a count that a defect has made negative must not throw. */
export function packMeta(meta: Meta): ByteString {
  const others = [...meta.databases.all].map(
    ([number, database]) => varint(number) + DATABASE_FIELDS.map((field) => signedVarint(database[field])).join(""),
  );
  const authors = [meta.postponedAuthors.length, ...meta.postponedAuthors].map(varint).join("");
  return FIELDS.map((field) => signedVarint(meta[field])).join("") + authors + varint(others.length) + others.join("");
}

export function unpackMeta(record: ByteString | undefined): Meta {
  const meta = newMeta();
  if (record === undefined) return meta;
  const unpacker = new Unpacker(record);
  for (const field of FIELDS) meta[field] = unpacker.signedVarint();
  meta.postponedAuthors = Array.from({ length: unpacker.varint() }, () => unpacker.varint());
  const databases = new Map<number, Database>();
  for (let left = unpacker.varint(); left > 0; left--) {
    const number = unpacker.varint();
    const database = newDatabase(number);
    for (const field of DATABASE_FIELDS) database[field] = unpacker.signedVarint();
    databases.set(number, database);
  }
  meta.databases = new OtherDatabases(databases);
  return meta;
}
