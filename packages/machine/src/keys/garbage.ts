// Deletes large collections and values gradually. A command adds one entry to the garbage list. Each commit then deletes a
// limited number of records. The limit depends only on the log, so all replicas delete the same records in the same commit.

import { invariant, type Millis } from "@quorate/core";
import { keyDeadlinesPrefix } from "../accounts/deadlines.ts";
import type { Meta } from "../accounts/meta.ts";
import { countRecord } from "../accounts/records.ts";
import type { UsageTable } from "../accounts/usage.ts";
import type { ByteString } from "../base/byte-string.ts";
import { endOf, GARBAGE_PAUSE_KEY, garbageKey, HEADER } from "../base/layout.ts";
import { readU48, sized, Unpacker, u48, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import { isFullPage } from "../store/store.ts";
import { nodeKey } from "./counted-index.ts";
import { unpackInner } from "./tree-node.ts";

interface PrefixItem {
  /**
   * What to delete. `prefix`: all records with the prefix. `keyspace`: all keys of a database that FLUSHDB or FLUSHALL has
   * emptied, whose records have the prefix, together with their values, and then their deadlines.
   */
  readonly kind: "prefix" | "keyspace";
  readonly prefix: ByteString;
  /** If the deleted keys belonged to a tenant, the number of that tenant's database. It is used only if `kind` is `keyspace`. */
  readonly tenant?: number;
  /** The key at which deletion continues. The records before it are already deleted. */
  readonly from?: ByteString;
}

/**
 * An entry of the garbage list that stands for one node of a collection's B+ tree with all nodes below it, or for the record of a
 * large value.
 */
interface SubtreeItem {
  readonly kind: "subtree";
  readonly prefix: ByteString;
  readonly node: number;
  readonly height: number;
}

type Item = PrefixItem | SubtreeItem;

/** The number and size of the garbage records that the current commit may still delete. */
export interface Credit {
  records: number;
  bytes: number;
}

type DropHeader = (storeKey: ByteString, record: ByteString) => void;

const PAGE = 64;
const PAGE_BYTES = 1024 * 1024;
/**
 * The bytes of garbage (records of removed keys that still wait for their deletion) that any commit may delete. A commit may also
 * delete as many further bytes as its commands have written.
 */
const COMMIT_BYTES = 1024 * 1024;
/**
 * The number of bytes by which a commit may exceed its limit for deleting garbage without causing a pause. A commit can exceed
 * the limit because a large record is deleted as a whole. After a greater excess, the deletion of garbage pauses for a while, so
 * that commands do not have to wait for one such slow commit after the other.
 */
const EXCESS_BYTES_MAX = 2 * 1024 * 1024;
const PAUSED_BYTES_PER_MS = 32 * 1024;

export class Garbage {
  readonly #batch: Batch;
  readonly #meta: Meta;
  readonly #usage: UsageTable;
  readonly #dropHeader: DropHeader;

  /**
   * Creates the garbage list, which is the queue of data that is deleted gradually in the background. `dropHeader` is called for
   * each key of an emptied database, and must remove the key's record and its collection.
   */
  constructor(batch: Batch, meta: Meta, usage: UsageTable, dropHeader: DropHeader) {
    this.#usage = usage;
    this.#batch = batch;
    this.#meta = meta;
    this.#dropHeader = dropHeader;
  }

  add(item: Item): void {
    this.#batch.put(garbageKey(this.#meta.garbageNext++), packItem(item));
  }

  get empty(): boolean {
    return this.#meta.garbageFirst === this.#meta.garbageNext;
  }

  /**
   * The log time at which the deletion of garbage is next due, so that it needs a commit even if there are no commands;
   * `Infinity` if there is no garbage.
   */
  get dueAt(): Millis {
    if (this.empty) return Number.POSITIVE_INFINITY;
    const pause = this.#batch.peek(GARBAGE_PAUSE_KEY);
    return pause === undefined ? 0 : readU48(pause, 0);
  }

  /**
   * Begins this commit's background deletion of garbage, which is the data of removed keys and collections. Returns how many
   * records and bytes the commit may delete, or undefined if it deletes nothing. The bytes are limited too, because the next
   * flush has to read and hash each deleted record to update the digests.
   */
  begin(records: number, writtenBytes: number): Credit | undefined {
    const { dueAt } = this;
    if (this.empty || (dueAt > this.#meta.time && writtenBytes < COMMIT_BYTES)) return undefined;
    if (dueAt > 0) this.#batch.delete(GARBAGE_PAUSE_KEY);
    return { records, bytes: COMMIT_BYTES + writtenBytes };
  }

  continues(left: Credit): boolean {
    return left.records > 0 && left.bytes > 0 && !this.empty;
  }

  /**
   * Takes the oldest entry of the garbage list, the queue of data that is deleted in the background, and deletes a part of that
   * entry's data. `left` is the number of records and bytes that this commit may still delete; the method subtracts what it has
   * deleted.
   */
  reclaim(left: Credit): void {
    const key = garbageKey(this.#meta.garbageFirst);
    const record = this.#batch.get(key);
    invariant(record !== undefined, "the garbage list has a hole");
    const item = unpackItem(record);
    const rest = item.kind === "subtree" ? this.#unfold(item, left) : this.#deletePage(item, left);
    if (rest !== undefined) this.#batch.put(key, packItem(rest));
    else {
      this.#batch.delete(key);
      this.#meta.garbageFirst++;
      left.records--;
    }
  }

  end(left: Credit): void {
    if (-left.bytes > EXCESS_BYTES_MAX && !this.empty)
      this.#batch.put(GARBAGE_PAUSE_KEY, u48(this.#meta.time + Math.ceil(-left.bytes / PAUSED_BYTES_PER_MS)));
  }

  /**
   * Deletes one page of the records with a prefix. Returns the entry of the garbage list for the remaining records, or undefined
   * if there are none.
   */
  #deletePage(item: PrefixItem, left: Credit): Item | undefined {
    const { kind, prefix, from = prefix, tenant = 0 } = item;
    const range = { from, to: endOf(prefix), limit: Math.min(PAGE, left.records), bytesMax: PAGE_BYTES };
    const page = this.#batch.range(range);
    for (const [key, record] of page) {
      if (kind === "keyspace") this.#dropHeader(key, record);
      else this.#batch.delete(key);
      countRecord(this.#usage, key, record, -1);
      left.bytes -= record.length;
    }
    left.records -= page.length;
    if (isFullPage(page, range)) return { ...item, from: `${page.at(-1)![0]}\0` };
    if (kind === "prefix") return undefined;
    return { kind: "prefix", prefix: keyDeadlinesPrefix(tenant, readU48(prefix, HEADER.length)) };
  }

  /**
   * Deletes one node of a removed B+ tree, and adds its children to the list of garbage that is still to be deleted. The node may
   * already be gone, because another item of that list may have deleted all nodes of the same collection.
   */
  #unfold({ prefix, node, height }: SubtreeItem, left: Credit): undefined {
    const key = nodeKey(prefix, node);
    const record = this.#batch.get(key);
    if (record === undefined) return;
    this.#batch.delete(key);
    left.bytes -= record.length;
    if (height === 0) return;
    const { ids, counts } = unpackInner(record);
    for (const [slot, child] of ids.entries()) {
      // A leaf with several entries is small. The count of the last child may be out of date.
      if (height === 1 && counts[slot]! > 1 && slot < ids.length - 1) {
        this.#batch.delete(nodeKey(prefix, child));
        left.records--;
      } else this.add({ kind: "subtree", prefix, node: child, height: height - 1 });
    }
  }
}

function packItem(item: Item): ByteString {
  if (item.kind === "subtree") return `s${sized(item.prefix)}${varint(item.node)}${varint(item.height)}`;
  return (item.kind === "prefix" ? "p" : "k") + sized(item.prefix) + varint(item.tenant ?? 0) + (item.from ?? "");
}

function unpackItem(record: ByteString): Item {
  const unpacker = new Unpacker(record, 1);
  const prefix = unpacker.sized();
  const tag = record[0];
  if (tag === "s") return { kind: "subtree", prefix, node: unpacker.varint(), height: unpacker.varint() };
  return {
    kind: tag === "p" ? "prefix" : "keyspace",
    prefix,
    tenant: unpacker.varint(),
    from: unpacker.rest() || prefix,
  };
}
