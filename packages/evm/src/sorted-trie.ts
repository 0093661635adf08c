// The root hash of a trie whose keys arrive in order. It keeps only the branches above the last key, so the trie can have any size.
import { hashRlp, type RlpItem } from "./rlp.ts";
import { path, reference } from "./trie.ts";

interface Branch {
  /** The number of hexadecimal key digits on the path from the root to this branch. */
  readonly depth: number;
  readonly children: RlpItem[];
}

export class SortedTrie {
  readonly #open: Branch[] = [];
  #key = "";
  /** The node that is not yet attached to a parent: the value of the last key, or a finished branch above that key. */
  #last: Uint8Array | Branch | undefined;

  /**
   * Adds a key and its value. `key` is in hexadecimal digits, without `0x`. It must be as long as the earlier keys, and greater
   * than all of them.
   */
  add(key: string, value: Uint8Array): void {
    if (this.#last !== undefined) {
      let depth = 0;
      while (depth < key.length && key[depth] === this.#key[depth]) depth++;
      this.#closeBelow(depth);
      if (this.#open.at(-1)?.depth !== depth) this.#open.push({ depth, children: new Array(17).fill("") });
      this.#attachTo(this.#open.at(-1)!);
    }
    this.#key = key;
    this.#last = value;
  }

  /** Returns the root hash. Call it only after the last key is added. */
  root(): Uint8Array {
    this.#closeBelow(-1);
    return hashRlp(this.#last === undefined ? "" : this.#node(0));
  }

  #closeBelow(depth: number): void {
    while ((this.#open.at(-1)?.depth ?? -1) > depth) {
      const branch = this.#open.pop()!;
      this.#attachTo(branch);
      this.#last = branch;
    }
  }

  #attachTo({ depth, children }: Branch): void {
    children[Number.parseInt(this.#key[depth]!, 16)] = reference(this.#node(depth + 1));
  }

  #node(depth: number): RlpItem {
    const last = this.#last!;
    if (last instanceof Uint8Array) return [path(this.#key.slice(depth), true), last];
    if (last.depth === depth) return last.children;
    return [path(this.#key.slice(depth, last.depth), false), reference(last.children)];
  }
}
