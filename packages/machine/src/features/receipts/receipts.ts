// The hash chain of the commands that have asked for a receipt. The state keeps its newest entries.
//
//   b            numbers of the first and the last entry, and the weight of the entries between them
//   l number     head before the entry, hash of the entry, head after it, its weight, and the id of its user
//   e number     the entry

import { sha256 } from "@noble/hashes/sha2.js";
import { CHAIN_HASH_BYTES, type Chain, type ChainLink, headInput, leafInput } from "@quorate/core";
import type { Records } from "../../accounts/records.ts";
import { type ByteString, byteString, bytesOf } from "../../base/byte-string.ts";
import { Unpacker, u48, varint } from "../../base/packing.ts";
import type { KernelContext } from "../../run/kernel-context.ts";

const BOUNDS_KEY = "b";
const linkKey = (number: number): ByteString => `l${u48(number)}`;
const entryKey = (number: number): ByteString => `e${u48(number)}`;

export const ENTRY_BYTES_MAX: number = 256 * 1024;
/** A short entry counts so much. So a new entry displaces at most 256 old ones. */
const WEIGHT_MIN = 1024;
const WEIGHT_MAX = 64 * 1024 * 1024;

export class Receipts implements Chain {
  readonly #records: Records;

  constructor(context: KernelContext) {
    this.#records = context.records({ name: "receipts" });
  }

  get #bounds(): { first: number; last: number; weight: number } {
    const record = this.#records.peek(BOUNDS_KEY);
    if (record === undefined) return { first: 1, last: 0, weight: 0 };
    const from = new Unpacker(record);
    return { first: from.varint(), last: from.varint(), weight: from.varint() };
  }

  get length(): number {
    return this.#bounds.last;
  }

  link(number: number): ChainLink | undefined {
    const record = number > this.length ? undefined : this.#records.peek(linkKey(number));
    if (record === undefined) return undefined;
    const hash = (at: number): Uint8Array => bytesOf(record.slice(at * CHAIN_HASH_BYTES, (at + 1) * CHAIN_HASH_BYTES));
    return { previous: hash(0), leaf: hash(1), head: hash(2) };
  }

  entry(number: number): ByteString | undefined {
    return this.#records.get(entryKey(number));
  }

  /** An entry has only the name of its user, and a later user may have the same name. */
  userIdOf(number: number): number {
    const from = new Unpacker(this.#records.get(linkKey(number))!, 3 * CHAIN_HASH_BYTES);
    from.varint();
    return from.varint();
  }

  /** The entry must begin with the number `length + 1`. */
  append(entry: ByteString, userId: number): void {
    const records = this.#records;
    let { first, last, weight } = this.#bounds;
    const previous = this.link(last)?.head ?? new Uint8Array(CHAIN_HASH_BYTES);
    const leaf = sha256(leafInput(bytesOf(entry)));
    const added = Math.max(WEIGHT_MIN, entry.length);
    records.put(
      linkKey(++last),
      [previous, leaf, sha256(headInput(previous, leaf))].map(byteString).join("") + varint(added) + varint(userId),
    );
    records.put(entryKey(last), entry);
    for (weight += added; weight > WEIGHT_MAX; first++) {
      weight -= new Unpacker(records.get(linkKey(first))!, 3 * CHAIN_HASH_BYTES).varint();
      records.delete(linkKey(first));
      records.delete(entryKey(first));
    }
    records.put(BOUNDS_KEY, varint(first) + varint(last) + varint(weight));
  }
}
