// The digests of the state. The running digest chains the log and the results of each commit. The content hash covers all records
// and verifies snapshots; it is updated when changed records go to the store. The record of the digests is not part of the
// content hash.
//
// A cluster that changes its fault model changes its digester. Each commit then hashes a page of records with the other digester,
// so no commit takes long. The old digester stays in use until the last page. A cluster in crash mode also changes to the
// cryptographic digester for the commit that removes a key, and changes back afterwards (features/members/key-removal.ts).
import type { ApplyContext, CommitIndex, Digest } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { packReply } from "../base/pack-reply.ts";
import { sized, Unpacker, varint } from "../base/packing.ts";
import type { Reply } from "../base/reply.ts";
import { type ContentHash, type Digester, type EntryHash, hexDigest } from "./digester.ts";
import { MovingContent } from "./moving-content.ts";
import { isFullPage, pagesOf, type Store, type Write } from "./store.ts";

/**
 * The key of the record that holds the digests of the state. It sorts before all other keys, so that a reader of the store meets
 * this record first: the record says which hash functions apply to the other records.
 */
export const DIGESTS_KEY = "!";
/** The first key after `DIGESTS_KEY`, at which a switch begins to hash. */
const FIRST_CURSOR = `${DIGESTS_KEY}\0`;

/**
 * The two sets of hash functions for the digests of the state: first the one for the mode (crash or Byzantine) in which the
 * cluster starts, and then the one for the other mode.
 */
export type Digesters = readonly [Digester, Digester];

/**
 * Says which of the two sets of hash functions (`Digesters`) computes the digests of the state. A switch to the other set takes
 * several commits, each of which hashes some more records with that set. During a switch, `cursor` is the key below which all
 * records have been hashed with both sets. Otherwise it is undefined.
 */
interface Scheme {
  readonly digester: 0 | 1;
  readonly cursor: ByteString | undefined;
}

export interface DigestsRecord extends Scheme {
  /** The index of the commit that stored these digests. */
  readonly index: CommitIndex;
  readonly running: ByteString;
  readonly content: ByteString;
}

/**
 * The limits on the records that one commit rehashes, by number and by total bytes. They apply while the state digest switches to
 * another hash function, which requires hashing all records again over many commits.
 */
const PAGE = { limit: 1024, bytesMax: 1024 * 1024 };

export class Digests {
  readonly #digesters: Digesters;
  readonly #store: Store;
  readonly #content: ContentHash;
  /**
   * Which hash functions are in use: 0 for those of the mode (crash or Byzantine) in which the cluster has started, and 1 for
   * those of the other mode.
   */
  readonly digester: 0 | 1;
  #running: ByteString;

  constructor(store: Store, digesters: Digesters) {
    const record = readDigests(store.get(DIGESTS_KEY), digesters);
    this.#digesters = digesters;
    this.#store = store;
    this.digester = record.digester;
    this.#running = record.running;
    this.#content = contentOf(digesters, record, record.content);
  }

  /** The digest of the log and of all results so far. */
  get running(): ByteString {
    return this.#running;
  }

  /** Whether a gradual switch to the other set of hash functions has begun, and has not ended. */
  get isMoving(): boolean {
    return this.#content instanceof MovingContent;
  }

  /**
   * Updates the running digest, a hash chain over all commits and their replies, with one more commit. `counts` is further text
   * to hash, and is empty except in tests.
   */
  add({ index, time, chainDigest }: ApplyContext, replies: readonly (readonly Reply[])[], counts: string): void {
    let results = this.#running + varint(index) + varint(time) + sized(chainDigest);
    for (const group of replies) for (const reply of group) results += packReply(reply);
    this.#running = this.#digesters[this.digester].digest(results + counts);
  }

  /** Returns the hash of a record of the store with its key, or undefined if `record` is undefined. */
  hash(key: ByteString, record: ByteString | undefined): EntryHash | undefined {
    return record === undefined ? undefined : this.#content.hash(key, record);
  }

  /**
   * Updates the hash of the store's whole content after a record has changed. `before` and `now` are the hashes of the old and
   * the new record; each is undefined if there is no such record.
   */
  replace(before: EntryHash | undefined, now: EntryHash | undefined): void {
    if (before !== undefined) this.#content.remove(before);
    if (now !== undefined) this.#content.add(now);
  }

  /**
   * Returns the digest that replicas compare. It covers the commit index, the hash chain of all commits and replies, and the hash
   * of the store's content.
   */
  digest(index: CommitIndex): Digest {
    return stateDigest(this.#digesters, this.#state(index));
  }

  /**
   * Returns the write that saves the digests in the store, as they are after the commit `index`. The written entry has the commit
   * index, the hash chain of all commits, the hash of the store's content, and which hash functions are in use. The caller must
   * apply the write.
   */
  record(index: CommitIndex): Write {
    return [DIGESTS_KEY, packDigests(this.#state(index))];
  }

  /**
   * Does the next part of a gradual switch of the state's digests between the two sets of hash functions, those of crash mode and
   * those of Byzantine mode. `to` is the index of the wanted set, and `index` is the current commit. All changes must be flushed
   * to the store first.
   *
   * The first call begins the switch, and each later call hashes one more page of at most `records` records. If a switch has begun
   * and `to` is the old set, the call cancels the switch instead.
   *
   * Returns true if the switch has begun, was cancelled or has ended. The caller must then open the state again, because the
   * hashes that it has cached are no longer of the right kind.
   */
  move(index: CommitIndex, to: 0 | 1, records: number): boolean {
    const content = this.#content;
    const hasBegun = content instanceof MovingContent;
    if (!hasBegun) {
      this.#write(index, { cursor: FIRST_CURSOR, content: MovingContent.begin(content, this.#digesters[to]) });
      return true;
    }
    const isCancelled = to === this.digester;
    if (isCancelled) {
      this.#write(index, { cursor: undefined, content: content.present.value() });
      return true;
    }
    const range = { ...PAGE, limit: Math.min(records, PAGE.limit), from: content.cursor };
    const page = this.#store.range(range);
    content.pass(page);
    const isLastPage = !isFullPage(page, range);
    this.#write(index, isLastPage ? { digester: to, cursor: undefined, content: content.next.value() } : {});
    return isLastPage;
  }

  /**
   * Switches the digests from the hash functions in use to those of the other mode (crash or Byzantine). It does so within the
   * commit `index`, by hashing all records again, and yields after each page of records. All changes must be flushed to the store
   * first, and the caller must open the state again afterwards.
   */
  *moveAtOnce(index: CommitIndex): Generator<undefined, void> {
    const digester = this.digester === 0 ? 1 : 0;
    const content = this.#digesters[digester].content();
    for (const page of pagesOf(this.#store, FIRST_CURSOR)) {
      for (const [key, value] of page) content.add(content.hash(key, value));
      yield;
    }
    this.#write(index, { digester, cursor: undefined, content: content.value() });
  }

  #write(index: CommitIndex, changes: Partial<DigestsRecord>): void {
    this.#store.commit(index, [[DIGESTS_KEY, packDigests({ ...this.#state(index), ...changes })]]);
  }

  #state(index: CommitIndex): DigestsRecord {
    const content = this.#content;
    const cursor = content instanceof MovingContent ? content.cursor : undefined;
    return { index, running: this.#running, content: content.value(), digester: this.digester, cursor };
  }
}

/**
 * Returns a hash of the store's content that can be updated entry by entry. It starts from the saved hash `value`, or from that
 * of an empty store if `value` is undefined.
 *
 * `digesters` has two sets of hash functions, one for crash mode and one for Byzantine mode, and `digester` is the index of the
 * set to use. If `cursor` is defined, a gradual switch to the other set is in progress, and the result maintains a hash for each
 * set.
 */
export function contentOf(digesters: Digesters, { cursor, digester }: Scheme, value?: ByteString): ContentHash {
  const present = digesters[digester];
  const isMoving = cursor !== undefined;
  return isMoving ? new MovingContent(present, digesters[1 - digester]!, cursor, value) : present.content(value);
}

/**
 * Returns the digest of a state, given the record with that state's hashes. The fast hash function of crash mode gives a shorter
 * digest, so its result cannot be mistaken for a cryptographic one.
 */
export function stateDigest(digesters: Digesters, record: DigestsRecord): Digest {
  return hexDigest(digesters[record.digester].digest(packDigests(record)));
}

export function packDigests({ index, running, content, digester, cursor = "" }: DigestsRecord): ByteString {
  return varint(index) + sized(running) + sized(content) + varint(digester) + sized(cursor);
}

/** Decodes the record with the hashes of the state. If there is no record, returns the hashes of an empty state. */
export function readDigests(record: ByteString | undefined, [first]: Digesters): DigestsRecord {
  if (record === undefined)
    return { index: 0, running: first.digest(""), content: first.content().value(), digester: 0, cursor: undefined };
  const from = new Unpacker(record);
  const index = from.varint();
  const running = from.sized();
  const content = from.sized();
  return { index, running, content, digester: from.varint() === 0 ? 0 : 1, cursor: from.sized() || undefined };
}
