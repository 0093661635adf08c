// One index: a derived index of the kernel with these records, and those of lists.ts.
//
//   a              the aliases
//   d              the arguments that define the index
//   s              the status
//   k key          the document of a key
//   e id           the entries of a document in the lists
//   r time id      the key of a document that must be read again at this time, because the key or a field expires; at time 0,
//                  fields were removed
//   x time id      the length of a document that queries ignore from this time on; at time 0, only its entries are left
import {
  type Arguments,
  afterPrefix,
  ByteMap,
  type ByteString,
  type CommandContext,
  cached,
  type DerivedIndex,
  type DerivedIndexRecords,
  type Entry,
  type IndexedChange,
  type KeyEntry,
  packList,
  pagesOf,
  readU48,
  sized,
  U48_MAX,
  Unpacker,
  u48,
  varint,
} from "@quorate/machine";
import { type Entries, entriesOf, failure, LIST, NO_ENTRIES } from "./entries.ts";
import { Lists } from "./lists.ts";
import { parseSchema, type Schema } from "./schema.ts";
import { Source } from "./source.ts";

const COUNTS = ["lastId", "indexed", "failed", "filtered", "length", "entries", "builder"] as const;

/**
 * The counters and the build progress of a search index.
 *
 * - `length` is the number of words in all documents, and `entries` the number of their entries in the posting lists.
 * - `unscanned` is the position at which the scan of the keys that existed before the index continues. It is undefined after that
 *   scan.
 * - `builder` is the number of the member that began the scan, plus 1.
 * - `lastFailure` describes the last key that could not be indexed, in the same encoding as an entry of `LIST.failures`.
 */
export type Status = Record<(typeof COUNTS)[number], number> & {
  unscanned: ByteString | undefined;
  lastFailure: ByteString;
};

const NUMBERS = ["id", "length", "removalSteps", "expireAt", "fieldExpiry"] as const;

/** The record that an index keeps for one key. `expireAt` and `fieldExpiry` are 0 if nothing expires. */
type StoredDocument = Record<(typeof NUMBERS)[number], number> & Pick<Entries, "kind">;

/**
 * The `fieldExpiry` of a document whose hash has lost fields. Such a document is stale at any time, even if import mode
 * suspends expiry before the document is indexed again.
 */
const FIELDS_REMOVED = U48_MAX;

const KINDS = ["indexed", "failed", "filtered"] as const;
const KEPT_PAYLOAD_BYTES = 64;
/** The approximate cost, in steps, of changing one entry of a posting list, including the records that must be rewritten. */
const ENTRY_STEPS = 40;
/**
 * The steps for parsing one byte of an index definition. They are charged even if the parsed definition is cached, because a
 * client can cause cache misses by using many indexes.
 */
const DEFINITION_STEPS_PER_BYTE = 2;
/**
 * The limit on the total size of the index definitions whose parsed form is cached. It is small because the parsed form can take
 * 400 times as much memory as the text.
 */
const CACHED_DEFINITION_BYTES = 128 * 1024;

/**
 * Parses the stored arguments of FT.CREATE into a schema, and caches the result. A command costs the same steps whether or not
 * the cache has the schema.
 */
const schemaOf = cached((record) => parseSchema(new Unpacker(record).list()), {
  entries: 1000,
  keyBytes: CACHED_DEFINITION_BYTES,
});

export class SearchIndex {
  readonly context: CommandContext;
  readonly derivedIndex: DerivedIndex;
  readonly lists: Lists;
  readonly #records: DerivedIndexRecords;
  #schema: Schema | undefined;

  constructor(context: CommandContext, derivedIndex: DerivedIndex) {
    this.context = context;
    this.derivedIndex = derivedIndex;
    this.#records = context.derivedIndexes.open(derivedIndex);
    this.lists = new Lists(this.#records, context.meter);
  }

  get definition(): Arguments {
    return new Unpacker(this.#records.get("d")!).list();
  }

  set definition(args: Arguments) {
    this.#schema = undefined;
    this.#save("d", packList(args));
  }

  get schema(): Schema {
    if (this.#schema !== undefined) return this.#schema;
    const record = this.#records.get("d")!;
    this.context.meter.step(DEFINITION_STEPS_PER_BYTE * record.length);
    return (this.#schema = schemaOf(record));
  }

  get aliases(): Arguments {
    return new Unpacker(this.#records.get("a") ?? "\0").list();
  }

  set aliases(names: Arguments) {
    this.#save("a", packList(names));
  }

  get status(): Status {
    const from = new Unpacker(this.#records.get("s") ?? "\0".repeat(COUNTS.length + 1));
    const status = {} as Status;
    for (const name of COUNTS) status[name] = from.varint();
    status.unscanned = from.sized() || undefined;
    status.lastFailure = from.rest();
    return status;
  }

  set status(status: Status) {
    this.#save(
      "s",
      COUNTS.map((name) => varint(status[name])).join("") + sized(status.unscanned ?? "") + status.lastFailure,
    );
  }

  get bytes(): number {
    return this.#records.bytes;
  }

  #save(key: ByteString, record: ByteString | undefined): void {
    this.#records.set(key, record);
    this.#records.save();
  }

  /**
   * Updates the search index after a change of a key, and returns the work in steps. The work may exceed `stepsMax` only if the
   * key has new content to index. If removing a key would cost more than `stepsMax`, most of the removal is left to background
   * work, so that a key can always expire or be deleted.
   */
  follow({ key, entry, kind, stepsMax }: IndexedChange): number {
    if (entry === undefined) return this.#remove(key, stepsMax);
    if (kind === "content") return this.update(key, entry);
    const before = this.#document(key);
    if (kind === "fields") {
      if (before !== undefined && before.fieldExpiry !== 0 && before.fieldExpiry <= this.context.time)
        this.#setDocument(key, before, { ...before, fieldExpiry: FIELDS_REMOVED });
      this.context.derivedIndexes.wake(this.derivedIndex);
    } else if (before !== undefined) this.#setDocument(key, before, { ...before, expireAt: entry.expireAt });
    return ENTRY_STEPS;
  }

  /** Indexes the current content of a key, or removes the key from the index if `entry` is undefined. Returns the work in steps. */
  update(key: ByteString, entry: KeyEntry | undefined, isTooLarge = false): number {
    if (entry === undefined) return this.#remove(key, 0);
    let work = 0;
    const step = (count = 1): void => {
      work += count;
      this.context.meter.step(count);
    };
    const source = new Source(this.context, entry, { step });
    const entries = isTooLarge ? failure(key, "size") : entriesOf(this.schema, key, source, { step });
    const before = this.#document(key);
    const { kind, length, lists } = entries;
    const id = before?.id ?? this.status.lastId + 1;
    let removalSteps = 0;
    for (const [name, payload] of lists) removalSteps += ENTRY_STEPS + ((name.length + payload.length) >>> 5);
    const expireAt = entry.expireAt;
    const fieldExpiry = source.nextFieldExpiry;
    this.#setDocument(key, before, { id, kind, length, removalSteps, expireAt, fieldExpiry });
    return work + this.#setEntries(id, before, entries);
  }

  #remove(key: ByteString, stepsMax: number): number {
    const before = this.#document(key);
    if (before === undefined) return 1;
    this.#setDocument(key, before, undefined);
    if (before.kind !== "indexed" || before.removalSteps <= stepsMax)
      return Math.max(before.removalSteps, this.#setEntries(before.id, before, undefined));
    this.#save(`x${u48(0)}${u48(before.id)}`, varint(before.length));
    this.context.derivedIndexes.wake(this.derivedIndex);
    return ENTRY_STEPS;
  }

  /**
   * The record of the first document whose key was deleted, but whose entries are still in the posting lists. Background work
   * removes these entries.
   */
  get removedDocument(): Entry | undefined {
    return this.#records.range({ from: "x", to: `x${u48(1)}`, limit: 1 })[0];
  }

  /**
   * Removes a deleted document from the posting lists, and returns the number of steps that this took. The argument is the store
   * entry that `removedDocument` has returned for the document.
   */
  purge([name, record]: Entry): number {
    this.#records.set(name, undefined);
    return this.#setEntries(readU48(name, 7), { kind: "indexed", length: new Unpacker(record).varint() }, undefined);
  }

  #setEntries(id: number, before: Omit<Entries, "lists"> | undefined, entries: Entries | undefined): number {
    const { status } = this;
    const { lists } = entries ?? NO_ENTRIES;
    const record = (before && this.#records.get(`e${u48(id)}`)) ?? "";
    const old = unpackEntries(record);
    let work = ENTRY_STEPS + lists.size + old.size + (record.length >>> 7);
    this.context.meter.step(work - ENTRY_STEPS);
    const change = (name: ByteString, payload: ByteString | undefined): void => {
      work += ENTRY_STEPS + ((payload?.length ?? 0) >>> 7);
      this.lists.set(name, id, payload);
    };
    for (const name of old.keys()) if (!lists.has(name)) change(name, undefined);
    for (const [name, payload] of lists) if (old.get(name) !== payload) change(name, payload);
    this.#records.set(`e${u48(id)}`, packEntries(lists) || undefined);
    if (before !== undefined) status[before.kind]--;
    if (entries !== undefined) status[entries.kind]++;
    status.length += (entries?.length ?? 0) - (before?.length ?? 0);
    status.entries += lists.size - old.size;
    status.lastId = Math.max(status.lastId, id);
    status.lastFailure = lists.get(LIST.failures) ?? status.lastFailure;
    this.status = status;
    return work;
  }

  #setDocument(key: ByteString, before: StoredDocument | undefined, document: StoredDocument | undefined): void {
    const old = before && deadlineKey(before);
    const next = document && deadlineKey(document);
    if (old !== undefined && old !== next) this.#records.set(old, undefined);
    if (next !== undefined) this.#records.set(next, next[0] === "x" ? varint(document!.length) : key);
    this.#save(`k${key}`, document && packDocument(document));
  }

  /**
   * Yields the keys that are in the search index, and also the keys that could not be indexed because their content does not fit
   * the schema. It omits the keys that the FILTER of the index excludes.
   */
  *keys(): Generator<ByteString> {
    for (const page of pagesOf(this.#records, "k", "l"))
      for (const [name, record] of page) if (unpackDocument(record).kind !== "filtered") yield name.slice(1);
  }

  idOf(key: ByteString): number | undefined {
    return this.#document(key)?.id;
  }

  #document(key: ByteString): StoredDocument | undefined {
    const record = this.#records.get(`k${key}`);
    return record === undefined ? undefined : unpackDocument(record);
  }

  /**
   * The first key whose entries in the search index are out of date, because the key or one of its fields has expired. The key
   * must be indexed again. Undefined if there is no such key.
   */
  get staleKey(): ByteString | undefined {
    const to = `r${u48(this.context.keys.expiredUntil + 1)}`;
    return this.#records.range({ from: "r", to, limit: 1 })[0]?.[1];
  }

  /**
   * Returns the documents that are still in the index although their keys have expired or were deleted. A search must ignore
   * them. The result maps the ID of each such document to its number of words.
   *
   * The method also reindexes the hashes that have expired fields. Both steps are needed because each commit cleans up only a
   * limited number of expired keys and fields, so the index can be out of date.
   */
  expired(): ReadonlyMap<number, number> {
    const { keys, time } = this.context;
    const future = u48(time + 1);
    for (const kind of "rx")
      for (const [name] of this.#records.range({ from: kind + future, to: afterPrefix(kind), limit: 1 }))
        keys.checkDeadline(readU48(name, 1));
    for (let key = this.staleKey; key !== undefined; key = this.staleKey) this.update(key, keys.read(key));
    const expired = new Map<number, number>();
    for (const page of pagesOf(this.#records, "x", `x${u48(keys.expiredUntil + 1)}`))
      for (const [name, record] of page) expired.set(readU48(name, 7), new Unpacker(record).varint());
    return expired;
  }
}

function deadlineKey({ id, kind, expireAt, fieldExpiry }: StoredDocument): ByteString | undefined {
  if (fieldExpiry === FIELDS_REMOVED) return `r${u48(0)}${u48(id)}`;
  if (fieldExpiry !== 0 && (expireAt === 0 || fieldExpiry < expireAt)) return `r${u48(fieldExpiry)}${u48(id)}`;
  return expireAt === 0 ? undefined : `${kind === "indexed" ? "x" : "r"}${u48(expireAt)}${u48(id)}`;
}

const packDocument = (document: StoredDocument): ByteString =>
  varint(KINDS.indexOf(document.kind)) + NUMBERS.map((name) => varint(document[name])).join("");

function unpackDocument(record: ByteString): StoredDocument {
  const from = new Unpacker(record);
  const document = { kind: KINDS[from.varint()] } as StoredDocument;
  for (const name of NUMBERS) document[name] = from.varint();
  return document;
}

const packEntries = (lists: Entries["lists"]): ByteString =>
  Array.from(
    lists,
    ([name, payload]) => sized(name) + sized(payload.length > KEPT_PAYLOAD_BYTES ? "" : `=${payload}`),
  ).join("");

/**
 * Decodes the record that lists the posting lists in which a document appears. Returns the document's value in each list, by the
 * name of the list. A long value is not repeated in this record, and is undefined in the result.
 */
function unpackEntries(record: ByteString): ByteMap<ByteString | undefined> {
  const lists = new ByteMap<ByteString | undefined>();
  for (const from = new Unpacker(record); !from.done;) {
    const name = from.sized();
    const kept = from.sized();
    lists.set(name, kept === "" ? undefined : kept.slice(1));
  }
  return lists;
}
