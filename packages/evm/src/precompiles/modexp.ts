// Modular exponentiation (EIP-198), with the limits of EIP-7823 and the gas of EIP-7883.
import { bitLength, fromBigInt, NO_BYTES, padded, toBigInt } from "../bytes.ts";
import type { Precompile } from "./precompile.ts";

const HEADER_BYTES = 96;
const OPERAND_BYTES_MAX = 1024;

const read = (input: Uint8Array, start: number, length: number): bigint => toBigInt(padded(input, start, length));

/** Reads the lengths of the base, the exponent and the modulus from the input. */
function lengthsOf(input: Uint8Array): readonly [number, number, number] {
  return [Number(read(input, 0, 32)), Number(read(input, 32, 32)), Number(read(input, 64, 32))];
}

export const modexp: Precompile = {
  gas(input, { usesCancun }) {
    const [base, exponent, modulus] = lengthsOf(input);
    if (!usesCancun && Math.max(base, exponent, modulus) > OPERAND_BYTES_MAX) return Number.POSITIVE_INFINITY;
    const limbs = Math.ceil(Math.max(base, modulus) / 8);
    const headBits = Math.max(0, bitLength(read(input, HEADER_BYTES + base, Math.min(32, exponent))) - 1);
    const rounds = Math.max(1, (usesCancun ? 8 : 16) * Math.max(0, exponent - 32) + headBits);
    if (usesCancun) return Math.max(200, Math.floor((limbs * limbs * rounds) / 3));
    return Math.max(500, (limbs <= 4 ? 16 : 2 * limbs * limbs) * rounds);
  },
  steps(input) {
    const [base, exponent, modulus] = lengthsOf(input);
    if (modulus === 0) return 20;
    const limbs = Math.ceil(modulus / 8);
    return 20 + (base + modulus) / 2 + (8 * exponent + 1) * (1 + limbs / 4 + (limbs * limbs) / 64);
  },
  run(input) {
    const [baseLength, exponentLength, modulusLength] = lengthsOf(input);
    if (modulusLength === 0) return NO_BYTES;
    const modulus = read(input, HEADER_BYTES + baseLength + exponentLength, modulusLength);
    if (modulus === 0n) return new Uint8Array(modulusLength);
    const base = read(input, HEADER_BYTES, baseLength) % modulus;
    let power = 1n;
    for (const bit of read(input, HEADER_BYTES + baseLength, exponentLength).toString(2)) {
      power = (power * power) % modulus;
      if (bit === "1") power = (power * base) % modulus;
    }
    return fromBigInt(power, modulusLength);
  },
};
