// The root hash of a Merkle Patricia trie, and the path to one of its values. The trie itself is not kept.
import { RLP } from "@ethereumjs/rlp";
import { fromHex, keccak, NO_BYTES, toHex } from "./bytes.ts";
import { encodeRlp, hashRlp, type RlpItem, rlpView } from "./rlp.ts";

/** A string has one byte in each character. */
type Value = Uint8Array | string;

/** The key is in hexadecimal digits, without a prefix. */
type Leaf = readonly [key: string, value: Value];

/** Keys must differ, and values must not be empty. The depth of the recursion is at most twice the length of a key. */
export function trieRoot(entries: readonly (readonly [key: Uint8Array, value: Uint8Array])[]): Uint8Array {
  return hashRlp(node(sorted(entries.map(([key, value]) => [toHex(key).slice(2), value])), 0));
}

/** The root of a block's transactions or receipts. */
export function listRoot(values: readonly Value[]): Uint8Array {
  return hashRlp(node(listLeaves(values), 0));
}

const sorted = (leaves: Leaf[]): Leaf[] => leaves.sort(([left], [right]) => (left < right ? -1 : 1));
const listKey = (index: number): string => toHex(rlpView(index)).slice(2);
const listLeaves = (values: readonly Value[]): Leaf[] => sorted(values.map((value, index) => [listKey(index), value]));

/** The nodes from the root of a list to one item. Each value has at least 32 bytes, so no node is inside its parent. */
export function listPath(values: readonly Value[], index: number): Uint8Array[] {
  const trail: Trail = { key: listKey(index), nodes: [] };
  const root = node(listLeaves(values), 0, trail);
  return [root, ...trail.nodes.reverse()].map((each) => encodeRlp(each));
}

/** The item that a path proves; undefined if the path does not lead from this root to this index. Throws for invalid RLP. */
export function listItem(root: Uint8Array, index: number, nodes: readonly Uint8Array[]): Uint8Array | undefined {
  let [next, key] = [root, listKey(index)];
  for (const [at, encoded] of nodes.entries()) {
    if (toHex(keccak(encoded)) !== toHex(next)) return undefined;
    const items = RLP.decode(encoded) as Uint8Array[];
    if (items.length === 17) {
      [next, key] = [items[Number.parseInt(key[0]!, 16)] ?? NO_BYTES, key.slice(1)];
      continue;
    }
    const flags = items[0]![0]! >> 4;
    const digits = toHex(items[0]!).slice(4 - (flags & 1));
    if (flags >= 2) return digits === key && at === nodes.length - 1 ? items[1] : undefined;
    if (!key.startsWith(digits)) return undefined;
    [next, key] = [items[1]!, key.slice(digits.length)];
  }
  return undefined;
}

/** Collects the nodes above a key, from its leaf on. */
interface Trail {
  readonly key: string;
  readonly nodes: RlpItem[];
}

function child(leaves: readonly Leaf[], depth: number, trail: Trail | undefined): RlpItem {
  const isOnTrail = trail !== undefined && leaves.some(([key]) => key === trail.key);
  const made = node(leaves, depth, isOnTrail ? trail : undefined);
  if (isOnTrail) trail.nodes.push(made);
  return reference(made);
}

/** The keys of `leaves` are sorted, and equal in their first `depth` digits. */
function node(leaves: readonly Leaf[], depth: number, trail?: Trail): RlpItem {
  if (leaves.length === 0) return NO_BYTES;
  const [first, value] = leaves[0]!;
  if (leaves.length === 1) return [path(first.slice(depth), true), value];
  const [last] = leaves.at(-1)!;
  let common = depth;
  while (common < first.length && first[common] === last[common]) common++;
  if (common > depth) return [path(first.slice(depth, common), false), child(leaves, common, trail)];
  const items = new Array<RlpItem>(17).fill("");
  if (first.length === depth) items[16] = value;
  for (let from = first.length === depth ? 1 : 0, to = from; from < leaves.length; from = to) {
    const digit = leaves[from]![0][depth]!;
    while (leaves[to]?.[0][depth] === digit) to++;
    items[Number.parseInt(digit, 16)] = child(leaves.slice(from, to), depth + 1, trail);
  }
  return items;
}

export function path(digits: string, isLeaf: boolean): Uint8Array {
  const isOdd = digits.length % 2 === 1;
  return fromHex(`0x${(isLeaf ? 2 : 0) + (isOdd ? 1 : 0)}${isOdd ? "" : "0"}${digits}`);
}

/** A node that is shorter than a hash stays in its parent. */
export function reference(made: RlpItem): RlpItem {
  const encoded = rlpView(made);
  return encoded.length < 32 ? made : keccak(encoded);
}
