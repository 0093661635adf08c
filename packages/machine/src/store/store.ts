// The storage interface of the machine: an ordered map of byte strings.
//
// It is synchronous, because LMDB is synchronous and because the state must not change between two reads of a command.
// Reads return arrays of limited size instead of iterators, so no read transaction stays open.
//
// Invariants, checked by `storeConformance`: a commit is atomic and includes its index; a snapshot never changes and
// does not block writers; keys are ordered as unsigned bytes.

import { type CommitIndex, invariant } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import type { Range } from "../base/byte-tree.ts";

export type Entry = readonly [key: ByteString, value: ByteString];

/** Whether a limit of the range ended this page, so that more entries may follow. */
export function isFullPage(
  page: readonly (readonly [ByteString, ByteString | null])[],
  { limit, bytesMax }: Range,
): boolean {
  if (page.length >= limit) return true;
  return bytesMax !== undefined && page.reduce((bytes, [, value]) => bytes + (value?.length ?? 0), 0) >= bytesMax;
}

/** Entries, and bytes, that a walk over many records reads at once. */
const PAGE = { limit: 256, bytesMax: 1024 * 1024 };

/** All entries from `from` to `to` in ascending order, in pages of limited size. */
export function* pagesOf(reader: StoreReader, from: ByteString, to?: ByteString): Generator<readonly Entry[]> {
  for (let range: Range = { ...PAGE, from, to }; ; ) {
    const page = reader.range(range);
    yield page;
    if (!isFullPage(page, range)) return;
    range = { ...range, from: `${page.at(-1)![0]}\0` };
  }
}

/**
 * Thrown by a store that cannot read its data, for example because it is corrupt. Other replicas can still execute the
 * command, so it does not become an error reply. The replica must stop using this store.
 */
export class StoreFailure extends Error {
  override readonly name: string = "StoreFailure";
}

export interface StoreReader {
  get(key: ByteString): ByteString | undefined;
  range(range: Range): Entry[];
}

/** One change of a commit; undefined deletes the key. */
export type Write = readonly [key: ByteString, value: ByteString | undefined];

export interface Store extends StoreReader {
  /** The index of the last commit; 0 for a new store. */
  readonly index: CommitIndex;
  /**
   * Set by the machine, which keeps recent changes. A store that writes to disk from time to time calls it before, and the
   * machine commits what the store does not have yet.
   */
  collect?: () => void;
  /** Applies all writes and the index atomically. All keys are different, and their order has no meaning. */
  commit(index: CommitIndex, writes: readonly Write[]): void;
  /** The current state. Later commits do not change it. Must be cheap. */
  snapshot(): StoreSnapshot;
  /** Starts to replace the whole content, for restoring a snapshot. */
  replace(): StoreReplacement;
}

/** The new content of a store. The store does not change before `finish`. */
export interface StoreReplacement {
  /** Adds entries. All keys are different, and their order has no meaning. */
  add(entries: readonly Entry[]): void;
  /** Atomically replaces the content and the index of the store. Existing snapshots do not change. */
  finish(index: CommitIndex): void;
  abort(): void;
}

export interface StoreSnapshot extends StoreReader {
  readonly index: CommitIndex;
  /** Releases the snapshot. Further calls have no effect; reads after it throw. */
  close(): void;
}

/**
 * Maximum size of a key, also for reading. Keys are not empty, and values have any size. The bounds of a range may be
 * empty, or one byte longer than a key. (The limit of LMDB with its default page size is 1,978 bytes.)
 */
export const STORE_KEY_BYTES_MAX: number = 1500;

export function checkStoreKey({ length }: ByteString): void {
  invariant(length > 0 && length <= STORE_KEY_BYTES_MAX, () => `a key of ${length} bytes does not fit into the store`);
}

export function checkStoreRange({ from, to = "", limit }: Range): void {
  invariant(
    Math.max(from.length, to.length) <= STORE_KEY_BYTES_MAX + 1,
    "a bound of a range is too long for the store",
  );
  invariant(limit >= 1, () => `a range has the limit ${limit}`);
}
