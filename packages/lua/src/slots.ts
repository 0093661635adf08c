// Maps the keys of a table to keys of a `Map` that a script cannot make collide.
//
// V8 hashes most strings with a secret seed, and objects by a random number. It uses no seed for numbers and for strings that look
// like an array index, and hashes a long string only by its length. Those keys are replaced. No result depends on a hash.
import type { LuaValue } from "./value.ts";

export type Slot = LuaValue | LongKey;

/** The maximum length of a string that V8 hashes by its characters. V8 hashes a longer string only by its length. */
export const HASHED_LENGTH_MAX = 16_383;
/**
 * The number of digits of the longest string that V8 may treat as an array index. V8 hashes such strings without a secret seed,
 * so `slotOfText` replaces every string of at most this length that begins with a digit.
 */
const INDEX_LENGTH_MAX = 16;
/**
 * `NUMBER_MARK` and `DIGITS_MARK` are the first characters of the `Map` keys that stand for a Lua number and for a short Lua
 * string that begins with a digit. Such a key never equals a Lua string, because the character codes of a Lua string are at most
 * 255.
 */
const NUMBER_MARK = 0xffff;
const DIGITS_MARK = 0xfffe;
const DIGITS_PREFIX = String.fromCharCode(DIGITS_MARK);

const float = new Float64Array(1);
const units = new Uint16Array(float.buffer);

/**
 * A node of a trie that holds those string keys of one Lua table that are too long for V8 to hash by their characters. Each level
 * of the trie looks up the next `HASHED_LENGTH_MAX` characters of a key.
 */
export class LongKey {
  #parts: Map<string, LongKey> | undefined;
  /** The whole string key whose path through the trie ends at this node. */
  text = "";

  /**
   * Returns the trie node of the string key `text`. If the key is not in the trie and `adds` is true, it adds the key. If `adds`
   * is false, it returns a new node that is not part of the trie, so that a lookup with that node finds nothing.
   */
  find(text: string, adds: boolean): LongKey {
    let node: LongKey = this;
    for (let at = 0; at < text.length; at += HASHED_LENGTH_MAX) {
      const part = slotOfText(text.slice(at, at + HASHED_LENGTH_MAX));
      let next = node.#parts?.get(part);
      if (next === undefined) {
        next = new LongKey();
        if (!adds) return next;
        (node.#parts ??= new Map()).set(part, next);
      }
      node = next;
    }
    node.text = text;
    return node;
  }
}

/**
 * Returns the key under which a table's JavaScript `Map` stores a Lua string of at most `HASHED_LENGTH_MAX` characters. A short
 * string that begins with a digit gets a prefix, because V8 would hash an array index without its secret seed, so that a script
 * could cause collisions.
 */
export function slotOfText(text: string): string {
  if (text.length === 0 || text.length > INDEX_LENGTH_MAX) return text;
  const first = text.charCodeAt(0);
  return first <= 57 && first >= 48 ? DIGITS_PREFIX + text : text;
}

export function slotOfNumber(value: number): string {
  // -0 and 0 are the same key.
  float[0] = value === 0 ? 0 : value;
  return String.fromCharCode(NUMBER_MARK, units[0]!, units[1]!, units[2]!, units[3]!);
}

/**
 * Returns the Lua string that a `Map` key stands for, by removing the marker character at the start of the key. The marker's code
 * is above 255, so V8 stores the key with two bytes per character. A slice of the key would also take two bytes per character,
 * and so would every string that a script builds from it. Therefore this function copies the characters.
 */
function withoutMark(slot: string): string {
  const codes = new Array<number>(slot.length - 1);
  for (let at = 1; at < slot.length; at++) codes[at - 1] = slot.charCodeAt(at);
  return String.fromCharCode(...codes);
}

export function keyOf(slot: Slot): LuaValue {
  if (typeof slot !== "string") return slot instanceof LongKey ? slot.text : slot;
  const first = slot === "" ? 0 : slot.charCodeAt(0);
  if (first === DIGITS_MARK) return withoutMark(slot);
  if (first !== NUMBER_MARK) return slot;
  for (let at = 0; at < units.length; at++) units[at] = slot.charCodeAt(at + 1);
  return float[0];
}
