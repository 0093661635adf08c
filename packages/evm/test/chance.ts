// Seeded random values.
import { createHash } from "node:crypto";
import { toBigInt } from "../src/index.ts";

export class Chance {
  readonly #seed: string;
  #pool = Buffer.alloc(0);
  #refills = 0;

  constructor(seed: string) {
    this.#seed = seed;
  }

  bytes(length: number): Uint8Array {
    if (this.#pool.length < length)
      this.#pool = createHash("shake128", { outputLength: length + 4096 })
        .update(`${this.#seed}/${this.#refills++}`)
        .digest();
    const bytes = Uint8Array.from(this.#pool.subarray(0, length));
    this.#pool = this.#pool.subarray(length);
    return bytes;
  }

  below(bound: number): number {
    return this.bytes(4).reduce((sum, byte) => sum * 256 + byte, 0) % bound;
  }

  once(inHowMany: number): boolean {
    return this.below(inHowMany) === 0;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)]!;
  }

  some<T>(most: number, make: () => T): T[] {
    return Array.from({ length: this.below(most + 1) }, make);
  }

  /** Returns a random 256-bit word, which is often small or next to a power of two. */
  word(): bigint {
    if (this.once(3)) return BigInt(this.below(40));
    if (this.once(2)) return toBigInt(this.bytes(1 + this.below(32)));
    return BigInt.asUintN(
      256,
      (1n << BigInt(this.pick([0, 7, 8, 32, 64, 128, 160, 255, 256]))) + BigInt(this.below(3) - 1),
    );
  }
}
