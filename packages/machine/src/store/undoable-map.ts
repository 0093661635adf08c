// A map in which a key can be deleted and added again any number of times, in constant time.
//
// V8 keeps a deleted entry of a `Map` in its bucket until the table is full. If the table is large because of a command's many
// other writes, a script that writes one key and fails, again and again, would make each search for that key longer. So a
// deletion only empties the entry here.

const EMPTY_MIN = 1024;

export class UndoableMap<Key, Value extends NonNullable<unknown> | null> {
  #entries = new Map<Key, Value | undefined>();
  #emptyCount = 0;

  get size(): number {
    return this.#entries.size - this.#emptyCount;
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  set(key: Key, value: Value): void {
    if (this.#emptyCount > 0 && this.#entries.get(key) === undefined && this.#entries.has(key)) this.#emptyCount--;
    this.#entries.set(key, value);
  }

  delete(key: Key): void {
    if (this.#entries.get(key) === undefined) return;
    this.#entries.set(key, undefined);
    // The deletions since the last copy pay for this copy.
    if (++this.#emptyCount < Math.max(EMPTY_MIN, this.size)) return;
    this.#entries = new Map(this.entries());
    this.#emptyCount = 0;
  }

  clear(): void {
    if (this.#entries.size > 0) this.#entries = new Map();
    this.#emptyCount = 0;
  }

  /** Returns all entries. Their order depends on earlier deletions. */
  entries(): [Key, Value][] {
    const found: [Key, Value][] = [];
    for (const entry of this.#entries) if (entry[1] !== undefined) found.push(entry as [Key, Value]);
    return found;
  }
}
