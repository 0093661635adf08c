// A store in memory, for the simulator, browsers and tests. A snapshot is a clone of the tree. Clones share all nodes
// until one of them is written, so taking a snapshot is cheap.
//
// It has the limits of a store on disk, so that tests and the simulator fail where a replica would.
import { type CommitIndex, invariant } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { type ByteTree, byteTree, type Range, treeRange } from "../base/byte-tree.ts";
import { isBytes } from "../base/storable.ts";
import {
  checkStoreKey,
  checkStoreRange,
  type Entry,
  type Store,
  type StoreReader,
  type StoreReplacement,
  type StoreSnapshot,
  type Write,
} from "./store.ts";

class TreeReader implements StoreReader {
  protected tree: ByteTree<ByteString> = byteTree();

  get(key: ByteString): ByteString | undefined {
    checkStoreKey(key);
    return this.tree.get(key);
  }

  range(range: Range): Entry[] {
    checkStoreRange(range);
    return treeRange(this.tree, range);
  }
}

class MemorySnapshot extends TreeReader implements StoreSnapshot {
  readonly index: CommitIndex;
  #open = true;

  constructor(index: CommitIndex, tree: ByteTree<ByteString>) {
    super();
    this.index = index;
    this.tree = tree;
  }

  override get(key: ByteString): ByteString | undefined {
    invariant(this.#open, "a closed snapshot was read");
    return super.get(key);
  }

  override range(range: Range): Entry[] {
    invariant(this.#open, "a closed snapshot was read");
    return super.range(range);
  }

  close(): void {
    this.#open = false;
    this.tree = byteTree();
  }
}

/** A `Store` without persistence. */
export class MemoryStore extends TreeReader implements Store {
  #index: CommitIndex = 0;
  /** The writes that are not in the tree yet. They are sorted into it at the next range read or snapshot. */
  #recent = new Map<ByteString, ByteString | undefined>();

  get index(): CommitIndex {
    return this.#index;
  }

  override get(key: ByteString): ByteString | undefined {
    const value = this.#recent.get(key);
    return value !== undefined || this.#recent.has(key) ? value : super.get(key);
  }

  override range(range: Range): Entry[] {
    this.#sort();
    return super.range(range);
  }

  commit(index: CommitIndex, writes: readonly Write[]): void {
    for (const [key, value = ""] of writes) {
      checkStoreKey(key);
      invariant(isBytes(value), "a value for the store is no string of bytes");
    }
    for (const [key, value] of writes) this.#recent.set(key, value);
    this.#index = index;
  }

  #sort(): void {
    for (const [key, value] of this.#recent) {
      if (value === undefined) this.tree.delete(key);
      else this.tree.set(key, value);
    }
    this.#recent.clear();
  }

  snapshot(): StoreSnapshot {
    this.#sort();
    return new MemorySnapshot(this.#index, this.tree.clone());
  }

  replace(): StoreReplacement {
    const tree: ByteTree<ByteString> = byteTree();
    return {
      add: (entries) => {
        for (const [key] of entries) checkStoreKey(key);
        for (const [key, value] of entries) tree.set(key, value);
      },
      finish: (index) => {
        this.tree = tree;
        this.#recent.clear();
        this.#index = index;
      },
      abort: () => tree.clear(),
    };
  }
}
