// Writes the changes of commits to the store, and adds them to the digests.

import type { CommitIndex } from "@quorate/core";
import { type Meta, packMeta } from "../accounts/meta.ts";
import { HEADER, META_KEY } from "../base/layout.ts";
import type { Batch } from "../store/batch.ts";
import type { Digests } from "../store/digests.ts";
import { LargeHashes } from "../store/large-hashes.ts";
import type { RecordCache } from "../store/record-cache.ts";
import type { Store, Write } from "../store/store.ts";
import type { Headers } from "./headers.ts";
import { forgetSearchedNodes } from "./tree-node.ts";

/**
 * The number of changed records in memory above which they are flushed to the store. With a higher number, a flush would take
 * long. With a lower one, records that change often would be written more often.
 */
const RECORDS_MAX = 16_384;
/**
 * The number of changed records in memory above which they are flushed to the store during background work. It is lower than the
 * usual limit, `RECORDS_MAX`. A high limit saves writes only if the same record changes several times before a flush, whereas
 * background work changes each record only once.
 */
const BACKGROUND_RECORDS_MAX = 1024;
const CHANGED_BYTES_MAX = 8 * 1024 * 1024;
const RECORD_BYTES = 64;
const FLUSHED_PER_STEP = 64;
const FLUSHED_BYTES_PER_STEP = 1024 * 1024;

interface FlusherParts {
  readonly batch: Batch;
  readonly cache: RecordCache;
  readonly digests: Digests;
  readonly headers: Headers;
  readonly meta: Meta;
  readonly store: Store;
}

export class Flusher {
  readonly #batch: Batch;
  readonly #cache: RecordCache;
  readonly #digests: Digests;
  readonly #headers: Headers;
  readonly #meta: Meta;
  readonly #store: Store;
  readonly #largeHashes = new LargeHashes();

  constructor(parts: FlusherParts) {
    this.#batch = parts.batch;
    this.#cache = parts.cache;
    this.#digests = parts.digests;
    this.#headers = parts.headers;
    this.#meta = parts.meta;
    this.#store = parts.store;
  }

  /** The approximate size that the changes in memory will have in the store. */
  get bytes(): number {
    const batch = this.#batch;
    const headers = this.#headers;
    return batch.bytes + headers.changedBytes + RECORD_BYTES * (batch.size + headers.changes);
  }

  /** Whether so many changes are in memory that they should be flushed to the store now. */
  get isFull(): boolean {
    const batch = this.#batch;
    const headers = this.#headers;
    return (
      batch.size + headers.changes > RECORDS_MAX ||
      batch.bytes + headers.changedBytes > CHANGED_BYTES_MAX ||
      headers.isFull
    );
  }

  /**
   * Whether the changes in memory should be flushed to the store after a commit that has done background work. It is like
   * `isFull`, but with a lower limit on the number of changes, because small flushes keep the following commits short.
   */
  get isFilling(): boolean {
    return this.isFull || this.#batch.size + this.#headers.changes > BACKGROUND_RECORDS_MAX;
  }

  /** Writes all changes to the store. */
  *flush(index: CommitIndex): Generator<undefined, void> {
    yield* this.#headers.record();
    this.#batch.set(META_KEY, packMeta(this.#meta));
    const writes: Write[] = [];
    let count = 0;
    let bytes = 0;
    for (const write of this.#batch.writes()) {
      if (count++ % FLUSHED_PER_STEP === 0 || bytes > FLUSHED_BYTES_PER_STEP) {
        bytes = 0;
        yield;
      }
      const [key, record] = write;
      // The digests already have the headers.
      if (key[0] !== HEADER) {
        const known = this.#largeHashes.take(key);
        const before = known === undefined ? this.#cache.peek(key) : undefined;
        // For example, a deadline was added and removed again.
        if (known === undefined && before === record) continue;
        const hash = this.#digests.hash(key, record);
        this.#digests.replace(known ?? this.#digests.hash(key, before), hash);
        // While the digester changes, a record stands for its hash, and would stay in memory.
        if (!this.#digests.isMoving) this.#largeHashes.keep(key, record, hash);
        this.#cache.add(key, record);
        bytes += (before?.length ?? 0) + (record?.length ?? 0);
      }
      writes.push(write);
    }
    writes.push(this.#digests.record(index));
    this.#store.commit(index, writes);
    this.#batch.clear();
    this.#headers.mark();
    this.#headers.trim();
    forgetSearchedNodes();
  }
}
