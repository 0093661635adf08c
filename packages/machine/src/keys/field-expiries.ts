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

/** The part of a hash's header. Times are log time. */
export interface ExpiriesState {
  readonly tree: TreeState;
  /** The earliest expiry of a field; 0: none. */
  readonly first: Millis;
  /** When the hash loses its last field; 0 if a field has no expiry. */
  readonly last: Millis;
}

const FIELD_AT = 7;

/** Fields are keys of the hash's first tree. */
export class FieldExpiries {
  readonly #tree: CountedIndex;

  constructor(tree: CountedIndex) {
    this.#tree = tree;
  }

  /** The number of fields with an expiry. */
  get size(): number {
    return this.#tree.size / 2;
  }

  /** The fields whose expiry has changed since the last call, if the tree keeps its edits. */
  takeEdited(): readonly ByteString[] {
    const edits = this.#tree.edits?.splice(0) ?? [];
    return edits.flatMap((edit) => (edit.kind === "key" && edit.key[0] === "f" ? [edit.key.slice(1)] : []));
  }

  /** 0: never. */
  get(field: ByteString): Millis {
    const at = this.#tree.get(`f${field}`);
    return at === undefined ? 0 : readU48(at, 0);
  }

  /** Each field may occur once. */
  setAll(expiries: Iterable<readonly [field: ByteString, at: Millis]>): void {
    const entries: TreeEntry[] = [];
    for (const [field, at] of expiries) {
      const before = this.get(field);
      if (before !== 0) this.#tree.delete(timeKey(before, field));
      entries.push([`f${field}`, u48(at)], [timeKey(at, field), ""]);
    }
    this.#tree.putAll(entries);
  }

  /** Returns the expiry that the field had. */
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

  /** The earliest of these fields. */
  firstDue(time: Millis): ByteString | undefined {
    const [key] = this.#tree.at(this.size) ?? [];
    return key !== undefined && readU48(key, 1) <= time ? key.slice(FIELD_AT) : undefined;
  }

  /** The expiry with this rank, from the earliest; 0 if there are fewer. */
  at(rank: number): Millis {
    return rank < this.size ? readU48(this.#tree.at(this.size + rank)![0], 1) : 0;
  }

  /** `fields` is the size of the hash. */
  save(fields: number): ExpiriesState {
    return { first: this.at(0), last: this.size === fields ? this.at(fields - 1) : 0, tree: this.#tree.save() };
  }
}

const timeKey = (at: Millis, field: ByteString): ByteString => `t${u48(at)}${field}`;
