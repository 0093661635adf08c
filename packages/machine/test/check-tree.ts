// Checks the structure of a counted index: entry counts, lows, order and node sizes.
import assert from "node:assert/strict";
import { Unpacker, varint } from "../src/base/packing.ts";
import { BYTES_MAX, ENTRIES_MAX } from "../src/keys/tree-node.ts";
import type { StoreReader } from "../src/store/store.ts";

interface Checked {
  readonly records: string[];
  readonly entries: number;
}

/**
 * Checks the structure of a B-tree that is kept in the store, from the node `root` downwards. Returns the store keys under which
 * the nodes are kept, and the number of entries in the tree.
 */
export function checkTree(
  reader: StoreReader,
  prefix: string,
  { root, height, record }: { readonly root: number; readonly height: number; readonly record?: string },
): Checked {
  if (root === 0) return { records: [], entries: 0 };
  return checkNode(reader, prefix, { id: root, height, record: record || undefined }).checked;
}

function checkNode(
  reader: StoreReader,
  prefix: string,
  node: { readonly id: number; readonly height: number; readonly record?: string | undefined },
): { checked: Checked; first: string; last: string } {
  const { id, height } = node;
  const key = prefix + varint(id);
  const record = node.record ?? reader.get(key);
  if (record === undefined) throw new Error(`node ${id} is missing`);
  const unpacker = new Unpacker(record);
  // A small root is not a record of its own.
  const records = node.record === undefined ? [key] : [];
  if (height === 0) {
    const keys: string[] = [];
    while (!unpacker.done) {
      keys.push(unpacker.sized());
      unpacker.sized();
    }
    assert(keys.length > 0);
    assert(keys.length === 1 || (keys.length <= ENTRIES_MAX && record.length <= BYTES_MAX));
    assert.deepEqual(keys, keys.toSorted());
    return { checked: { records, entries: keys.length }, first: keys[0]!, last: keys.at(-1)! };
  }
  let entries = 0;
  let first: string | undefined;
  let last = "";
  for (let slot = 0; !unpacker.done; slot++) {
    const child = unpacker.varint();
    const count = unpacker.varint();
    const low = unpacker.sized();
    const below = checkNode(reader, prefix, { id: child, height: height - 1 });
    // The parent, or the size of the tree, determines the count of the last child.
    if (!unpacker.done) assert.equal(below.checked.entries, count);
    if (slot > 0) {
      assert(low <= below.first);
      assert(last <= low && (last < low || last === ""));
    }
    records.push(...below.checked.records);
    entries += below.checked.entries;
    first ??= below.first;
    last = below.last;
  }
  assert(first !== undefined);
  return { checked: { records, entries }, first, last };
}
