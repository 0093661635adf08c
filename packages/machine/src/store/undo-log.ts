// The values that the writes of a command have replaced, so that the command or a part of it can be undone.
//
// A large command writes the same records again and again. A long log therefore keeps only the values that a savepoint needs. The
// length at which that begins depends only on the command.
import { UndoableMap } from "./undoable-map.ts";

/**
 * The number of entries up to which an undo log records the old value at every write. Beyond this number, it saves memory: if a
 * key is written several times after the innermost savepoint, only the value before the first of these writes is kept.
 */
const SHORT_LENGTH = 1024;

export class UndoLog<Key, Value> {
  readonly #keys: Key[] = [];
  readonly #values: Value[] = [];
  /**
   * For each key, the position of its last entry in the undo log. The next field, `#earlier`, has for each entry the position of
   * the previous entry with the same key, or -1. Both fields leave out the first `SHORT_LENGTH` entries of the undo log.
   */
  readonly #last = new UndoableMap<Key, number>();
  readonly #earlier: number[] = [];
  #floor = 0;
  /** The number of writes so far, including those that were undone or have no entry. */
  writeCount = 0;
  readonly #tryDrop: (key: Key, value: Value) => boolean;

  /**
   * Creates an undo log. If a key is written several times after a savepoint, undoing needs only the value that the first write
   * replaced. So once the log has `SHORT_LENGTH` entries, it calls `tryDrop` with the value that each further write of such a key
   * replaces. The log stores that value only if `tryDrop` returns false.
   */
  constructor(tryDrop: (key: Key, value: Value) => boolean) {
    this.#tryDrop = tryDrop;
  }

  get length(): number {
    return this.#keys.length;
  }

  get isLong(): boolean {
    return this.#keys.length > SHORT_LENGTH;
  }

  /**
   * Whether the undo log knows that the key has been written before. Another write of such a key costs fewer steps. The log does
   * not track the keys of its first `SHORT_LENGTH` entries, so it knows only of later writes.
   */
  isRewrite(key: Key): boolean {
    return this.#keys.length > SHORT_LENGTH && this.#last.get(key) !== undefined;
  }

  add(key: Key, value: Value): void {
    this.writeCount++;
    this.#push(key, value);
  }

  #push(key: Key, value: Value): void {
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

  /** The position of the innermost savepoint, that is, the number of entries that the undo log had when that savepoint was made. */
  get floor(): number {
    return this.#floor;
  }

  /**
   * Makes the current end of the undo log a savepoint, which lasts until `release` or `clear`. Returns the savepoint's position,
   * which is the number of entries in the log.
   */
  save(): number {
    return (this.#floor = this.#keys.length);
  }

  /**
   * Ends the savepoint at the position `length`, and those inside it, without undoing their writes. `outer` is the position of
   * the enclosing savepoint, which is the value that `floor` had before this one was made.
   */
  release(length: number, outer: number): void {
    this.#floor = outer;
    if (this.#keys.length <= SHORT_LENGTH) return;
    const from = Math.max(length, SHORT_LENGTH);
    const keys = this.#keys.slice(from);
    const values = this.#values.slice(from);
    while (this.#keys.length > from) this.#pop();
    for (const [at, key] of keys.entries()) this.#push(key, values[at]!);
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
