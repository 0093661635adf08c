// The arithmetic of INCRBY, HINCRBY and their variants.
import { INT64_MAX, INT64_MIN } from "@quorate/machine";
import { errors } from "../errors.ts";

/** Adds two results of `compactInt64`. Throws if the sum does not fit into a signed 64-bit integer. */
export function incremented(value: number | bigint, amount: number | bigint): number | bigint {
  if (typeof value === "number" && typeof amount === "number") return value + amount;
  const sum = BigInt(value) + BigInt(amount);
  if (sum < INT64_MIN || sum > INT64_MAX) throw errors.incrementOverflow();
  return sum;
}
