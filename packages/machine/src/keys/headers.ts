// The headers of keys: type, revision of the last change, expiry, and the value or the roots of the collection. Headers in
// use are kept decoded. A changed header becomes a record only when a batch goes to the store, or when the headers are
// read in order.
//
// A header is always small. Large values and large roots are records of their own, which only their readers load.

import type { Millis } from "@quorate/core";
import type { Budget } from "../accounts/budget.ts";
import { ByteMap } from "../base/byte-map.ts";
import { type ByteString, copyOf } from "../base/byte-string.ts";
import { errors } from "../base/errors.ts";
import { KEY_TYPES, type KeyType } from "../base/key-types.ts";
import { HEADER, HEADER_KEY_PREFIX_BYTES, headerKey } from "../base/layout.ts";
import { readU48, Unpacker, u48 } from "../base/packing.ts";
import { runSteps } from "../base/steps.ts";
import type { Batch } from "../store/batch.ts";
import type { EntryHash } from "../store/digester.ts";
import type { Digests } from "../store/digests.ts";
import { UndoLog } from "../store/undo-log.ts";
import { packTree, type TreeState, unpackTree } from "./counted-index.ts";
import type { ExpiriesState } from "./field-expiries.ts";
import type { KeyUse } from "./key-uses.ts";

/** The type of JSON documents has the name that it has in Redis. The value is the text of the document. */
export const DOCUMENT: KeyType = "ReJSON-RL";

const COLLECTIONS: ReadonlySet<KeyType> = new Set(["list", "hash", "set", "zset", "stream"]);

/** The trees of a collection. Their nodes are stored under the generation. */
export interface Trees {
  readonly generation: number;
  readonly index: TreeState;
  /** The second tree, if the type has two. */
  readonly scores: TreeState | undefined;
  /** Only in a hash whose fields have had an expiry. */
  readonly expiries: ExpiriesState | undefined;
}

/** A value that is too large for the header. Its record is stored under the generation. */
export interface LargeBody {
  readonly generation: number;
  readonly length: number;
}

export interface KeyEntry {
  readonly type: KeyType;
  /** Revision of the last change. */
  readonly revision: number;
  /** Log time; 0: never. */
  readonly expireAt: Millis;
  /** The value; empty for collections. `Keyspace.bodyOf` loads a large one. */
  readonly body: ByteString | LargeBody;
  readonly trees: Trees | undefined;
  /** Undefined if the key was not used under an eviction policy that needs it. */
  readonly use: KeyUse | undefined;
}

interface Header {
  readonly keyspace: number;
  readonly key: ByteString;
  /** Undefined if the key is missing. */
  entry: KeyEntry | undefined;
  /** The entry that the records contain. */
  recorded: KeyEntry | undefined;
  /** The hash of the record; undefined if it is not known. */
  hash: EntryHash | undefined;
  /** Whether `#changed` lists the header. */
  isChanged: boolean;
}

const USE_AT = 13;
const USE_BYTES = 12;
/** Added to the code of the type if the use of the key precedes the body. */
const USED = 0x40;
/** Added to the code of the type if the header refers to a large body. */
const LARGE = 0x80;
const LARGE_BODY_BYTES = 12;
/** Size of the fields of the trees besides their roots, roughly. */
const TREES_BYTES = 40;
/** Above all characters of keys. */
const SCOPES = 0x100;
/** Memory of a header besides its key and body, roughly. Commands pay for it, so a change needs a feature level. */
const OVERHEAD_BYTES = 200;
const RECORDED_PER_STEP = 64;

export class Headers {
  readonly #batch: Batch;
  readonly #digests: Digests;
  readonly #budget: Budget;
  readonly #bytesMax: number;
  readonly #keyBytesMax: number;
  #keyspace: number;
  /** Before the keys of the current database in `#young` and `#old`. */
  #scope = "";
  #young = new ByteMap<Header>();
  #old = new ByteMap<Header>();
  #youngBytes = 0;
  #last: Header | undefined;
  #changed: Header[] = [];
  /** Size of the headers that changed since the last `trim`. */
  changedBytes = 0;
  /** How often `use` was called. */
  renewals = 0;
  /** The headers changed since the mark, and their previous entries. */
  readonly undo: UndoLog<Header, KeyEntry | undefined> = new UndoLog(({ key }, entry) => {
    this.#budget.free(key.length + contentBytes(entry));
    return true;
  });

  constructor(batch: Batch, digests: Digests, budget: Budget, keyspace: number, bytesMax: number, keyBytesMax: number) {
    this.#batch = batch;
    this.#digests = digests;
    this.#budget = budget;
    this.#keyspace = keyspace;
    this.#bytesMax = bytesMax;
    this.#keyBytesMax = keyBytesMax;
  }

  /** Number of headers that are not in records yet. */
  get changes(): number {
    return this.#changed.length;
  }

  get isFull(): boolean {
    return 2 * this.#youngBytes > this.#bytesMax;
  }

  get(key: ByteString): KeyEntry | undefined {
    this.#budget.step();
    if (key.length > this.#keyBytesMax) return undefined;
    const header = this.#find(key);
    // The header of a missing key also stays in memory until the command ends.
    this.#budget.chargeMemory(header, key.length + contentBytes(header.entry) + OVERHEAD_BYTES);
    return header.entry;
  }

  set(key: ByteString, entry: KeyEntry | undefined): void {
    // The record is written after the command, when the batch can no longer refuse it.
    if (key.length > this.#keyBytesMax) throw errors.keyTooLong(this.#keyBytesMax);
    const bytes = contentBytes(entry);
    const header = this.#find(key);
    this.#budget.write(key.length + bytes, this.undo.isRewrite(header));
    this.undo.add(header, header.entry);
    const growth = bytes - contentBytes(header.entry);
    if (this.#budget.countsGrowth) this.#budget.grownBytes += Math.max(0, growth + (header.entry ? 0 : key.length));
    // The count never falls, because a rollback can bring back what the write has removed.
    this.#youngBytes += Math.max(0, growth);
    this.changedBytes += header.isChanged ? growth : key.length + bytes;
    this.#replace(header, entry);
  }

  /** Call it only between units of work: a meter knows a loaded header by its identity. */
  mark(): void {
    this.undo.clear();
    if (this.#youngBytes > this.#bytesMax) this.#dropUnchanged();
  }

  /** A commit has a limit for the headers that it changes, but not for those that its commands read. */
  #dropUnchanged(): void {
    const young = this.#young;
    this.#renew(new ByteMap());
    for (const [name, header] of young) if (header.isChanged) this.#young.set(name, header);
    // The cache stays full, so a flush follows the commit.
    this.#youngBytes = this.#bytesMax / 2 + 1;
  }

  rollback(savepoint: number): void {
    this.undo.rollback(savepoint, this.#replace);
  }

  /** As `rollback`, after `use`. A key can then have several headers, and only its record is up to date. Call `use` afterwards. */
  rollbackRenewed(savepoint: number): void {
    runSteps(this.record());
    this.undo.rollback(savepoint, ({ keyspace, key }, entry) => {
      this.#replace(this.#load(keyspace, key), entry);
      runSteps(this.record());
    });
  }

  changesSince(savepoint: number): readonly (readonly [ByteString, KeyEntry | undefined])[] {
    return this.undo.keysSince(savepoint).map(({ key, entry }) => [key, entry]);
  }

  /** Writes the changed headers to the batch. Undoing a command does not undo this, but changes the headers again. */
  *record(): Generator<undefined, void> {
    // A query can record the rest between two steps.
    for (let header = this.#changed.pop(); header !== undefined; header = this.#changed.pop()) {
      header.isChanged = false;
      const { entry, recorded } = header;
      if (entry === recorded) continue;
      const recordKey = headerKey(header.keyspace, header.key);
      const record = entry && packHeader(entry);
      const hash = this.#digests.hash(recordKey, record);
      this.#digests.replace(header.hash ?? this.#digests.hash(recordKey, recorded && packHeader(recorded)), hash);
      this.#batch.set(recordKey, record);
      header.recorded = entry;
      header.hash = hash;
      if (this.#changed.length % RECORDED_PER_STEP === 0) yield;
    }
  }

  /** Deletes the record of a flushed keyspace, in a way that can be undone. */
  forget(recordKey: ByteString, entry: KeyEntry): void {
    const [keyspace, key] = [readU48(recordKey, HEADER.length), recordKey.slice(HEADER_KEY_PREFIX_BYTES)];
    const header = { keyspace, key, entry, recorded: entry, hash: undefined, isChanged: false };
    this.#budget.step();
    this.undo.add(header, entry);
    this.changedBytes += key.length + contentBytes(entry);
    this.#replace(header, undefined);
  }

  /** Changes to the headers of another database. */
  select(database: number, keyspace: number): void {
    this.#keyspace = keyspace;
    this.#scope = database === 0 ? "" : String.fromCharCode(SCOPES + (database >>> 15), SCOPES + (database & 0x7fff));
    this.#last = undefined;
  }

  /** The current database has a new keyspace. */
  use(keyspace: number): void {
    runSteps(this.record());
    this.renewals++;
    this.#keyspace = keyspace;
    this.#renew(new ByteMap());
  }

  /** Drops headers that were not used lately if there are too many. Call `record` before. */
  trim(): void {
    this.changedBytes = 0;
    if (this.isFull) this.#renew(this.#young);
  }

  #renew(old: ByteMap<Header>): void {
    this.#old = old;
    this.#young = new ByteMap();
    this.#youngBytes = 0;
    this.#last = undefined;
  }

  #find(key: ByteString): Header {
    // Most commands read a key and then write it.
    if (this.#last?.key === key) return this.#last;
    const name = this.#scope + key;
    let header = this.#young.get(name);
    if (header === undefined) {
      header = this.#old.get(name) ?? this.#load(this.#keyspace, copyOf(key));
      this.#young.set(this.#scope + header.key, header);
      this.#youngBytes += key.length + contentBytes(header.entry) + OVERHEAD_BYTES;
    }
    this.#last = header;
    return header;
  }

  #load(keyspace: number, key: ByteString): Header {
    const record = this.#batch.peek(headerKey(keyspace, key));
    const entry = record === undefined ? undefined : unpackHeader(record);
    return { keyspace, key, entry, recorded: entry, hash: undefined, isChanged: false };
  }

  readonly #replace = (header: Header, entry: KeyEntry | undefined): void => {
    header.entry = entry;
    if (header.isChanged) return;
    header.isChanged = true;
    this.#changed.push(header);
  };
}

/** Size of the value, or of the roots of the collection. */
function contentBytes(entry: KeyEntry | undefined): number {
  if (entry === undefined) return 0;
  const { body, trees } = entry;
  if (trees === undefined) return typeof body === "string" ? body.length : LARGE_BODY_BYTES;
  return TREES_BYTES + trees.index.record.length + (secondTree(trees)?.record.length ?? 0);
}

export function packHeader({ type, revision, expireAt, body, trees, use }: KeyEntry): ByteString {
  const code = KEY_TYPES.indexOf(type) + (use === undefined ? 0 : USED);
  const times = u48(revision) + u48(expireAt) + (use === undefined ? "" : u48(use.at) + u48(use.count));
  if (typeof body === "string") return String.fromCharCode(code) + times + (trees ? packTrees(trees) : body);
  return String.fromCharCode(code + LARGE) + times + u48(body.generation) + u48(body.length);
}

export function unpackHeader(record: ByteString): KeyEntry {
  const code = record.charCodeAt(0);
  const type = KEY_TYPES[code % USED]!;
  const [revision, expireAt] = [readU48(record, 1), readU48(record, 7)];
  const use = (code & USED) === 0 ? undefined : { at: readU48(record, USE_AT), count: readU48(record, USE_AT + 6) };
  const bodyAt = use === undefined ? USE_AT : USE_AT + USE_BYTES;
  if (code >= LARGE) {
    const body = { generation: readU48(record, bodyAt), length: readU48(record, bodyAt + 6) };
    return { type, revision, expireAt, body, trees: undefined, use };
  }
  if (!COLLECTIONS.has(type)) return { type, revision, expireAt, body: record.slice(bodyAt), trees: undefined, use };
  return { type, revision, expireAt, body: "", trees: unpackTrees(type, new Unpacker(record, bodyAt)), use };
}

function packTrees({ generation, index, scores, expiries }: Trees): ByteString {
  const first = u48(generation) + packTree(index);
  if (expiries !== undefined) return first + packTree(expiries.tree) + u48(expiries.first) + u48(expiries.last);
  return scores === undefined ? first : first + packTree(scores);
}

function unpackTrees(type: KeyType, from: Unpacker): Trees {
  const [generation, index] = [from.u48(), unpackTree(from)];
  const scores = hasScores(type) ? unpackTree(from) : undefined;
  const expiries = from.done ? undefined : { tree: unpackTree(from), first: from.u48(), last: from.u48() };
  return { generation, index, scores, expiries };
}

export const secondTree = ({ scores, expiries }: Trees): TreeState | undefined => scores ?? expiries?.tree;

/**
 * Whether collections of this type have two trees. A sorted set has members by score, and scores by member. A stream has its
 * state with the consumer groups, and its entries.
 */
export function hasScores(type: KeyType): boolean {
  return type === "zset" || type === "stream";
}
