// The precompiled contracts, by address. `npm run bench -- evm` shows the time of their steps.
import { p256 } from "@noble/curves/nist.js";
import { ripemd160 } from "@noble/hashes/legacy.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { concatBytes } from "@noble/hashes/utils.js";
import { type Address, fromBigInt, NO_BYTES, padded, toAddress, toBigInt, wordsIn } from "../bytes.ts";
import { recoverAddress, unlessRefused } from "../signature.ts";
import { blake2 } from "./blake2.ts";
import { BLS12, BN254 } from "./curves.ts";
import { modexp } from "./modexp.ts";
import type { Precompile } from "./precompile.ts";

/**
 * The steps for recovering the signer of a secp256k1 signature. A replica does this either with a native library or in
 * JavaScript, and the value lies between the running times of the two.
 */
export const RECOVER_STEPS = 1000;

const ecrecover: Precompile = {
  gas: () => 3000,
  steps: () => RECOVER_STEPS,
  run(input, { recover }) {
    const word = (index: number): bigint => toBigInt(padded(input, 32 * index, 32));
    const signature = { parity: Number(word(1) - 27n), r: word(2), s: word(3) };
    const address = recoverAddress(padded(input, 0, 32), signature, recover);
    return address === undefined ? NO_BYTES : fromBigInt(BigInt(address));
  },
};

const p256verify: Precompile = {
  gas: () => 6900,
  steps: () => 8000,
  run(input) {
    if (input.length !== 160) return NO_BYTES;
    const hash = input.subarray(0, 32);
    const signature = input.subarray(32, 96);
    const key = concatBytes(Uint8Array.of(4), input.subarray(96));
    const isValid = unlessRefused(() => p256.verify(signature, hash, key, { prehash: false, lowS: false }));
    return isValid === true ? fromBigInt(1n) : NO_BYTES;
  },
};

function linear(gas: number, wordGas: number, wordSteps: number, run: (input: Uint8Array) => Uint8Array): Precompile {
  return {
    gas: ({ length }) => gas + wordGas * wordsIn(length),
    steps: ({ length }) => 2 + wordSteps * (4 + wordsIn(length)),
    run: (input) => run(input),
  };
}

/** A stub for the KZG point evaluation precompile, which always fails. Only blob transactions need it. */
const kzg: Precompile = { gas: () => 50_000, steps: () => 0, run: () => undefined };

const BEFORE_OSAKA = [
  ecrecover,
  linear(60, 12, 1, sha256),
  linear(600, 120, 2, (input) => concatBytes(new Uint8Array(12), ripemd160(input))),
  linear(15, 3, 1 / 16, (input) => input.slice()),
  modexp,
  ...BN254,
  blake2,
  kzg,
];

const byAddress = (list: readonly Precompile[]): Map<Address, Precompile> =>
  new Map(list.map((precompile, index) => [toAddress(BigInt(index + 1)), precompile]));

const CANCUN = byAddress(BEFORE_OSAKA);
const OSAKA = byAddress([...BEFORE_OSAKA, ...BLS12]).set(toAddress(0x100n), p256verify);

export function precompileAt(address: Address, usesCancun: boolean): Precompile | undefined {
  return (usesCancun ? CANCUN : OSAKA).get(address);
}
