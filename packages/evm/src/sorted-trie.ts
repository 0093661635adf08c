// The root hash of a trie whose keys arrive in order. It keeps only the branches above the last key, so the trie can have any size.
import { hashRlp, type RlpItem } from "./rlp.ts";
import { path, reference } from "./trie.ts";

interface Branch {
  /** The number of digits above it. */
  readonly depth: number;
  readonly children: RlpItem[];
}

export class SortedTrie {
  readonly #open: Branch[] = [];
  #key = "";
  /** The value of the last key, or a finished branch above it. It has no parent yet. */
  #last: Uint8Array | Branch | undefined;

  /** `key` has hexadecimal digits, without a prefix. It is as long as the earlier keys, and greater. */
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

  /** Call it after the last key. */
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
