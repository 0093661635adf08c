// Deletes large collections and values in steps. A command adds one entry to the garbage list. Each commit then deletes a limited
// number of records. The limit depends only on the log, so all replicas delete the same records in the same commit.

import { invariant, type Millis } from "@quorate/core";
import type { Meta } from "../accounts/meta.ts";
import { countRecord } from "../accounts/records.ts";
import type { UsageTable } from "../accounts/usage.ts";
import type { ByteString } from "../base/byte-string.ts";
import { endOf, GARBAGE_PAUSE_KEY, garbageKey } from "../base/layout.ts";
import { readU48, sized, Unpacker, u48, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import { isFullPage } from "../store/store.ts";
import { nodeKey } from "./counted-index.ts";
import { unpackInner } from "./tree-node.ts";

interface PrefixItem {
  /** All records with the prefix; or all headers with the prefix, and what they own. */
  readonly kind: "prefix" | "keyspace";
  readonly prefix: ByteString;
  /** Of a keyspace: the database of its tenant, if it has one. */
  readonly tenant?: number;
  /** The records before this key are deleted. */
  readonly from?: ByteString;
}

/** A subtree of a counted index, or a large value. */
interface SubtreeItem {
  readonly kind: "subtree";
  readonly prefix: ByteString;
  readonly node: number;
  readonly height: number;
}

type Item = PrefixItem | SubtreeItem;

/** What the current commit may still delete. */
export interface Credit {
  records: number;
  bytes: number;
}

type DropHeader = (storeKey: ByteString, record: ByteString, tenant: number) => void;

const PAGE = 64;
const PAGE_BYTES = 1024 * 1024;
/** Size of the garbage that a commit deletes, besides the size that its commands wrote. */
const COMMIT_BYTES = 1024 * 1024;
/** A large record exceeds that size. The list then pauses, so that commands do not wait behind one such commit after the other. */
const EXCESS_BYTES_MAX = 2 * 1024 * 1024;
const PAUSED_BYTES_PER_MS = 32 * 1024;

export class Garbage {
  readonly #batch: Batch;
  readonly #meta: Meta;
  readonly #usage: UsageTable;
  readonly #dropHeader: DropHeader;

  /** `dropHeader` removes the header of a deleted key, its deadline and its collection. */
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

  /** Log time from which a commit without commands deletes garbage; `Infinity` if there is none. */
  get dueAt(): Millis {
    if (this.empty) return Number.POSITIVE_INFINITY;
    const pause = this.#batch.peek(GARBAGE_PAUSE_KEY);
    return pause === undefined ? 0 : readU48(pause, 0);
  }

  /**
   * The credit of a commit; undefined if it deletes nothing. The size of the records has a limit too, because a flush has to read
   * and hash them.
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

  /** Deletes some records of the first entry. */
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

  /** Returns the entry for the remaining records, if there may be some. */
  #deletePage(item: PrefixItem, left: Credit): Item | undefined {
    const { kind, prefix, from = prefix, tenant = 0 } = item;
    const range = { from, to: endOf(prefix), limit: Math.min(PAGE, left.records), bytesMax: PAGE_BYTES };
    const page = this.#batch.range(range);
    for (const [key, record] of page) {
      if (kind === "keyspace") this.#dropHeader(key, record, tenant);
      else this.#batch.delete(key);
      countRecord(this.#usage, key, record, -1);
      left.bytes -= record.length;
    }
    left.records -= page.length;
    return isFullPage(page, range) ? { ...item, from: `${page.at(-1)![0]}\0` } : undefined;
  }

  /**
   * Deletes one node and adds its children to the list. The node may be missing, because its whole generation may have
   * been deleted before.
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
