// Compares a name with many patterns in one pass. Servers and feeds compare names with a user's patterns where no budget counts
// the work, so the time for each byte of a name must be small for all patterns.
//
// A pattern has a bit for each of its symbols that is not a star, and one for its end. A bit is set if the symbols before it
// match the part of the name that was read. A star keeps the bit after it set. So a byte of the name takes one operation for 32
// bytes of patterns.
import type { ByteString } from "../base/byte-string.ts";
import { symbolsOf } from "../base/glob.ts";

/**
 * The row numbers of the matcher's bit table, which has a column for each position in the patterns. Rows 0 to 255 mark the
 * positions that match each byte value. `ANY` marks the positions that match every byte, `STARS` those after a `*`, and `STARTS`
 * the first position of each pattern. `ROWS` is the number of rows.
 */
const ANY = 256;
const STARS = 257;
const STARTS = 258;
const ROWS = 259;

export class GlobSet {
  readonly #words: number;
  readonly #table: Int32Array;
  /**
   * For each pattern, the position of its last bit in the bit vector with which `some` tracks all partial matches. After the
   * whole name is read, that bit is set if the pattern matches.
   */
  readonly #ends: number[] = [];

  constructor(patterns: readonly ByteString[]) {
    const words = (this.#words = Math.ceil(patterns.reduce((bits, { length }) => bits + length + 1, 0) / 32));
    const table = (this.#table = new Int32Array(ROWS * words));
    let bit = 0;
    const set = (row: number): void => {
      table[row * words + (bit >> 5)]! |= 1 << (bit & 31);
    };
    for (const pattern of patterns) {
      set(STARTS);
      for (const symbol of symbolsOf(pattern)) {
        if (symbol === "star") set(STARS);
        else if (symbol === "any") set(ANY);
        else if (typeof symbol === "number") set(symbol);
        else for (let code = 0; code < symbol.length; code++) if (symbol[code] === 1) set(code);
        if (symbol !== "star") bit++;
      }
      this.#ends.push(bit++);
    }
  }

  /**
   * Whether the name matches at least one of the patterns. Only patterns for whose index the filter `counts` returns true are
   * considered.
   */
  some(name: ByteString, counts: (index: number) => boolean): boolean {
    const table = this.#table;
    const words = this.#words;
    const any = ANY * words;
    const stars = STARS * words;
    const state: number[] = [];
    for (let word = 0; word < words; word++) state.push(table[STARTS * words + word]!);
    for (let at = 0; at < name.length; at++) {
      const row = name.charCodeAt(at) * words;
      let carry = 0;
      let alive = 0;
      for (let word = 0; word < words; word++) {
        const before = state[word]!;
        const passed = before & (table[row + word]! | table[any + word]!);
        alive |= state[word] = (passed << 1) | carry | (before & table[stars + word]!);
        carry = passed >>> 31;
      }
      if (alive === 0) return false;
    }
    return this.#ends.some((bit, index) => (state[bit >> 5]! & (1 << (bit & 31))) !== 0 && counts(index));
  }
}
