// Random numbers that are equal on all replicas. The seed is the commit's digest and the position of the command in the
// commit.

import { INT64_MAX, int64 } from "./arguments.ts";
import type { ByteString } from "./byte-string.ts";
import type { MachineConfig } from "./config.ts";
import { errors, wouldExceed } from "./errors.ts";
import { VALUE_BYTES } from "./reply.ts";

export class Random {
  #a: number;
  #b: number;
  #c: number;
  #d: number;

  constructor(seed: ByteString) {
    // Derives four words from the seed. The sfc32 generator mixes them further.
    let word = 0x811c9dc5;
    const next = (): number => {
      for (let index = 0; index < seed.length; index++) word = Math.imul(word ^ seed.charCodeAt(index), 0x01000193);
      word = Math.imul(word ^ (word >>> 15), 0x2c1b3c6d) + 0x9e3779b9;
      return word >>> 0;
    };
    this.#a = next();
    this.#b = next();
    this.#c = next();
    this.#d = 1;
    for (let round = 0; round < 12; round++) this.#word();
  }

  /** Returns the current state of the random number generator, for `restore`. */
  save(): readonly [number, number, number, number] {
    return [this.#a, this.#b, this.#c, this.#d];
  }

  restore([a, b, c, d]: readonly [number, number, number, number]): void {
    this.#a = a;
    this.#b = b;
    this.#c = c;
    this.#d = d;
  }

  /**
   * Returns a uniformly distributed integer from 0 to `bound` - 1. `bound` may come from a client: an invalid one throws an error
   * reply.
   */
  below(bound: number): number {
    const span = 0x1_0000_0000_0000;
    if (!Number.isInteger(bound) || bound < 1 || bound > span) throw errors.randomBound();
    const limit = span - (span % bound);
    for (;;) {
      const value = (this.#word() & 0xffff) * 0x1_0000_0000 + this.#word();
      if (value < limit) return value % bound;
    }
  }

  #word(): number {
    const sum = (this.#a + this.#b + this.#d) | 0;
    this.#d = (this.#d + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) + sum;
    this.#c |= 0;
    return sum >>> 0;
  }
}

/**
 * Parses the number of elements to choose at random. A negative count allows repetition. `pairs` means that each choice returns
 * two elements.
 */
export function choiceCount(arg: ByteString, pairs = false): number {
  const count = int64(arg);
  const bound = pairs ? INT64_MAX / 2n : INT64_MAX;
  if (count >= -bound && count <= bound) return Number(count);
  throw count < -INT64_MAX ? errors.notBetween(-INT64_MAX, INT64_MAX) : errors.outOfRange();
}

/**
 * Chooses `count` different indexes from 0 to `size` - 1 at random, or all of them if there are fewer. All subsets are equally
 * likely.
 */
export function distinctRanks(random: Random, size: number, count: number): number[] {
  if (count >= size) return Array.from({ length: size }, (_, rank) => rank);
  // Floyd's algorithm: one random number per element, even if `count` is close to `size`.
  const chosen = new Set<number>();
  for (let last = size - count; last < size; last++) {
    const rank = random.below(last + 1);
    chosen.add(chosen.has(rank) ? last : rank);
  }
  return [...chosen];
}

/**
 * Chooses `count` random indexes below `size`, with repetition, and returns the value that `choose` gives for each. A client can
 * ask for any `count`, so the loop throws as soon as the values would exceed the size limit of a reply.
 */
export function repeatedChoices<T>(
  {
    meter,
    random,
    config,
  }: {
    readonly meter: { step(): void };
    readonly random: Random;
    readonly config: Pick<MachineConfig, "replyBytesMax">;
  },
  size: number,
  count: number,
  choose: (rank: number) => { readonly chosen: T; readonly bytes: number },
): T[] {
  const choices: T[] = [];
  let bytes = VALUE_BYTES * count;
  for (let left = count; left > 0; left--) {
    if (bytes > config.replyBytesMax) throw wouldExceed(config.replyBytesMax);
    meter.step();
    const { chosen, bytes: more } = choose(random.below(size));
    bytes += more;
    choices.push(chosen);
  }
  return choices;
}
