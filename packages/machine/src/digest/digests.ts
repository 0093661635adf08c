// The digests of the state. The running digest chains the log and the results of each commit. The content hash covers all
// records and verifies snapshots; it is updated when changed records go to the store. Their record is not part of the
// content hash.
import type { ApplyContext, CommitIndex, Digest } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { sized, Unpacker, varint } from "../bytes/packing.ts";
import { packReply } from "../reply/pack-reply.ts";
import type { Reply } from "../reply/reply.ts";
import type { Store, Write } from "../store/store.ts";
import { type ContentHash, type Digester, type EntryHash, hexDigest } from "./digester.ts";

export const DIGESTS_KEY = "d";

interface DigestsRecord {
  /** The commit that wrote the record. */
  readonly index: CommitIndex;
  readonly running: ByteString;
  readonly content: ByteString;
}

export class Digests {
  readonly #digester: Digester;
  readonly #content: ContentHash;
  #running: ByteString;

  constructor(store: Store, digester: Digester) {
    this.#digester = digester;
    const { running, content } = readDigests(store.get(DIGESTS_KEY), digester);
    this.#running = running;
    this.#content = digester.content(content);
  }

  /** The digest of the log and of all results so far. */
  get running(): ByteString {
    return this.#running;
  }

  add({ index, time, chainDigest }: ApplyContext, replies: readonly (readonly Reply[])[]): void {
    let results = this.#running + varint(index) + varint(time) + sized(chainDigest);
    for (const group of replies) for (const reply of group) results += packReply(reply);
    this.#running = this.#digester.digest(results);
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
    return stateDigest(this.#digester, this.#state(index));
  }

  /** The record with the digests after a commit. */
  record(index: CommitIndex): Write {
    return [DIGESTS_KEY, packDigests(this.#state(index))];
  }

  #state(index: CommitIndex): DigestsRecord {
    return { index, running: this.#running, content: this.#content.value() };
  }
}

export function stateDigest(digester: Digester, record: DigestsRecord): Digest {
  return hexDigest(digester.digest(packDigests(record)));
}

export function packDigests({ index, running, content }: DigestsRecord): ByteString {
  return varint(index) + sized(running) + sized(content);
}

/** The hashes in a record, or those of an empty state. */
export function readDigests(record: ByteString | undefined, digester: Digester): DigestsRecord {
  if (record === undefined) return { index: 0, running: digester.digest(""), content: digester.content().value() };
  const unpacker = new Unpacker(record);
  return { index: unpacker.varint(), running: unpacker.sized(), content: unpacker.sized() };
}
