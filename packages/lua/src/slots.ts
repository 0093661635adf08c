// Maps the keys of a table to keys of a `Map` that a script cannot make collide.
//
// V8 hashes most strings with a secret seed, and objects by a random number. It uses no seed for numbers and for strings that look
// like an array index, and hashes a long string only by its length. Those keys are replaced. No result depends on a hash.
import type { LuaValue } from "./value.ts";

export type Slot = LuaValue | LongKey;

/** V8 hashes the characters of strings up to this length. */
export const HASHED_LENGTH_MAX = 16_383;
/** Digits of the largest integer that V8 treats as an index. */
const INDEX_LENGTH_MAX = 16;
/** First characters of replaced keys. The characters of Lua strings end at 255. */
const NUMBER_MARK = 0xffff;
const DIGITS_MARK = 0xfffe;
const DIGITS_PREFIX = String.fromCharCode(DIGITS_MARK);

const float = new Float64Array(1);
const units = new Uint16Array(float.buffer);

/** A node in a tree of the long keys of one table. Each level hashes one part of the key. */
export class LongKey {
  #parts: Map<string, LongKey> | undefined;
  /** The key that ends at this node. */
  text = "";

  /** The node of a key. If `adds` is false and the key is unknown, a node that is in no table. */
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

/** For a string of at most `HASHED_LENGTH_MAX` characters. */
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

/** A slice would keep two bytes for each character, and so would each string that a script builds from it. */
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
