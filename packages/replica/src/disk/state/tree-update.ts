// Computes the changes of LMDB for writes to an encrypted tree. Each node on the path to a written key is replaced once.
import { type ByteString, compareByteStrings, type Write } from "@quorate/machine";
import { type Allocate, type Cipher, scratch } from "../../crypto/cipher.ts";
import { NODE_BYTES, NodeBuilder, type TreeNode } from "./tree-node.ts";
import { HEAD_ID, keyOfId, packHead, type TreeReader } from "./tree-reader.ts";

/** One change to an LMDB database: a key and its new value. An undefined value removes the key. */
export type Change = readonly [key: ByteString, stored: Buffer | undefined];

/**
 * The maximum size of a value that is stored inside its leaf. A longer value is encrypted separately, so that writes of its
 * neighbours do not copy it.
 */
const INLINE_BYTES_MAX = 2048;
/** The size below which a rewritten node is merged with the next node. */
const NODE_BYTES_MIN = NODE_BYTES / 4;
/**
 * The amount of work after which an update of the tree yields to the event loop. One unit is the work to route one write to its
 * child node.
 */
const SLICE = 2000;
const NODE_WORK = 20;
const BYTES_PER_WORK = 512;

/**
 * Computes the LMDB changes that apply these writes to the encrypted tree, and yields regularly. A later write of a key replaces
 * an earlier one. The tree that `reader` shows must not change until the generator ends.
 */
export function updateTree(
  reader: TreeReader,
  cipher: Cipher,
  writes: Write[],
  allocate: Allocate,
): Generator<undefined, Change[]> {
  return new TreeUpdate(reader, cipher, allocate).run(writes);
}

class TreeUpdate {
  readonly #reader: TreeReader;
  readonly #cipher: Cipher;
  readonly #allocate: Allocate;
  /**
   * For each level of the B+ tree, indexed by height, the object that collects the entries of that level and divides them into
   * new nodes.
   */
  readonly #builders: NodeBuilder[] = [];
  readonly #removed: Change[] = [];
  readonly #added: Change[] = [];
  #nextId = 0;
  #records = 0;
  #work = 0;

  constructor(reader: TreeReader, cipher: Cipher, allocate: Allocate) {
    this.#allocate = allocate;
    this.#reader = reader;
    this.#cipher = cipher;
  }

  *run(writes: Write[]): Generator<undefined, Change[]> {
    if (writes.length === 0) return [];
    const { nextId, records, root } = this.#reader.head;
    [this.#nextId, this.#records] = [nextId, records];
    const node = root === HEAD_ID ? undefined : this.#take(root);
    const height = node?.height ?? 0;
    yield* this.#rewrite(node, writes);
    const head = { root: this.#finish(height), nextId: this.#nextId, records: this.#records };
    this.#put(HEAD_ID, packHead(head));
    return this.#removed.concat(this.#added);
  }

  /** Writes the remaining upper levels of the tree, and returns the id of the new root. */
  #finish(oldHeight: number): number {
    for (let height = oldHeight; ; height++) {
      const builder = this.#builder(height);
      if (builder.size === 0) return HEAD_ID;
      const only = height === 0 ? undefined : builder.onlyLink;
      if (only !== undefined) return only;
      this.#drain(height);
    }
  }

  /**
   * Applies the writes to the subtree of this node. The node's resulting entries are added to the `NodeBuilder` for its level of
   * the tree, which later divides them into new nodes.
   */
  #rewrite(node: TreeNode | undefined, writes: Write[]): Generator<undefined, void> {
    return node === undefined || node.height === 0 ? this.#rewriteLeaf(node, writes) : this.#rewriteInner(node, writes);
  }

  *#rewriteInner(node: TreeNode, writes: readonly Write[]): Generator<undefined, void> {
    const shares = new Array<Write[] | undefined>(node.count);
    for (const write of writes) {
      (shares[node.childFor(write[0])] ??= []).push(write);
      if (this.#isPauseDue(1)) yield;
    }
    const own = this.#builder(node.height);
    const below = this.#builder(node.height - 1);
    let kept = 0;
    for (let entry = 0; entry < node.count; entry++) {
      if (shares[entry] === undefined && below.size === 0) continue;
      own.copy(node, kept, entry);
      kept = entry + 1;
      yield* this.#rewrite(this.#take(node.link(entry)!), shares[entry] ?? []);
      if (below.size >= NODE_BYTES_MIN || kept === node.count) this.#drain(node.height - 1);
      if (this.#isPauseDue(NODE_WORK)) yield;
    }
    own.copy(node, kept, node.count);
  }

  *#rewriteLeaf(leaf: TreeNode | undefined, writes: Write[]): Generator<undefined, void> {
    const builder = this.#builder(0);
    // The sort is stable.
    writes.sort((left, right) => compareByteStrings(left[0], right[0]));
    let kept = 0;
    for (let at = 0; at < writes.length; at++) {
      const [key, value] = writes[at]!;
      if (key === writes[at + 1]?.[0]) continue;
      if (leaf !== undefined) {
        const entry = leaf.search(key, kept);
        builder.copy(leaf, kept, entry);
        kept = entry;
        if (leaf.has(entry, key)) this.#removeRecord(leaf, kept++);
      }
      if (value !== undefined) this.#addRecord(key, value);
      if (this.#isPauseDue(1 + (value?.length ?? 0) / BYTES_PER_WORK)) yield;
    }
    if (leaf !== undefined) builder.copy(leaf, kept, leaf.count);
  }

  #addRecord(key: ByteString, value: ByteString): void {
    this.#records += 1;
    if (value.length <= INLINE_BYTES_MAX) this.#builder(0).add(key, value);
    else {
      const bytes = scratch(value.length);
      bytes.write(value, "latin1");
      this.#builder(0).addLink(key, this.#put(this.#nextId++, bytes));
    }
  }

  #removeRecord(leaf: TreeNode, entry: number): void {
    this.#records -= 1;
    const id = leaf.link(entry);
    if (id !== undefined) this.#removed.push([keyOfId(id), undefined]);
  }

  #take(id: number): TreeNode {
    this.#removed.push([keyOfId(id), undefined]);
    return this.#reader.node(id);
  }

  #drain(height: number): void {
    const parent = this.#builder(height + 1);
    this.#builder(height).drain((firstKey, node) => parent.addLink(firstKey, this.#put(this.#nextId++, node)));
  }

  #put(id: number, bytes: Buffer): number {
    this.#added.push([keyOfId(id), this.#cipher.encrypt("node", id, bytes, this.#allocate)]);
    return id;
  }

  #builder(height: number): NodeBuilder {
    return (this.#builders[height] ??= new NodeBuilder(height));
  }

  #isPauseDue(work: number): boolean {
    this.#work += work;
    if (this.#work < SLICE) return false;
    this.#work = 0;
    return true;
  }
}
