// A Lua table: values with the keys 1 to n in an array, all others in a map. `next` returns keys in order of insertion, so
// that iteration is the same on every replica.
import { LuaError } from "./errors.ts";
import { HASHED_LENGTH_MAX, keyOf, LongKey, type Slot, slotOfNumber, slotOfText } from "./slots.ts";
import type { LuaValue } from "./value.ts";

/** Memory of an element of the array. */
export const ELEMENT_BYTES = 16;
/** Memory of a key and its value in the map. */
export const ENTRY_BYTES = 64;

export type Entry = readonly [key: LuaValue, value: LuaValue];

/**
 * In the map, for a key that has moved to the array. The key is not deleted: V8 keeps deleted entries in their bucket, so a large
 * map gets slower each time that the same key is deleted and added.
 */
const MOVED = null;

type Entries = Map<Slot, LuaValue | typeof MOVED>;

export class LuaTable {
  /** Values of the keys 1 to n. The last one is never nil; others may be. */
  readonly array: LuaValue[] = [];
  #map: Entries | undefined;
  #longKeys: LongKey | undefined;
  /** Keys in the map without a value. */
  #emptyKeys = 0;
  metatable: LuaTable | undefined;
  isReadonly = false;
  /** Reading a missing key is an error. Such a table needs a metatable. */
  isStrict = false;
  /** Continues the iteration whose last key was `#key`. */
  #entries: IterableIterator<[Slot, LuaValue | typeof MOVED]> | undefined;
  #key: LuaValue;

  get(key: LuaValue): LuaValue {
    if (typeof key === "number") {
      const value = this.array[key - 1];
      if (value !== undefined) return value;
    }
    return this.#map?.get(this.#slotOf(key)) ?? undefined;
  }

  /** Sets a value. The key must be neither nil nor NaN. Returns by how many bytes the table has grown. */
  set(key: LuaValue, value: LuaValue): number {
    if (typeof key === "number") {
      const { array } = this;
      const at = key - 1;
      if (at >= 0 && at < array.length && Number.isInteger(at)) {
        if (value !== undefined || at < array.length - 1) array[at] = value;
        else this.#shorten();
        return 0;
      }
      if (at === array.length && value !== undefined) {
        array.push(value);
        if (this.#map !== undefined) this.#moveToArray();
        return ELEMENT_BYTES;
      }
    }
    if (value === undefined && this.#map === undefined) return 0;
    const map = (this.#map ??= new Map());
    const slot = this.#slotOf(key, value !== undefined);
    const before = map.get(slot) ?? undefined;
    if (value === undefined) {
      // The key stays, because an iteration may continue from it.
      if (before === undefined) return 0;
      this.#emptyKeys++;
      map.set(slot, undefined);
      return 0;
    }
    if (before !== undefined) map.set(slot, value);
    else if (this.#emptyKeys > 0 && map.has(slot)) {
      this.#emptyKeys--;
      map.set(slot, value);
    } else {
      // No iteration survives a new key, so this is the time to remove empty ones.
      if (this.#emptyKeys > 8 && this.#emptyKeys * 2 > map.size) this.#dropEmptyKeys(map);
      map.set(slot, value);
      return ENTRY_BYTES;
    }
    return 0;
  }

  /** Removes a key. Unlike a key that is set to nil, it keeps no place in the order. */
  delete(key: string): void {
    this.set(key, undefined);
    if (this.#map?.delete(this.#slotOf(key)) === true) this.#emptyKeys--;
  }

  /** A border: n such that t[n] is not nil and t[n + 1] is nil. */
  get length(): number {
    return this.array.length;
  }

  /** The next key that has a value; undefined at the end. Throws a `LuaError` if `key` is not in the table. */
  next(key: LuaValue, count: () => void): Entry | undefined {
    const { array } = this;
    let at = 0;
    if (typeof key === "number" && key >= 1 && key <= array.length && Number.isInteger(key)) at = key;
    else if (key !== undefined) at = array.length;
    for (; at < array.length; at++) {
      if (array[at] !== undefined) return [at + 1, array[at]];
      count();
    }
    const isInMap = key !== undefined && !(typeof key === "number" && key >= 1 && key <= array.length);
    return this.#nextInMap(isInMap ? key : undefined, count);
  }

  /** Number of keys with a value. */
  get size(): number {
    let size = 0;
    for (const value of this.array) if (value !== undefined) size++;
    for (const value of this.#map?.values() ?? []) if (value !== undefined && value !== MOVED) size++;
    return size;
  }

  #nextInMap(key: LuaValue, count: () => void): Entry | undefined {
    const map = this.#map;
    if (map === undefined) return undefined;
    // Readonly tables outlive a script. Its steps must not depend on where an earlier script left the iteration.
    if (key === undefined) this.#entries = map.entries();
    else if (this.#entries === undefined || this.#key !== key || this.isReadonly) {
      const slot = this.#slotOf(key);
      const entries = (this.#entries = map.entries());
      this.#key = undefined;
      if (map.has(slot) && map.get(slot) !== MOVED) while (entries.next().value![0] !== slot) count();
      // The array ends before an index if the iteration has removed its last elements.
      else if (!Number.isInteger(key) || (key as number) < 1) throw new LuaError("invalid key to 'next'");
    }
    const entries = this.#entries!;
    for (let found = entries.next(); !found.done; found = entries.next()) {
      const entry = found.value;
      if (entry[1] === undefined || entry[1] === MOVED) {
        count();
        continue;
      }
      this.#key = entry[0] = keyOf(entry[0]);
      return entry as Entry;
    }
    this.#entries = undefined;
    return undefined;
  }

  #slotOf(key: LuaValue, adds = false): Slot {
    if (typeof key !== "string") return typeof key === "number" ? slotOfNumber(key) : key;
    if (key.length <= HASHED_LENGTH_MAX) return slotOfText(key);
    // A read must not change the table. Readonly tables outlive a script, and the next one would allocate less.
    const root = this.#longKeys ?? new LongKey();
    if (adds) this.#longKeys = root;
    return root.find(key, adds);
  }

  #dropEmptyKeys(map: Entries): void {
    for (const [slot, value] of map) if (value === undefined || value === MOVED) map.delete(slot);
    this.#emptyKeys = 0;
  }

  #shorten(): void {
    const { array } = this;
    array.pop();
    while (array.length > 0 && array[array.length - 1] === undefined) array.pop();
  }

  /** The array has grown: the keys that follow may be in the map. */
  #moveToArray(): void {
    const { array } = this;
    const map = this.#map!;
    for (;;) {
      const slot = slotOfNumber(array.length + 1);
      const value = map.get(slot) ?? undefined;
      if (value === undefined) return;
      map.set(slot, MOVED);
      this.#emptyKeys++;
      array.push(value);
    }
  }
}

export function tableOf(entries: Readonly<Record<string, LuaValue>>): LuaTable {
  const table = new LuaTable();
  for (const key in entries) table.set(key, entries[key]);
  return table;
}

export function listOf(values: readonly LuaValue[]): LuaTable {
  const table = new LuaTable();
  for (let at = 0; at < values.length; at++) table.set(at + 1, values[at]);
  return table;
}
