// The hash chain of the commands that have asked for a receipt. The state keeps its newest entries. If one user has more than its
// share of the space, that user's entries are removed first, so the kept entries can have gaps.
//
//   b              number of the last entry, and the weight of the kept entries
//   l number       head before the entry, hash of the entry, head after it, its weight, and the id of its user
//   e number       the entry
//   q user number  marks a kept entry of the user
//   u user         the weight of the user's entries
//   h user         marks a user with more than its share

import { sha256 } from "@noble/hashes/sha2.js";
import { CHAIN_HASH_BYTES, type Chain, type ChainLink, headInput, leafInput } from "@quorate/core";
import type { Records } from "../../accounts/records.ts";
import { type ByteString, byteString, bytesOf } from "../../base/byte-string.ts";
import { endOf } from "../../base/layout.ts";
import { readU48, Unpacker, u48, varint } from "../../base/packing.ts";
import type { KernelContext } from "../../run/kernel-context.ts";

const BOUNDS_KEY = "b";
const LINKS = "l";
const HEAVY_USERS = "h";
const queueOf = (userId: number): ByteString => `q${u48(userId)}`;
const linkKey = (number: number): ByteString => LINKS + u48(number);
const entryKey = (number: number): ByteString => `e${u48(number)}`;

export const ENTRY_BYTES_MAX: number = 256 * 1024;
/**
 * The minimum size, in bytes, that is counted for a receipt entry against the size limit of all entries. Because of this minimum,
 * making room for even the largest new entry removes at most 256 old entries.
 */
const WEIGHT_MIN = 1024;
const WEIGHT_MAX = 64 * 1024 * 1024;
/**
 * One user's share, in bytes, of the space that the state has for the entries from which receipts are made. A user may exceed it
 * while there is room. When old entries must be removed, those of users that exceed this share are removed first.
 */
const USER_SHARE = WEIGHT_MAX / 4;

export class Receipts implements Chain {
  readonly #records: Records;

  constructor(context: KernelContext) {
    this.#records = context.records({ name: "receipts" });
  }

  get #bounds(): { last: number; weight: number } {
    const record = this.#records.peek(BOUNDS_KEY);
    if (record === undefined) return { last: 0, weight: 0 };
    const from = new Unpacker(record);
    return { last: from.varint(), weight: from.varint() };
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

  /**
   * Returns the id of the user whose command has created the entry with this number in the hash chain of receipts. The id is
   * stored separately, because the entry has only the user's name, and a later user may have the same name.
   */
  userIdOf(number: number): number {
    const from = new Unpacker(this.#records.get(linkKey(number))!, 3 * CHAIN_HASH_BYTES);
    from.varint();
    return from.varint();
  }

  /**
   * Appends an entry to the hash chain of receipts, and removes old entries to make room. The entry must begin with its own
   * number, which is `length + 1`.
   */
  append(entry: ByteString, userId: number): void {
    const records = this.#records;
    let { last, weight } = this.#bounds;
    const previous = this.link(last)?.head ?? new Uint8Array(CHAIN_HASH_BYTES);
    const leaf = sha256(leafInput(bytesOf(entry)));
    const added = Math.max(WEIGHT_MIN, entry.length);
    while (weight + added > WEIGHT_MAX) weight -= this.#removeOldest();
    records.put(
      linkKey(++last),
      [previous, leaf, sha256(headInput(previous, leaf))].map(byteString).join("") + varint(added) + varint(userId),
    );
    records.put(entryKey(last), entry);
    records.put(queueOf(userId) + u48(last), "");
    this.#count(userId, added);
    records.put(BOUNDS_KEY, varint(last) + varint(weight + added));
  }

  /**
   * Removes one receipt entry to make room: the oldest entry of a user that has more than its share of the space, or else the
   * oldest of all. Returns the space that this frees.
   */
  #removeOldest(): number {
    const records = this.#records;
    const heavy = this.#firstAfter(HEAVY_USERS);
    const number = this.#firstAfter(heavy === undefined ? LINKS : queueOf(heavy))!;
    const from = new Unpacker(records.get(linkKey(number))!, 3 * CHAIN_HASH_BYTES);
    const weight = from.varint();
    const userId = from.varint();
    for (const key of [linkKey(number), entryKey(number), queueOf(userId) + u48(number)]) records.delete(key);
    this.#count(userId, -weight);
    return weight;
  }

  /**
   * Returns the 48-bit number that follows `prefix` in the first record key with this prefix, or undefined if there is no such
   * key.
   */
  #firstAfter(prefix: ByteString): number | undefined {
    const [first] = this.#records.range({ from: prefix, to: endOf(prefix), limit: 1 });
    return first && readU48(first[0], prefix.length);
  }

  #count(userId: number, added: number): void {
    const records = this.#records;
    const key = `u${u48(userId)}`;
    const mark = HEAVY_USERS + u48(userId);
    const before = new Unpacker(records.peek(key) ?? varint(0)).varint();
    const after = before + added;
    if (after === 0) records.delete(key);
    else records.put(key, varint(after));
    if (before <= USER_SHARE && after > USER_SHARE) records.put(mark, "");
    if (before > USER_SHARE && after <= USER_SHARE) records.delete(mark);
  }
}
