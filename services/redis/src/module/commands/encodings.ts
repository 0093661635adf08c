// The forms in which Redis keeps small collections with its default settings. The machine does not have these forms, but programs
// depend on the order that results from them.
import {
  type ByteString,
  type Collection,
  type CountedIndex,
  memberOf,
  parseInt64,
  type TreeEntry,
} from "@quorate/machine";

const LISTPACK_ENTRIES_MAX = 128;
const HASH_LISTPACK_ENTRIES_MAX = 512;
const LISTPACK_ELEMENT_BYTES_MAX = 64;
const LIST_NODE_BYTES_MAX = 8192;
const INTSET_ENTRIES_MAX = 512;

const isShort = (text: ByteString): boolean => text.length <= LISTPACK_ELEMENT_BYTES_MAX;

/**
 * Returns the entries of `index`, the tree that stores a collection, if there are at most `max` and all of them satisfy `fits`.
 * Otherwise returns undefined.
 */
function entriesIf(index: CountedIndex, max: number, fits: (entry: TreeEntry) => boolean): TreeEntry[] | undefined {
  if (index.size > max) return undefined;
  const entries: TreeEntry[] = [];
  for (const entry of index.walk()) {
    if (!fits(entry)) return undefined;
    entries.push(entry);
  }
  return entries;
}

/**
 * Returns the members of a set in the order in which Redis lists them. The members are given as their keys in the tree that
 * stores the set. A small set of integers is sorted by numeric value, and any other set is returned unchanged.
 */
export function inSetOrder(members: readonly ByteString[]): readonly ByteString[] {
  if (members.length > INTSET_ENTRIES_MAX || !members.every(isInteger)) return members;
  return members
    .map((key) => ({ key, value: BigInt(memberOf(key)) }))
    .sort((left, right) => (left.value < right.value ? -1 : 1))
    .map(({ key }) => key);
}

const isInteger = (key: ByteString): boolean => parseInt64(memberOf(key)) !== undefined;

const intsetEntries = (set: CountedIndex) => entriesIf(set, INTSET_ENTRIES_MAX, ([key]) => isInteger(key));

const listpackEntries = (byMember: CountedIndex) =>
  entriesIf(byMember, LISTPACK_ENTRIES_MAX, ([key]) => isShort(memberOf(key)));

/**
 * Returns the entries of a small set or sorted set, keyed by member, in the order that Redis uses. Returns undefined for other
 * collections.
 */
export function smallEntries({ type, index, scores }: Collection): readonly TreeEntry[] | undefined {
  if (type === "set") {
    const entries = intsetEntries(index) ?? listpackEntries(index);
    return entries && inSetOrder(entries.map(([key]) => key)).map((key) => [key, ""]);
  }
  // Packed scores have the order of their numbers.
  const byScore = ([key, score]: TreeEntry): ByteString => score + memberOf(key);
  return scores && listpackEntries(scores)?.sort((left, right) => (byScore(left) < byScore(right) ? -1 : 1));
}

/** Returns the name of the encoding that Redis would use for a collection, as OBJECT ENCODING reports it. */
export function collectionEncoding({ type, index, scores, expiries }: Collection): string {
  switch (type) {
    case "list": {
      let bytes = 0;
      const fits = ([, element]: TreeEntry): boolean => (bytes += element.length + 2) <= LIST_NODE_BYTES_MAX;
      return entriesIf(index, LIST_NODE_BYTES_MAX, fits) === undefined ? "quicklist" : "listpack";
    }
    case "set":
      if (intsetEntries(index) !== undefined) return "intset";
      return listpackEntries(index) === undefined ? "hashtable" : "listpack";
    case "hash": {
      const fits = ([key, value]: TreeEntry): boolean => isShort(memberOf(key)) && isShort(value);
      if (entriesIf(index, HASH_LISTPACK_ENTRIES_MAX, fits) === undefined) return "hashtable";
      return expiries === undefined ? "listpack" : "listpackex";
    }
    case "zset":
      return listpackEntries(scores!) === undefined ? "skiplist" : "listpack";
    default:
      return type;
  }
}
