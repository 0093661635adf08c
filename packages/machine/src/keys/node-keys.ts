// The store keys of the nodes of trees.
import type { ByteString } from "../base/byte-string.ts";
import { generationPrefix } from "../base/layout.ts";
import { varint } from "../base/packing.ts";

/** Identifies one of the two trees of a collection. It is a number, because most trees have no node outside their key's header. */
export type TreeId = number;

export const firstTreeOf = (generation: number): TreeId => 2 * generation;
export const secondTreeOf = (generation: number): TreeId => 2 * generation + 1;

/** Returns the common start of the store keys of a tree's nodes. */
export const prefixOfTree = (tree: TreeId): ByteString =>
  generationPrefix(Math.floor(tree / 2)) + (tree % 2 === 0 ? "a" : "b");

export function nodeKey(prefix: ByteString, node: number): ByteString {
  return prefix + varint(node);
}

/** A power of two. */
const RECENT_KEYS = 512;
/** The keys of recently used nodes. V8 flattens and hashes each new string, but keeps the hash of a string that is used again. */
const recent = new Array<{ readonly tree: TreeId; readonly id: number; readonly key: ByteString } | undefined>(
  RECENT_KEYS,
);

export function keyOfNode(tree: TreeId, id: number): ByteString {
  const place = (Math.imul(tree, 97) + id) & (RECENT_KEYS - 1);
  const known = recent[place];
  if (known?.tree === tree && known.id === id) return known.key;
  const key = nodeKey(prefixOfTree(tree), id);
  recent[place] = { tree, id, key };
  return key;
}
