// The distances between vectors. The sums have a fixed order, so IEEE 754 gives all replicas the same result.
//
// Keep integers of arbitrary size out of this file. If a file mentions their type, the build checks the result of each operator in
// it, which takes many times as long as the arithmetic.
import { type ByteString, writeBytes } from "@quorate/machine";
import { storedWidth, type VectorShape } from "./numbers.ts";

/**
 * Returns a function that takes the encoded vectors of one document, and computes the distance from `query` to the nearest of
 * them. For the metric L2, the result is the square of the distance.
 */
export function distanceFrom(query: readonly number[], shape: VectorShape): (payload: ByteString) => number {
  const { dimensions, metric } = shape;
  const width = storedWidth(shape);
  // The loops take four components at a time. The added zeros change no sum.
  const own = new Float64Array(4 * Math.ceil(dimensions / 4));
  own.set(query);
  // A typed array has the byte order of the processor, which is little-endian on all supported platforms.
  const other = width === 4 ? new Float32Array(own.length) : new Float64Array(own.length);
  const otherBytes = new Uint8Array(other.buffer);
  const ownSquares = query.reduce((sum, value) => sum + value * value, 0);
  return (payload) => {
    let nearest = Number.POSITIVE_INFINITY;
    for (let start = 0; start < payload.length; start += width * dimensions) {
      writeBytes(payload.slice(start, start + width * dimensions), otherBytes);
      const distance = metric === "L2" ? squaredDistance(own, other) : productDistance(own, other, metric, ownSquares);
      if (distance < nearest) nearest = distance;
    }
    return width === 4 ? Math.fround(nearest) : nearest;
  };
}

function squaredDistance(own: Float64Array, other: Float32Array | Float64Array): number {
  let sum = 0;
  for (let at = 0; at < own.length; at += 4) {
    const a = other[at]! - own[at]!;
    const b = other[at + 1]! - own[at + 1]!;
    const c = other[at + 2]! - own[at + 2]!;
    const d = other[at + 3]! - own[at + 3]!;
    sum = sum + a * a + b * b + c * c + d * d;
  }
  return sum;
}

function productDistance(
  own: Float64Array,
  other: Float32Array | Float64Array,
  metric: "IP" | "COSINE",
  ownSquares: number,
): number {
  let sum = 0;
  let squares = 0;
  for (let at = 0; at < own.length; at += 4) {
    const a = other[at]!;
    const b = other[at + 1]!;
    const c = other[at + 2]!;
    const d = other[at + 3]!;
    sum = sum + a * own[at]! + b * own[at + 1]! + c * own[at + 2]! + d * own[at + 3]!;
    squares = squares + a * a + b * b + c * c + d * d;
  }
  if (metric === "IP") return 1 - sum;
  return sum === 0 ? 1 : Math.max(0, 1 - sum / Math.sqrt(squares * ownSquares));
}
