// The lists of an index. A list has a name, such as a word, and a payload for each of its documents, in the order of their ids.
//
//   h name          the head: the bound, the number of chunks, and the entries above the bound
//   c name bound    a chunk: the entries up to this bound, and above that of the chunk before it
//
// New documents have the highest ids, so they change only the head.
import {
  afterPrefix,
  type ByteString,
  type DerivedIndexRecords,
  pagesOf,
  readU48,
  sized,
  Unpacker,
  u48,
  varint,
} from "@quorate/machine";
import type { Steps } from "../steps.ts";

/**
 * The size limit of the head of a posting list, which is the record with the list's newest entries. Above this size, the entries
 * move to a record of their own, called a chunk. The limit is small because each change rewrites and hashes a whole record. A
 * chunk has at most twice this size, unless it has only one entry.
 */
const HEAD_BYTES_MAX = 768;
/**
 * The cost of looking up one chunk (one record of a posting list) by document ID. It is given as the number of chunks that a
 * sequential read gets for the same cost.
 */
const SEEK_CHUNKS = 4;
const ENTRIES_PER_STEP = 8;

/** Document ids in ascending order. */
export type Ids = readonly number[];

/**
 * An iterator over the entries in one record of a posting list. `id` is the document ID of the current entry, and its value is
 * the part of `record` from `start` to `end`.
 */
export class Cursor {
  readonly record: ByteString;
  id = 0;
  start = 0;
  end = 0;

  constructor(record: ByteString) {
    this.record = record;
  }

  /** Goes to the next entry. Returns false at the end. */
  next(): boolean {
    if (this.end >= this.record.length) return false;
    this.start = this.end;
    this.id = this.number();
    const length = this.number();
    this.end = this.start + length;
    return true;
  }

  /** Reads a varint from the unread part of the current entry's value, and moves `start` past it. */
  number(): number {
    let byte = this.record.charCodeAt(this.start++);
    let value = byte & 0x7f;
    for (let scale = 0x80; byte >= 0x80; scale *= 0x80) {
      byte = this.record.charCodeAt(this.start++);
      value += (byte & 0x7f) * scale;
    }
    return value;
  }

  get payload(): ByteString {
    return this.record.slice(this.start, this.end);
  }
}

interface Head {
  bound: number;
  chunks: number;
  entries: ByteString;
}

const chunksOf = (name: ByteString): ByteString => `c${sized(name)}`;

export class Lists {
  readonly #records: DerivedIndexRecords;
  readonly #steps: Steps;

  constructor(records: DerivedIndexRecords, steps: Steps) {
    this.#records = records;
    this.#steps = steps;
  }

  /**
   * Stores `payload` as the value of the document `id` in the posting list `name`. A payload of `undefined` removes the document
   * from the list.
   */
  set(name: ByteString, id: number, payload: ByteString | undefined): void {
    const head = this.#head(name);
    if (id <= head.bound) head.chunks += this.#setInChunk(name, head.bound, id, payload);
    else head.entries = withEntry(head.entries, id, payload);
    if (head.entries.length > HEAD_BYTES_MAX) {
      head.bound = lastOf(head.entries, head.entries.length).id;
      head.chunks += this.#putChunks(name, chunksOf(name) + u48(head.bound), head.entries);
      head.entries = "";
    }
    const isEmpty = head.chunks === 0 && head.entries === "";
    this.#records.set(`h${name}`, isEmpty ? undefined : varint(head.bound) + varint(head.chunks) + head.entries);
  }

  /**
   * Sets or removes the entry of the document `id` in the chunk (one record of a posting list) whose range of IDs includes it.
   * Returns by how much the list's number of chunks has changed.
   */
  #setInChunk(name: ByteString, bound: number, id: number, payload: ByteString | undefined): number {
    const [key, before] = this.#chunkWith(name, id) ?? [chunksOf(name) + u48(bound), ""];
    return this.#putChunks(name, key, withEntry(before, id, payload)) - Number(before !== "");
  }

  /**
   * Stores encoded entries of a posting list as one record (a chunk), or as several if they are too large for one. The last chunk
   * is stored under `key`. Returns the number of chunks stored.
   */
  #putChunks(name: ByteString, key: ByteString, entries: ByteString): number {
    const first = entries.length > 2 * HEAD_BYTES_MAX ? lastOf(entries, HEAD_BYTES_MAX) : undefined;
    if (first !== undefined && first.end < entries.length) {
      this.#records.set(chunksOf(name) + u48(first.id), entries.slice(0, first.end));
      return 1 + this.#putChunks(name, key, entries.slice(first.end));
    }
    this.#records.set(key, entries || undefined);
    return Number(entries !== "");
  }

  /**
   * Calls `visit` for each entry of the posting list `name`, until `visit` returns true. If `within` is given, only the entries
   * of those document IDs are visited.
   */
  visit(name: ByteString, within: Ids | undefined, visit: (entry: Cursor) => unknown): void {
    let wanted = 0;
    for (const record of this.#entryRecords(name, within)) {
      let count = ENTRIES_PER_STEP;
      for (const entry = new Cursor(record); entry.next(); count++) {
        if (within !== undefined) {
          wanted = seek(within, wanted, entry.id);
          if (within[wanted] !== entry.id) continue;
        }
        if (visit(entry) === true) return;
      }
      this.#steps.step(Math.floor(count / ENTRIES_PER_STEP) + (record.length >>> 8));
      if (wanted === within?.length) return;
    }
  }

  *#entryRecords(name: ByteString, within: Ids | undefined): Generator<ByteString> {
    const { bound, chunks, entries } = this.#head(name);
    if (within !== undefined && SEEK_CHUNKS * within.length < chunks) {
      let covered = 0;
      for (const id of within) {
        const found = id > covered && id <= bound ? this.#chunkWith(name, id) : undefined;
        if (found === undefined) continue;
        covered = readU48(found[0], found[0].length - 6);
        yield found[1];
      }
    } else if (chunks > 0) {
      const prefix = chunksOf(name);
      for (const page of pagesOf(this.#records, prefix + u48(within?.[0] ?? 0), afterPrefix(prefix)))
        for (const [, record] of page) yield record;
    }
    yield entries;
  }

  /** Yields the names of the posting lists that begin with `prefix`, in ascending order. */
  *names(prefix: ByteString): Generator<ByteString> {
    for (const page of pagesOf(this.#records, `h${prefix}`, afterPrefix(`h${prefix}`)))
      for (const [key] of page) yield key.slice(1);
  }

  /** Returns the approximate size of a posting list, in bytes. */
  bytesOf(name: ByteString): number {
    const { chunks, entries } = this.#head(name);
    return chunks * HEAD_BYTES_MAX + entries.length;
  }

  #head(name: ByteString): Head {
    const from = new Unpacker(this.#records.get(`h${name}`) ?? "\0\0");
    return { bound: from.varint(), chunks: from.varint(), entries: from.rest() };
  }

  #chunkWith(name: ByteString, id: number): readonly [key: ByteString, entries: ByteString] | undefined {
    const prefix = chunksOf(name);
    this.#steps.step(4 * SEEK_CHUNKS);
    return this.#records.range({ from: prefix + u48(id), to: afterPrefix(prefix), limit: 1 })[0];
  }
}

/**
 * Returns the first position in the sorted `ids`, from `start` on, whose ID is at least `id`. It uses a galloping search, so
 * skipping many IDs does not take time for each of them.
 */
function seek(ids: Ids, start: number, id: number): number {
  let at = start;
  for (let stride = 1; at < ids.length && ids[at]! < id; at += stride)
    for (stride = 1; at + 2 * stride < ids.length && ids[at + 2 * stride]! < id;) stride *= 2;
  return at;
}

function withEntry(entries: ByteString, id: number, payload: ByteString | undefined): ByteString {
  const cursor = new Cursor(entries);
  let before = 0;
  while (cursor.next() && cursor.id < id) before = cursor.end;
  const entry = payload === undefined ? "" : varint(id) + sized(payload);
  return entries.slice(0, before) + entry + entries.slice(cursor.id === id ? cursor.end : before);
}

/**
 * Finds the last entry of an encoded posting list that ends within the first `bytes` bytes, and returns its document ID and its
 * end offset. If even the first entry is longer, it returns that entry.
 */
function lastOf(entries: ByteString, bytes: number): { readonly id: number; readonly end: number } {
  const cursor = new Cursor(entries);
  let id = 0;
  let end = 0;
  while (cursor.next() && (end === 0 || cursor.end <= bytes)) ({ id, end } = cursor);
  return { id, end };
}
