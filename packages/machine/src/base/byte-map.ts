// A map and a set for strings that clients choose. Use them instead of `Map` and `Set` for such keys.
//
// V8 hashes most strings with a secret seed, but not all. The hash of an array index such as "65536" can be its value,
// and that of a string above 16,383 characters is its length. With such keys in one bucket, a command that fits its
// budget takes half a minute. So short numbers get a prefix here, and long strings are found in a tree.
//
// Entries are in the order of insertion, as in a `Map`.

import type { ByteString } from "./byte-string.ts";
import { type ByteTree, byteTree } from "./byte-tree.ts";

const HASHED_LENGTH_MAX = 16_383;
const INDEX_DIGITS_MAX = 10;
/**
 * The prefix that is added to keys that look like array indexes, because V8 hashes those predictably. Its character code is above
 * 255, so no key, which is a byte string, begins with it.
 */
const PREFIX = "\uffff";

/**
 * An object that replaces a very long string as the key in the underlying `Map`. V8 hashes a very long string only by its length,
 * so clients could cause hash collisions with such keys. The hash of an object is random.
 */
type Token = { readonly key: ByteString };
type Slot = string | Token;

function shortSlot(key: ByteString): string {
  if (key.length > INDEX_DIGITS_MAX || key === "") return key;
  const first = key.charCodeAt(0);
  return first >= 0x30 && first <= 0x39 ? PREFIX + key : key;
}

function keyOf(slot: Slot): ByteString {
  if (typeof slot !== "string") return slot.key;
  if (!slot.startsWith(PREFIX)) return slot;
  // A slice would keep two bytes for each character, and so would each string that is built from it.
  let key = "";
  for (let at = 1; at < slot.length; at++) key += String.fromCharCode(slot.charCodeAt(at));
  return key;
}

export class ByteMap<Value> implements Iterable<[ByteString, Value]> {
  readonly #values = new Map<Slot, Value>();
  #tokens: ByteTree<Token> | undefined;

  get size(): number {
    return this.#values.size;
  }

  get(key: ByteString): Value | undefined {
    return this.#values.get(this.#slot(key));
  }

  has(key: ByteString): boolean {
    return this.#values.has(this.#slot(key));
  }

  set(key: ByteString, value: Value): void {
    const slot = this.#slot(key);
    if (typeof slot !== "string") (this.#tokens ??= byteTree()).set(key, slot);
    this.#values.set(slot, value);
  }

  delete(key: ByteString): boolean {
    const slot = this.#slot(key);
    if (typeof slot !== "string") this.#tokens?.delete(key);
    return this.#values.delete(slot);
  }

  clear(): void {
    this.#values.clear();
    this.#tokens = undefined;
  }

  *keys(): Generator<ByteString, void> {
    for (const slot of this.#values.keys()) yield keyOf(slot);
  }

  values(): IterableIterator<Value> {
    return this.#values.values();
  }

  *[Symbol.iterator](): Generator<[ByteString, Value], void> {
    for (const [slot, value] of this.#values) yield [keyOf(slot), value];
  }

  #slot(key: ByteString): Slot {
    return key.length <= HASHED_LENGTH_MAX ? shortSlot(key) : (this.#tokens?.get(key) ?? { key });
  }
}

export class ByteSet implements Iterable<ByteString> {
  readonly #members = new ByteMap<true>();

  constructor(members: Iterable<ByteString> = []) {
    for (const member of members) this.add(member);
  }

  get size(): number {
    return this.#members.size;
  }

  has(member: ByteString): boolean {
    return this.#members.has(member);
  }

  add(member: ByteString): void {
    this.#members.set(member, true);
  }

  delete(member: ByteString): boolean {
    return this.#members.delete(member);
  }

  clear(): void {
    this.#members.clear();
  }

  [Symbol.iterator](): Iterator<ByteString> {
    return this.#members.keys();
  }
}
