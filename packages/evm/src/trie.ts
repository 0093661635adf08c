// The root hash of a Merkle Patricia trie. The trie itself is not kept.
import { type Input, RLP } from "@ethereumjs/rlp";
import { fromHex, keccak, NO_BYTES, toHex } from "./bytes.ts";

/** The key is in hexadecimal digits, without a prefix. */
type Leaf = readonly [key: string, value: Uint8Array];

/** Keys must differ, and values must not be empty. The depth of the recursion is at most twice the length of a key. */
export function trieRoot(entries: readonly (readonly [key: Uint8Array, value: Uint8Array])[]): Uint8Array {
  const leaves = entries.map(([key, value]): Leaf => [toHex(key).slice(2), value]);
  leaves.sort(([left], [right]) => (left < right ? -1 : 1));
  return keccak(RLP.encode(node(leaves, 0)));
}

/** The root of a block's transactions or receipts. */
export function listRoot(values: readonly Uint8Array[]): Uint8Array {
  return trieRoot(values.map((value, index) => [RLP.encode(index), value]));
}

/** The keys of `leaves` are sorted, and equal in their first `depth` digits. */
function node(leaves: readonly Leaf[], depth: number): Input {
  if (leaves.length === 0) return NO_BYTES;
  const [first, value] = leaves[0]!;
  if (leaves.length === 1) return [path(first.slice(depth), true), value];
  const [last] = leaves.at(-1)!;
  let common = depth;
  while (common < first.length && first[common] === last[common]) common++;
  if (common > depth) return [path(first.slice(depth, common), false), reference(node(leaves, common))];
  const branches = Array.from({ length: 16 }, (): Leaf[] => []);
  for (const leaf of leaves) if (leaf[0].length > depth) branches[Number.parseInt(leaf[0][depth]!, 16)]!.push(leaf);
  return [...branches.map((branch) => reference(node(branch, depth + 1))), first.length === depth ? value : NO_BYTES];
}

function path(digits: string, isLeaf: boolean): Uint8Array {
  const isOdd = digits.length % 2 === 1;
  return fromHex(`0x${(isLeaf ? 2 : 0) + (isOdd ? 1 : 0)}${isOdd ? "" : "0"}${digits}`);
}

/** A node that is shorter than a hash stays in its parent. */
function reference(child: Input): Input {
  if (child === NO_BYTES) return child;
  const encoded = RLP.encode(child);
  return encoded.length < 32 ? child : keccak(encoded);
}
