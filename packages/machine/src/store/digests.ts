// The digests of the state. The running digest chains the log and the results of each commit. The content hash covers all
// records and verifies snapshots; it is updated when changed records go to the store. Their record is not part of the
// content hash.
//
// A cluster that changes its fault model changes its digester. Each commit then hashes a page of records with the other digester,
// so no commit takes long. The old digester counts until the last page. A cluster in crash mode also changes to the cryptographic
// digester for the commit that removes a key, and changes back afterwards (features/members/key-removal.ts).
import type { ApplyContext, CommitIndex, Digest } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { packReply } from "../base/pack-reply.ts";
import { sized, Unpacker, varint } from "../base/packing.ts";
import type { Reply } from "../base/reply.ts";
import { type ContentHash, type Digester, type EntryHash, hexDigest } from "./digester.ts";
import { MovingContent } from "./moving-content.ts";
import { isFullPage, pagesOf, type Store, type Write } from "./store.ts";

/** The first key, because the record says how the other records are hashed. */
export const DIGESTS_KEY = "!";
const FIRST_CURSOR = `${DIGESTS_KEY}\0`;

/** The digester with which the cluster starts, and that of the other fault model. */
export type Digesters = readonly [Digester, Digester];

/** Which digester is in use. During a change, the other one has hashed the records below `cursor`. */
interface Scheme {
  readonly digester: 0 | 1;
  readonly cursor: ByteString | undefined;
}

export interface DigestsRecord extends Scheme {
  /** The commit that wrote the record. */
  readonly index: CommitIndex;
  readonly running: ByteString;
  readonly content: ByteString;
}

/** One commit hashes so much with the other digester. */
const PAGE = { limit: 1024, bytesMax: 1024 * 1024 };

export class Digests {
  readonly #digesters: Digesters;
  readonly #store: Store;
  readonly #content: ContentHash;
  /** The digester in use. */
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

  get isMoving(): boolean {
    return this.#content instanceof MovingContent;
  }

  /** `counts` is empty except in tests. */
  add({ index, time, chainDigest }: ApplyContext, replies: readonly (readonly Reply[])[], counts: string): void {
    let results = this.#running + varint(index) + varint(time) + sized(chainDigest);
    for (const group of replies) for (const reply of group) results += packReply(reply);
    this.#running = this.#digesters[this.digester].digest(results + counts);
  }

  /** The hash of a record of the store; undefined if there is none. */
  hash(key: ByteString, record: ByteString | undefined): EntryHash | undefined {
    return record === undefined ? undefined : this.#content.hash(key, record);
  }

  /** A record of the store changes. */
  replace(before: EntryHash | undefined, now: EntryHash | undefined): void {
    if (before !== undefined) this.#content.remove(before);
    if (now !== undefined) this.#content.add(now);
  }

  /** The digest that replicas compare. It covers the commit index and both hashes. */
  digest(index: CommitIndex): Digest {
    return stateDigest(this.#digesters, this.#state(index));
  }

  /** The record with the digests after a commit. */
  record(index: CommitIndex): Write {
    return [DIGESTS_KEY, packDigests(this.#state(index))];
  }

  /**
   * Takes the next step towards this digester. The store must have all changes. Returns whether the state must be opened again,
   * because the hashes that it has kept are of another kind.
   */
  move(index: CommitIndex, to: 0 | 1): boolean {
    const content = this.#content;
    if (!(content instanceof MovingContent)) {
      this.#write(index, { cursor: FIRST_CURSOR, content: MovingContent.begin(content, this.#digesters[to]) });
      return true;
    }
    if (to === this.digester) {
      this.#write(index, { cursor: undefined, content: content.present.value() });
      return true;
    }
    const range = { ...PAGE, from: content.cursor };
    const page = this.#store.range(range);
    content.pass(page);
    const isDone = !isFullPage(page, range);
    this.#write(index, isDone ? { digester: to, cursor: undefined, content: content.next.value() } : {});
    return isDone;
  }

  /**
   * Completes the change to the other digester within one commit, and pauses after each page. The store must have all changes.
   * The state must be opened again afterwards.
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

/** The content hash with this value; of an empty state if undefined. */
export function contentOf(digesters: Digesters, { cursor, digester }: Scheme, value?: ByteString): ContentHash {
  if (cursor === undefined) return digesters[digester].content(value);
  return new MovingContent(digesters[digester], digesters[1 - digester]!, cursor, value);
}

/** A digest of the fast digester is shorter, so it cannot stand in for a cryptographic one. */
export function stateDigest(digesters: Digesters, record: DigestsRecord): Digest {
  return hexDigest(digesters[record.digester].digest(packDigests(record)));
}

export function packDigests({ index, running, content, digester, cursor = "" }: DigestsRecord): ByteString {
  return varint(index) + sized(running) + sized(content) + varint(digester) + sized(cursor);
}

/** The hashes in a record, or those of an empty state. */
export function readDigests(record: ByteString | undefined, [first]: Digesters): DigestsRecord {
  if (record === undefined)
    return { index: 0, running: first.digest(""), content: first.content().value(), digester: 0, cursor: undefined };
  const from = new Unpacker(record);
  const [index, running, content] = [from.varint(), from.sized(), from.sized()];
  return { index, running, content, digester: from.varint() === 0 ? 0 : 1, cursor: from.sized() || undefined };
}
