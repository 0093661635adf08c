// Random numbers from a seed. A run must repeat exactly on every machine, so all arithmetic uses 32-bit integers. A fork depends only on
// the seed and its label, not on earlier draws: a new draw in one part of the simulator does not change the others.

export interface Rng {
  /** The next 32 bits, as an integer in [0, 2^32). */
  bits(): number;
  /** A number in [0, 1), in steps of 2^-32. */
  next(): number;
  /** An integer in [0, below), every one equally likely. `below` is an integer in [1, 2^32]. */
  integer(below: number): number;
  /**
   * Returns true with the given probability: never for 0, always for 1. Every call consumes one random number, even for 0 and 1.
   */
  chance(probability: number): boolean;
  /** An element of the list, which must not be empty. */
  pick<T>(list: readonly T[]): T;
  /** A copy of the list in random order. */
  shuffle<T>(list: readonly T[]): T[];
  /** An exponentially distributed number with this mean. */
  exponential(mean: number): number;
  /** Returns an independent random number generator. The same label always gives the same sequence of numbers. */
  fork(label: string): Rng;
}

/** Creates a deterministic random number generator from a seed. A number and its decimal text are the same seed. */
export function createRng(seed: number | string): Rng {
  return new Xoshiro128(scramble([], String(seed)));
}

const TWO_POW_32 = 0x1_0000_0000;

/** The random number generator xoshiro128** by Blackman and Vigna. It has 16 bytes of state and a period of 2^128 - 1. */
class Xoshiro128 implements Rng {
  readonly #origin: readonly number[];
  #a: number;
  #b: number;
  #c: number;
  #d: number;

  constructor(origin: readonly number[]) {
    this.#origin = origin;
    [this.#a = 0, this.#b = 0, this.#c = 0, this.#d = 0] = origin;
  }

  bits(): number {
    const result = Math.imul(rotateLeft(Math.imul(this.#b, 5), 7), 9) >>> 0;
    const shifted = this.#b << 9;
    this.#c ^= this.#a;
    this.#d ^= this.#b;
    this.#b ^= this.#c;
    this.#a ^= this.#d;
    this.#c ^= shifted;
    this.#d = rotateLeft(this.#d, 11);
    return result;
  }

  next(): number {
    return this.bits() / TWO_POW_32;
  }

  integer(below: number): number {
    if (!Number.isInteger(below) || below < 1 || below > TWO_POW_32) {
      throw new RangeError(`integer(below) needs an integer in [1, 2^32], not ${below}`);
    }
    // Draws above the last multiple of `below` would favour small results.
    const limit = TWO_POW_32 - (TWO_POW_32 % below);
    let draw = this.bits();
    while (draw >= limit) draw = this.bits();
    return draw % below;
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  pick<T>(list: readonly T[]): T {
    if (list.length === 0) throw new RangeError("pick needs a list that is not empty");
    return list[this.integer(list.length)]!;
  }

  shuffle<T>(list: readonly T[]): T[] {
    const items = [...list];
    for (let last = items.length - 1; last > 0; last--) {
      const other = this.integer(last + 1);
      const item = items[last]!;
      items[last] = items[other]!;
      items[other] = item;
    }
    return items;
  }

  exponential(mean: number): number {
    return -mean * Math.log(1 - this.next());
  }

  fork(label: string): Rng {
    return new Xoshiro128(scramble(this.#origin, label));
  }
}

function rotateLeft(word: number, by: number): number {
  return (word << by) | (word >>> (32 - by));
}

/**
 * Derives the initial state of a random number generator, four 32-bit words, by hashing the initial state of its parent
 * (`origin`) and a text. The hash includes the lengths of both, so that the parent's words cannot be confused with characters of
 * the text.
 */
function scramble(origin: readonly number[], text: string): readonly number[] {
  const lanes = [0x9e3779b9, 0x7f4a7c15, 0xf39cc060, 0x5cedc834].map((constant) => {
    let word = constant | 0;
    for (const part of origin) word = mix(word, part, constant);
    for (let at = 0; at < text.length; at++) word = mix(word, text.charCodeAt(at), constant);
    word = mix(word, text.length + origin.length * TWO_POW_16, constant);
    return finish(word);
  });
  // With an all-zero state, xoshiro returns only zeros.
  return lanes.every((lane) => lane === 0) ? [1, 0, 0, 0] : lanes;
}

const TWO_POW_16 = 0x1_0000;

function mix(word: number, part: number, constant: number): number {
  return Math.imul(rotateLeft(word ^ finish((part + constant) | 0), 13), 5) + (constant | 1);
}

function finish(word: number): number {
  word = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35);
  return word ^ (word >>> 16);
}
