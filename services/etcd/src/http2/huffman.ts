// Decodes the Huffman code of HPACK (RFC 7541, section 5.2).
import { ConnectionError } from "./errors.ts";
import { CODE_LENGTHS } from "./hpack-tables.ts";

const EOS = 256;
const CODE_BITS_MIN = 5;

/** `TREE[node + bit]` is the next node, or else the complement of a symbol, which is negative. The root is 0. */
const TREE = buildTree();

function buildTree(): Int16Array {
  const tree = new Int16Array(2 * EOS);
  let code = 0;
  let lastLength = 0;
  let lastNode = 0;
  for (const [symbol, length] of [...CODE_LENGTHS.entries()].sort((one, other) => one[1] - other[1])) {
    code <<= length - lastLength;
    let node = 0;
    for (let shift = length - 1; shift > 0; shift--) {
      const branch = node + ((code >> shift) & 1);
      if (tree[branch] === 0) tree[branch] = lastNode += 2;
      node = tree[branch]!;
    }
    tree[node + (code & 1)] = ~symbol;
    code++;
    lastLength = length;
  }
  return tree;
}

/** Returns a text with one character for each decoded byte. */
export function decodeHuffman(bytes: Buffer, start: number, end: number): string {
  const text = Buffer.allocUnsafe(Math.floor((8 * (end - start)) / CODE_BITS_MIN));
  let length = 0;
  let node = 0;
  let restBits = 0;
  for (let at = start; at < end; at++) {
    for (let shift = 7; shift >= 0; shift--) {
      node = TREE[node + ((bytes[at]! >> shift) & 1)]!;
      restBits++;
      if (node > 0) continue;
      if (~node === EOS) throw new ConnectionError("COMPRESSION_ERROR", "a Huffman string contains EOS");
      text[length++] = ~node;
      node = restBits = 0;
    }
  }
  const padding = (1 << restBits) - 1;
  if (restBits > 7 || (bytes[end - 1]! & padding) !== padding)
    throw new ConnectionError("COMPRESSION_ERROR", "the padding of a Huffman string must be at most seven ones");
  return text.toString("latin1", 0, length);
}
