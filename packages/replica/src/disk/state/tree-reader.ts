// Reads an encrypted state: a B+ tree whose nodes are encrypted values of LMDB. LMDB sees only their ids.
//
// A node never changes: its successor gets a new id. Each node is authenticated together with its id, and its parent names that id.
// So a reader notices each node that is missing, changed, moved or old.
import type { ByteString, Entry, Range, StoreReader } from "@quorate/machine";
import type { Transaction } from "lmdb";
import { CorruptState } from "../../base/storage-error.ts";
import { type Allocate, type Cipher, scratch } from "../../crypto/cipher.ts";
import { type Content, reading } from "./content-reader.ts";
import { ID_BYTES, NODE_BYTES, TreeNode } from "./tree-node.ts";

/** The id of the head record, which names the root of the tree. No node has this id. */
export const HEAD_ID = 0;
/** The maximum number of inner nodes in the cache. This many take 20 MiB, and lead to about a GiB of leaves. */
const INNER_NODES_MAX = 4096;
/**
 * The smallest size of the cache of inner tree nodes at which the reader searches it for obsolete nodes, which a flush has
 * replaced. `PRUNED_NODES_MAX` is the largest such size. The search reads each cached node from LMDB, so for a larger cache it
 * could wait a long time for the disk.
 */
const PRUNED_NODES_MIN = 64;
const PRUNED_NODES_MAX = 512;

/** The type of LMDB's `getBinaryFast` with its options, which the declarations of `lmdb` lack. */
interface FastContent {
  getBinaryFast(key: ByteString, options?: object): Buffer | undefined;
}

export interface Head {
  /** The id of the root node; `HEAD_ID` if the tree is empty. */
  readonly root: number;
  readonly nextId: number;
  readonly records: number;
}

export function packHead({ nextId, records, root }: Head): Buffer {
  const bytes = Buffer.alloc(3 * ID_BYTES);
  for (const [at, number] of [root, nextId, records].entries()) bytes.writeUIntBE(number, at * ID_BYTES, ID_BYTES);
  return bytes;
}

export function keyOfId(id: number): ByteString {
  const high = Math.floor(id / 2 ** 32);
  return String.fromCharCode(high >>> 8, high & 0xff, id >>> 24, (id >>> 16) & 0xff, (id >>> 8) & 0xff, id & 0xff);
}

export class TreeReader implements StoreReader {
  readonly #content: Content;
  readonly #cipher: Cipher;
  readonly #options: { readonly transaction: Transaction } | undefined;
  readonly #inner = new Map<number, TreeNode>();
  #pruneAt = PRUNED_NODES_MIN;
  readonly #room = Buffer.allocUnsafeSlow(NODE_BYTES);
  readonly #inRoom: Allocate = (length) =>
    length > NODE_BYTES ? Buffer.allocUnsafe(length) : this.#room.subarray(0, length);
  #last: { readonly stored: string | undefined; readonly head: Head } | undefined;

  constructor(content: Content, cipher: Cipher, transaction?: Transaction) {
    this.#content = content;
    this.#cipher = cipher;
    this.#options = transaction === undefined ? undefined : { transaction };
  }

  /**
   * The head record, which names the current root of the tree. It is read from LMDB on each access and not cached, because a
   * flush becomes visible in LMDB before the store learns that it has finished.
   */
  get head(): Head {
    const message = this.#message(HEAD_ID);
    if (message === undefined && reading(() => this.#content.getKeysCount({ ...this.#options, limit: 1 })) === 0)
      return { root: HEAD_ID, nextId: HEAD_ID + 1, records: 0 };
    const stored = message?.toString("latin1", 0, message.length);
    if (this.#last === undefined || this.#last.stored !== stored) {
      const bytes = this.#decrypt(HEAD_ID, message, scratch);
      const number = (at: number): number => bytes.readUIntBE(at * ID_BYTES, ID_BYTES);
      this.#last = { stored, head: { root: number(0), nextId: number(1), records: number(2) } };
    }
    return this.#last.head;
  }

  /**
   * Reads and decrypts the tree node with this id. If the node is a leaf, it is valid only until the next call, because its
   * buffer is reused.
   */
  node(id: number): TreeNode {
    const known = this.#inner.get(id);
    if (known !== undefined) return known;
    const bytes = this.#decrypt(id, this.#message(id), this.#inRoom);
    if (bytes[0] === 0) return new TreeNode(bytes);
    if (this.#inner.size >= this.#pruneAt) this.#prune();
    // A buffer of the pool would keep its neighbours in memory.
    const node = new TreeNode(Buffer.alloc(bytes.length, bytes));
    this.#inner.set(id, node);
    return node;
  }

  get(key: ByteString): ByteString | undefined {
    const { root } = this.head;
    if (root === HEAD_ID) return undefined;
    let node = this.node(root);
    while (node.height > 0) node = this.node(node.link(node.childFor(key))!);
    const entry = node.search(key);
    return node.has(entry, key) ? this.#value(node, entry) : undefined;
  }

  range({ from, to, reverse = false, limit, bytesMax = Number.POSITIVE_INFINITY }: Range): Entry[] {
    const found: Entry[] = [];
    let bytes = 0;
    /** Collects the matching records below a node. Returns false once `limit` or `bytesMax` is reached. */
    const visit = (node: TreeNode): boolean => {
      const first = node.height === 0 ? node.search(from) : node.childFor(from);
      const end = to === undefined ? node.count : node.search(to);
      for (let step = 0; step < end - first; step++) {
        const entry = reverse ? end - 1 - step : first + step;
        if (node.height > 0) {
          if (!visit(this.node(node.link(entry)!))) return false;
          continue;
        }
        const value = this.#value(node, entry);
        found.push([node.key(entry), value]);
        if ((bytes += value.length) >= bytesMax || found.length === limit) return false;
      }
      return true;
    };
    const { root } = this.head;
    if (root !== HEAD_ID) visit(this.node(root));
    return found;
  }

  /**
   * Drops the cached tree nodes that no longer exist in LMDB. Each flush replaces some nodes by new ones, so the old ones would
   * otherwise fill the cache even for a small tree.
   */
  #prune(): void {
    if (this.#inner.size > PRUNED_NODES_MAX) this.#inner.clear();
    for (const id of this.#inner.keys()) if (this.#message(id) === undefined) this.#inner.delete(id);
    const next = Math.max(PRUNED_NODES_MIN, 2 * this.#inner.size);
    this.#pruneAt = next <= PRUNED_NODES_MAX ? next : INNER_NODES_MAX;
  }

  #value(leaf: TreeNode, entry: number): ByteString {
    const id = leaf.link(entry);
    return id === undefined ? leaf.value(entry) : this.#decrypt(id, this.#message(id), scratch).toString("latin1");
  }

  /**
   * Reads the encrypted bytes with this id from LMDB. The buffer is valid only until the next read of LMDB. Use its field
   * `length`, not the size of its underlying memory.
   */
  #message(id: number): Buffer | undefined {
    return reading(() => (this.#content as FastContent).getBinaryFast(keyOfId(id), this.#options));
  }

  #decrypt(id: number, message: Buffer | undefined, allocate: Allocate): Buffer {
    const bytes = message && this.#cipher.decrypt("node", id, message, allocate);
    if (bytes !== undefined) return bytes;
    throw new CorruptState(`the node ${id} of the state is ${message ? "corrupt" : "missing"}`);
  }
}
