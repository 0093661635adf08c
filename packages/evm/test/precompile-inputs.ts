// Valid inputs of the precompiles.
import type { Fp2 } from "@noble/curves/abstract/tower.js";
import type { WeierstrassPoint } from "@noble/curves/abstract/weierstrass.js";
import { bls12_381 } from "@noble/curves/bls12-381.js";
import { bn254 } from "@noble/curves/bn254.js";
import { p256 } from "@noble/curves/nist.js";
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { concatBytes } from "@noble/hashes/utils.js";
import { fromBigInt, toBigInt } from "../src/index.ts";
import type { Chance } from "./chance.ts";

const numbers = (bytes: number, ...values: bigint[]): Uint8Array =>
  concatBytes(...values.map((x) => fromBigInt(x, bytes)));
const bn1 = ({ x, y }: WeierstrassPoint<bigint>) => numbers(32, x, y);
const bn2 = ({ x, y }: WeierstrassPoint<Fp2>) => numbers(32, x.c1, x.c0, y.c1, y.c0);
const bls1 = ({ x, y }: WeierstrassPoint<bigint>) => numbers(64, x, y);
const bls2 = ({ x, y }: WeierstrassPoint<Fp2>) => numbers(64, x.c0, x.c1, y.c0, y.c1);
const [BN1, BN2, BLS1, BLS2] = [bn254.G1, bn254.G2, bls12_381.G1, bls12_381.G2].map(({ Point }) => Point.BASE) as [
  WeierstrassPoint<bigint>,
  WeierstrassPoint<Fp2>,
  WeierstrassPoint<bigint>,
  WeierstrassPoint<Fp2>,
];

/** Returns a small random multiple of the point `base`, which is sometimes the point at infinity. */
function multiple<T>(base: WeierstrassPoint<T>, chance: Chance): WeierstrassPoint<T> {
  return Array.from({ length: chance.below(8) }).reduce<WeierstrassPoint<T>>(
    (sum) => sum.add(base),
    base.subtract(base),
  );
}

const fieldElement = (chance: Chance): bigint => toBigInt(chance.bytes(47));
const repeat = (chance: Chance, make: () => Uint8Array[]): Uint8Array =>
  concatBytes(...make(), ...chance.some(1, make).flat());

export const PRECOMPILE_INPUTS: Readonly<Record<number, (chance: Chance) => Uint8Array>> = {
  1(chance) {
    const hash = chance.bytes(32);
    const signature = secp256k1.sign(hash, chance.bytes(32), { prehash: false, format: "recovered" });
    return concatBytes(hash, numbers(32, 27n + BigInt(signature[0]!)), signature.subarray(1));
  },
  2: (chance) => chance.bytes(chance.below(200)),
  3: (chance) => chance.bytes(chance.below(200)),
  4: (chance) => chance.bytes(chance.below(200)),
  5(chance) {
    const lengths = [0, 1, 2].map(() => chance.pick([0, 1, 31, 32, 33, 64, 70]));
    return concatBytes(numbers(32, ...lengths.map(BigInt)), ...lengths.map((length) => chance.bytes(length)));
  },
  6: (chance) => concatBytes(bn1(multiple(BN1, chance)), bn1(multiple(BN1, chance))),
  7: (chance) => concatBytes(bn1(multiple(BN1, chance)), chance.bytes(32)),
  8(chance) {
    const a = multiple(BN1, chance);
    const b = multiple(BN2, chance);
    return concatBytes(bn1(a), bn2(b), bn1(chance.once(2) ? a : a.negate()), bn2(b));
  },
  9: (chance) => concatBytes(numbers(4, BigInt(chance.below(24))), chance.bytes(208), Uint8Array.of(chance.below(2))),
  11: (chance) => concatBytes(bls1(multiple(BLS1, chance)), bls1(multiple(BLS1, chance))),
  12: (chance) => repeat(chance, () => [bls1(multiple(BLS1, chance)), chance.bytes(32)]),
  13: (chance) => concatBytes(bls2(multiple(BLS2, chance)), bls2(multiple(BLS2, chance))),
  14: (chance) => repeat(chance, () => [bls2(multiple(BLS2, chance)), chance.bytes(32)]),
  15(chance) {
    const a = multiple(BLS1, chance);
    const b = multiple(BLS2, chance);
    return concatBytes(bls1(a), bls2(b), bls1(chance.once(2) ? a : a.negate()), bls2(b));
  },
  16: (chance) => numbers(64, fieldElement(chance)),
  17: (chance) => numbers(64, fieldElement(chance), fieldElement(chance)),
  256(chance) {
    const hash = chance.bytes(32);
    const key = chance.bytes(32).fill(1, 0, 1);
    return concatBytes(
      hash,
      p256.sign(hash, key, { prehash: false, lowS: false }),
      p256.getPublicKey(key, false).subarray(1),
    );
  },
};
