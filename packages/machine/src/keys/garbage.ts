// Deletes large collections and values gradually. A command adds one entry to the garbage list. Background work then deletes the
// records.

import { invariant, type Millis } from "@quorate/core";
import type { Budget } from "../accounts/budget.ts";
import { keyDeadlinesPrefix } from "../accounts/deadlines.ts";
import type { Meta } from "../accounts/meta.ts";
import { countRecord } from "../accounts/records.ts";
import type { UsageTable } from "../accounts/usage.ts";
import type { ByteString } from "../base/byte-string.ts";
import { endOf, GARBAGE_PAUSE_KEY, garbageKey, HEADER } from "../base/layout.ts";
import { readU48, sized, Unpacker, u48, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import { isFullPage } from "../store/store.ts";
import { nodeKey } from "./node-keys.ts";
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

/** The size of the records that a turn has deleted, and the entry of the garbage list for the remaining ones, if there are any. */
interface Deleted {
  readonly bytes: number;
  readonly rest?: Item;
}

type DropHeader = (storeKey: ByteString, record: ByteString) => void;

const PAGE = 64;
const PAGE_BYTES = 1024 * 1024;
/**
 * The steps for each deleted record, in addition to those of the deletion itself, and the bytes of its value that cost one step.
 * They pay for the next flush, which has to read and hash the record to update the digests.
 */
const RECORD_STEPS = 56;
const BYTES_PER_STEP = 24;
/** The steps of a small record, including those of reading and deleting it. */
const STEPS_PER_RECORD = 70;
/**
 * The number of bytes by which a turn may exceed its steps without causing a pause. It can exceed them because a large record is
 * deleted as a whole. After a greater excess, the deletion of garbage pauses for a while, so that commands do not have to wait for
 * one such slow commit after the other.
 */
const EXCESS_BYTES_MAX = 2 * 1024 * 1024;
const PAUSED_BYTES_PER_MS = 32 * 1024;

export class Garbage {
  readonly #batch: Batch;
  readonly #budget: Budget;
  readonly #meta: Meta;
  readonly #usage: UsageTable;
  readonly #dropHeader: DropHeader;

  /**
   * Creates the garbage list, which is the queue of data that is deleted gradually in the background. `dropHeader` is called for
   * each key of an emptied database, and must remove the key's record and its collection.
   */
  constructor(batch: Batch, budget: Budget, meta: Meta, usage: UsageTable, dropHeader: DropHeader) {
    this.#budget = budget;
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

  /** Whether there is garbage to delete now. A commit that writes much ignores the pause, so that the deletion keeps up. */
  get isDue(): boolean {
    return !this.empty && (this.dueAt <= this.#meta.time || this.#budget.writtenBytes >= PAGE_BYTES);
  }

  /** Deletes a part of the data of the oldest entry of the garbage list, with about `stepsMax` steps. */
  reclaim(stepsMax: number): void {
    const key = garbageKey(this.#meta.garbageFirst);
    const record = this.#batch.get(key);
    invariant(record !== undefined, "the garbage list has a hole");
    const item = unpackItem(record);
    const { bytes, rest } = item.kind === "subtree" ? this.#unfold(item) : this.#deletePage(item, stepsMax);
    this.#budget.chargeScan(bytes, BYTES_PER_STEP);
    if (rest !== undefined) this.#batch.put(key, packItem(rest));
    else {
      this.#batch.delete(key);
      this.#meta.garbageFirst++;
    }
    const excess = bytes - stepsMax * BYTES_PER_STEP;
    if (excess > EXCESS_BYTES_MAX && !this.empty)
      this.#batch.put(GARBAGE_PAUSE_KEY, u48(this.#meta.time + Math.ceil(excess / PAUSED_BYTES_PER_MS)));
    else if (this.#batch.peek(GARBAGE_PAUSE_KEY) !== undefined) this.#batch.delete(GARBAGE_PAUSE_KEY);
  }

  #deletePage(item: PrefixItem, stepsMax: number): Deleted {
    const { kind, prefix, from = prefix, tenant = 0 } = item;
    const limit = Math.min(PAGE, Math.ceil(stepsMax / STEPS_PER_RECORD));
    const range = { from, to: endOf(prefix), limit, bytesMax: Math.min(PAGE_BYTES, stepsMax * BYTES_PER_STEP) };
    const page = this.#batch.range(range);
    let bytes = 0;
    for (const [key, record] of page) {
      if (kind === "keyspace") this.#dropHeader(key, record);
      else this.#batch.delete(key);
      countRecord(this.#usage, key, record, -1);
      bytes += record.length;
    }
    this.#budget.step(RECORD_STEPS * page.length);
    if (isFullPage(page, range)) return { bytes, rest: { ...item, from: `${page.at(-1)![0]}\0` } };
    if (kind === "prefix") return { bytes };
    return { bytes, rest: { kind: "prefix", prefix: keyDeadlinesPrefix(tenant, readU48(prefix, HEADER.length)) } };
  }

  /**
   * Deletes one node of a removed B+ tree, and adds its children to the list of garbage that is still to be deleted. The node may
   * already be gone, because another item of that list may have deleted all nodes of the same collection.
   */
  #unfold({ prefix, node, height }: SubtreeItem): Deleted {
    const key = nodeKey(prefix, node);
    const record = this.#batch.get(key);
    if (record === undefined) return { bytes: 0 };
    this.#batch.delete(key);
    this.#budget.step(RECORD_STEPS);
    if (height === 0) return { bytes: record.length };
    const { ids, counts } = unpackInner(record);
    for (const [slot, child] of ids.entries()) {
      // A leaf with several entries is small. The count of the last child may be out of date.
      if (height === 1 && counts[slot]! > 1 && slot < ids.length - 1) {
        this.#batch.delete(nodeKey(prefix, child));
        this.#budget.step(RECORD_STEPS);
      } else this.add({ kind: "subtree", prefix, node: child, height: height - 1 });
    }
    return { bytes: record.length };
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
