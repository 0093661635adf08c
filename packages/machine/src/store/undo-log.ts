// The values that the writes of a command have replaced, so that the command or a part of it can be undone.
//
// A large command writes the same records again and again. A long log therefore keeps only the values that a savepoint needs. The
// length at which that begins depends only on the command.
import { UndoableMap } from "./undoable-map.ts";

/** Shorter logs are not searched for keys. */
const SHORT_LENGTH = 1024;

export class UndoLog<Key, Value> {
  readonly #keys: Key[] = [];
  readonly #values: Value[] = [];
  /** For the entries from `SHORT_LENGTH` on: the last position of each key, and for each entry the position before, or -1. */
  readonly #last = new UndoableMap<Key, number>();
  readonly #earlier: number[] = [];
  #floor = 0;
  readonly #tryDrop: (key: Key, value: Value) => boolean;

  /** `tryDrop` gets each value that no savepoint needs. If it returns false, the log keeps the value. */
  constructor(tryDrop: (key: Key, value: Value) => boolean) {
    this.#tryDrop = tryDrop;
  }

  get length(): number {
    return this.#keys.length;
  }

  get isLong(): boolean {
    return this.#keys.length > SHORT_LENGTH;
  }

  /** Whether the key was written since the log became long. */
  isRewrite(key: Key): boolean {
    return this.#keys.length > SHORT_LENGTH && this.#last.get(key) !== undefined;
  }

  add(key: Key, value: Value): void {
    const at = this.#keys.length;
    if (at >= SHORT_LENGTH) {
      const earlier = this.#last.get(key) ?? -1;
      if (earlier >= this.#floor && this.#tryDrop(key, value)) return;
      this.#last.set(key, at);
      this.#earlier.push(earlier);
    }
    this.#keys.push(key);
    this.#values.push(value);
  }

  /** The position of the innermost savepoint. */
  get floor(): number {
    return this.#floor;
  }

  /** Makes the present position a savepoint, until `release` or `clear`. */
  save(): number {
    return (this.#floor = this.#keys.length);
  }

  /** Ends a savepoint and those inside it, and keeps the writes. `outer` is the `floor` before the savepoint. */
  release(length: number, outer: number): void {
    this.#floor = outer;
    if (this.#keys.length <= SHORT_LENGTH) return;
    const from = Math.max(length, SHORT_LENGTH);
    const [keys, values] = [this.#keys.slice(from), this.#values.slice(from)];
    while (this.#keys.length > from) this.#pop();
    for (const [at, key] of keys.entries()) this.add(key, values[at]!);
  }

  /** Passes the entries after a position to `restore`, last first, and removes them. */
  rollback(length: number, restore: (key: Key, value: Value) => void): void {
    this.#floor = length;
    while (this.#keys.length > length) {
      restore(this.#keys.at(-1)!, this.#values.at(-1)!);
      this.#pop();
    }
  }

  keysSince(length: number): readonly Key[] {
    return [...new Set(this.#keys.slice(length))];
  }

  clear(): void {
    this.#floor = 0;
    if (this.#keys.length > SHORT_LENGTH) {
      this.#last.clear();
      this.#keys.length = this.#values.length = this.#earlier.length = 0;
    }
    // Setting the length to 0 would free the memory of the arrays, and the next command would allocate it again.
    while (this.#keys.pop() !== undefined) this.#values.pop();
  }

  #pop(): void {
    const key = this.#keys.pop()!;
    this.#values.pop();
    if (this.#keys.length < SHORT_LENGTH) return;
    const earlier = this.#earlier.pop()!;
    if (earlier < 0) this.#last.delete(key);
    else this.#last.set(key, earlier);
  }
}
