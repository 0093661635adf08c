// The precompiles of the curves BN254 (EIP-196, EIP-197) and BLS12-381 (EIP-2537): encodings and prices around the library.
import type { BlsCurvePair } from "@noble/curves/abstract/bls.js";
import type { Fp2 } from "@noble/curves/abstract/tower.js";
import type { WeierstrassPoint, WeierstrassPointCons } from "@noble/curves/abstract/weierstrass.js";
import { bls12_381 } from "@noble/curves/bls12-381.js";
import { bn254 } from "@noble/curves/bn254.js";
import { concatBytes } from "@noble/hashes/utils.js";
import { fromBigInt, padded, toBigInt } from "../bytes.ts";
import type { Precompile } from "./precompile.ts";

/** The binary encoding of one coordinate of a point on an elliptic curve: its size, and the functions that decode and encode it. */
interface Coordinate<T> {
  readonly bytes: number;
  read(bytes: Uint8Array): T;
  write(value: T): Uint8Array;
}

const plain = (bytes: number): Coordinate<bigint> => ({ bytes, read: toBigInt, write: (x) => fromBigInt(x, bytes) });

function extension(half: number, first: keyof Fp2, second: keyof Fp2): Coordinate<Fp2> {
  return {
    bytes: 2 * half,
    read: (bytes) => ({ [first]: toBigInt(bytes.subarray(0, half)), [second]: toBigInt(bytes.subarray(half)) }) as Fp2,
    write: (value) => concatBytes(fromBigInt(value[first], half), fromBigInt(value[second], half)),
  };
}

class Group<T> {
  readonly Point: WeierstrassPointCons<T>;
  readonly coordinate: Coordinate<T>;
  /** The size of an encoded point. */
  readonly bytes: number;

  constructor(Point: WeierstrassPointCons<T>, coordinate: Coordinate<T>) {
    this.Point = Point;
    this.coordinate = coordinate;
    this.bytes = 2 * coordinate.bytes;
  }

  /** Decodes the point at `start`. Returns undefined if the point is not on the curve. */
  read(input: Uint8Array, start: number): WeierstrassPoint<T> | undefined {
    const { Point, coordinate } = this;
    const { Fp } = Point;
    const x = coordinate.read(padded(input, start, coordinate.bytes));
    const y = coordinate.read(padded(input, start + coordinate.bytes, coordinate.bytes));
    if (!Fp.isValid(x) || !Fp.isValid(y)) return undefined;
    if (Fp.is0(x) && Fp.is0(y)) return Point.ZERO;
    return Fp.eql(Fp.sqr(y), Fp.add(Fp.mul(Fp.sqr(x), x), Point.CURVE().b)) ? Point.fromAffine({ x, y }) : undefined;
  }

  readInSubgroup(input: Uint8Array, start: number): WeierstrassPoint<T> | undefined {
    const point = this.read(input, start);
    return point !== undefined && (point.is0() || point.isTorsionFree()) ? point : undefined;
  }

  write(point: WeierstrassPoint<T>): Uint8Array {
    if (point.is0()) return new Uint8Array(this.bytes);
    const { x, y } = point.toAffine();
    return concatBytes(this.coordinate.write(x), this.coordinate.write(y));
  }

  add(input: Uint8Array): Uint8Array | undefined {
    const left = this.read(input, 0);
    const right = this.read(input, this.bytes);
    return left && right && this.write(left.add(right));
  }

  /** Computes a multi-scalar multiplication: the sum of the input's points, each multiplied by the scalar that follows it. */
  sumOfProducts(input: Uint8Array): Uint8Array | undefined {
    let sum = this.Point.ZERO;
    for (let at = 0; at < input.length; at += this.bytes + 32) {
      const point = this.readInSubgroup(input, at);
      if (point === undefined) return undefined;
      sum = sum.add(point.multiplyUnsafe(toBigInt(padded(input, at + this.bytes, 32)) % this.Point.Fn.ORDER));
    }
    return this.write(sum);
  }
}

function checkPairing(curve: BlsCurvePair, first: Group<bigint>, second: Group<Fp2>, input: Uint8Array) {
  const pairs = [];
  for (let at = 0; at < input.length; at += first.bytes + second.bytes) {
    const g1 = first.readInSubgroup(input, at);
    const g2 = second.readInSubgroup(input, at + first.bytes);
    if (g1 === undefined || g2 === undefined) return undefined;
    if (!g1.is0() && !g2.is0()) pairs.push({ g1, g2 });
  }
  const { Fp12 } = curve.fields;
  return fromBigInt(pairs.length === 0 || Fp12.eql(curve.pairingBatch(pairs), Fp12.ONE) ? 1n : 0n);
}

type Run = (input: Uint8Array) => Uint8Array | undefined;

const fixed = (gas: number, steps: number, run: Run): Precompile => ({ gas: () => gas, steps: () => steps, run });
const exactly =
  (bytes: number, run: Run): Run =>
  (input) =>
    input.length === bytes ? run(input) : undefined;

/**
 * Creates a precompile whose input is a list of at least `least` items of `bytes` bytes each. `gas` and `steps` receive the
 * number of items.
 */
function repeated(bytes: number, least: number, gas: (n: number) => number, steps: (n: number) => number, run: Run) {
  return {
    gas: ({ length }) => gas(Math.floor(length / bytes)),
    steps: ({ length }) => steps(Math.floor(length / bytes)),
    run: (input) => (input.length % bytes === 0 && input.length >= least * bytes ? run(input) : undefined),
  } satisfies Precompile;
}

const BN_G1 = new Group(bn254.G1.Point, plain(32));
const BN_G2 = new Group(bn254.G2.Point, extension(32, "c1", "c0"));

export const BN254: readonly Precompile[] = [
  fixed(150, 200, (input) => BN_G1.add(input)),
  fixed(6000, 6000, (input) => BN_G1.sumOfProducts(padded(input, 0, 96))),
  repeated(
    192,
    0,
    (pairs) => 45_000 + 34_000 * pairs,
    (pairs) => 40_000 + 50_000 * pairs,
    (input) => checkPairing(bn254, BN_G1, BN_G2, input),
  ),
];

const BLS_G1 = new Group(bls12_381.G1.Point, plain(64));
const BLS_G2 = new Group(bls12_381.G2.Point, extension(64, "c0", "c1"));

/**
 * The gas price of one scalar multiplication in the group G1 of BLS12-381, in thousandths of the full price (EIP-2537). The entry
 * at index k − 1 applies to a call with k multiplications. The last entry also applies to larger calls.
 */
const G1_DISCOUNTS = [
  1000, 949, 848, 797, 764, 750, 738, 728, 719, 712, 705, 698, 692, 687, 682, 677, 673, 669, 665, 661, 658, 654, 651,
  648, 645, 642, 640, 637, 635, 632, 630, 627, 625, 623, 621, 619, 617, 615, 613, 611, 609, 608, 606, 604, 603, 601,
  599, 598, 596, 595, 593, 592, 591, 589, 588, 586, 585, 584, 582, 581, 580, 579, 577, 576, 575, 574, 573, 572, 570,
  569, 568, 567, 566, 565, 564, 563, 562, 561, 560, 559, 558, 557, 556, 555, 554, 553, 552, 551, 550, 549, 548, 547,
  547, 546, 545, 544, 543, 542, 541, 540, 540, 539, 538, 537, 536, 536, 535, 534, 533, 532, 532, 531, 530, 529, 528,
  528, 527, 526, 525, 525, 524, 523, 522, 522, 521, 520, 520, 519,
];
const G2_DISCOUNTS = [
  1000, 1000, 923, 884, 855, 832, 812, 796, 782, 770, 759, 749, 740, 732, 724, 717, 711, 704, 699, 693, 688, 683, 679,
  674, 670, 666, 663, 659, 655, 652, 649, 646, 643, 640, 637, 634, 632, 629, 627, 624, 622, 620, 618, 615, 613, 611,
  609, 607, 606, 604, 602, 600, 598, 597, 595, 593, 592, 590, 589, 587, 586, 584, 583, 582, 580, 579, 578, 576, 575,
  574, 573, 571, 570, 569, 568, 567, 566, 565, 563, 562, 561, 560, 559, 558, 557, 556, 555, 554, 553, 552, 552, 551,
  550, 549, 548, 547, 546, 545, 545, 544, 543, 542, 541, 541, 540, 539, 538, 537, 537, 536, 535, 535, 534, 533, 532,
  532, 531, 530, 530, 529, 528, 528, 527, 526, 526, 525, 524, 524,
];

function addition<T>(group: Group<T>, gas: number, steps: number): Precompile {
  return fixed(
    gas,
    steps,
    exactly(2 * group.bytes, (input) => group.add(input)),
  );
}

function products<T>(group: Group<T>, gas: number, discounts: readonly number[], steps: number): Precompile {
  return repeated(
    group.bytes + 32,
    1,
    (count) => Math.floor((count * gas * (discounts[count - 1] ?? discounts.at(-1)!)) / 1000),
    (count) => count * steps,
    (input) => group.sumOfProducts(input),
  );
}

function mapping<T>(group: Group<T>, gas: number, steps: number, map: (value: T) => unknown): Precompile {
  const run: Run = (input) => {
    const value = group.coordinate.read(input);
    return group.Point.Fp.isValid(value) ? group.write(map(value) as WeierstrassPoint<T>) : undefined;
  };
  return fixed(gas, steps, exactly(group.coordinate.bytes, run));
}

export const BLS12: readonly Precompile[] = [
  addition(BLS_G1, 375, 300),
  products(BLS_G1, 12_000, G1_DISCOUNTS, 14_000),
  addition(BLS_G2, 600, 500),
  products(BLS_G2, 22_500, G2_DISCOUNTS, 40_000),
  repeated(
    384,
    1,
    (pairs) => 37_700 + 32_600 * pairs,
    (pairs) => 50_000 + 50_000 * pairs,
    (input) => checkPairing(bls12_381, BLS_G1, BLS_G2, input),
  ),
  // The library declares an array parameter, but its code expects a single value.
  mapping(BLS_G1, 5500, 7500, (value) => bls12_381.G1.mapToCurve(value as never)),
  mapping(BLS_G2, 23_800, 25_000, ({ c0, c1 }) => bls12_381.G2.mapToCurve([c0, c1])),
];
