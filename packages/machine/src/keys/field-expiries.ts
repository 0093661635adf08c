// The expiries of the fields of a hash: a second tree, which the hash gets with its first expiry. It has two entries for a field:
//
//   f field         the expiry
//   t expiry field
//
// The tree counts its entries, so the number of expired fields takes O(log n), however many of them wait for their removal.
import type { Millis } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { readU48, u48 } from "../base/packing.ts";
import type { CountedIndex, TreeEntry, TreeState } from "./counted-index.ts";

/** The part of a hash's header that describes the expiries of its fields. Times are log time. */
export interface ExpiriesState {
  readonly tree: TreeState;
  /** The earliest expiry of a field; 0: none. */
  readonly first: Millis;
  /** The time at which the last field of the hash expires; 0 if any field has no expiry. */
  readonly last: Millis;
}

const FIELD_AT = 7;

/**
 * The expiry times of the fields of one hash. The methods take a field in the encoded form under which the hash stores it (the
 * result of `memberKey`), not as the name that the client sent.
 */
export class FieldExpiries {
  readonly #tree: CountedIndex;

  constructor(tree: CountedIndex) {
    this.#tree = tree;
  }

  /** The number of fields with an expiry. */
  get size(): number {
    return this.#tree.size / 2;
  }

  /**
   * Returns the fields whose expiry has changed since the last call. The result is empty unless the underlying tree records its
   * changes, which it does if the database has a feed.
   */
  takeEdited(): readonly ByteString[] {
    const edits = this.#tree.edits?.splice(0) ?? [];
    return edits.flatMap((edit) => (edit.kind === "key" && edit.key[0] === "f" ? [edit.key.slice(1)] : []));
  }

  /** Returns the expiry of a field; 0 if it never expires. */
  get(field: ByteString): Millis {
    const at = this.#tree.get(`f${field}`);
    return at === undefined ? 0 : readU48(at, 0);
  }

  /** Sets the expiries of several fields. Each field may occur only once. */
  setAll(expiries: Iterable<readonly [field: ByteString, at: Millis]>): void {
    const entries: TreeEntry[] = [];
    for (const [field, at] of expiries) {
      const before = this.get(field);
      if (before !== 0) this.#tree.delete(timeKey(before, field));
      entries.push([`f${field}`, u48(at)], [timeKey(at, field), ""]);
    }
    this.#tree.putAll(entries);
  }

  /** Removes the expiry of a field, and returns it; 0 if the field had none. */
  delete(field: ByteString): Millis {
    const at = this.get(field);
    if (at === 0) return 0;
    this.#tree.delete(`f${field}`);
    this.#tree.delete(timeKey(at, field));
    return at;
  }

  /** The number of fields that have expired at this time. */
  countDue(time: Millis): number {
    return this.#tree.rank(timeKey(time + 1, "")) - this.size;
  }

  /** Returns the field with the earliest expiry, if it has expired at this time. */
  firstDue(time: Millis): ByteString | undefined {
    const [key] = this.#tree.at(this.size) ?? [];
    return key !== undefined && readU48(key, 1) <= time ? key.slice(FIELD_AT) : undefined;
  }

  /**
   * Returns the expiry time at the position `rank` in the sorted list of all fields' expiry times, where 0 is the earliest.
   * Returns 0 if there is no such position.
   */
  at(rank: number): Millis {
    return rank < this.size ? readU48(this.#tree.at(this.size + rank)![0], 1) : 0;
  }

  /**
   * Saves the tree of expiry times, and returns the summary that is stored in the record of the hash's key. `fields` is the
   * number of fields in the hash.
   */
  save(fields: number): ExpiriesState {
    const first = this.at(0);
    const last = this.size === fields ? this.at(fields - 1) : 0;
    // A module can see the order of the properties, so it must be that of a decoded header.
    return { tree: this.#tree.save(), first, last };
  }
}

const timeKey = (at: Millis, field: ByteString): ByteString => `t${u48(at)}${field}`;
