// The weighted median of each coordinate of the ballots.

import type { Budget } from "../../accounts/budget.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { pollErrors } from "./errors.ts";
import type { Ballot } from "./polls.ts";

/**
 * The size limit of a vote whose result is the median of the ballots: the number of voters times the count of numbers in each
 * ballot must not exceed it. It bounds the work of computing the median.
 */
export const NUMBERS_MAX = 65_536;
const NUMBER_BYTES_MAX = 32;
const DECIMAL = /^[+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:e[+-]?[0-9]+)?$/i;
/** The steps for parsing and sorting one number of a ballot. */
const NUMBER_STEPS = 3;
/** The step limit for computing the median of a vote's ballots. It is more than the largest allowed vote needs. */
export const MEDIAN_STEPS_MAX: number = 2 * NUMBER_STEPS * NUMBERS_MAX;

/** Throws unless the value consists of `length` finite numbers. */
export function checkVector(budget: Budget, value: ByteString, length: number): void {
  budget.chargeScan(value.length);
  const numbers = value.split(",", length + 1);
  budget.step(numbers.length);
  if (numbers.length !== length) throw pollErrors.ballotLength(length);
  const invalid = numbers.findIndex(
    (text) => text.length > NUMBER_BYTES_MAX || !DECIMAL.test(text) || !Number.isFinite(Number(text)),
  );
  if (invalid >= 0) throw pollErrors.ballotNumber(invalid + 1, NUMBER_BYTES_MAX);
}

/**
 * Returns the weighted median of the ballots, each of which is a list of `length` numbers. The median is taken separately for
 * each position: it is the least number such that at least half of the voters' weight is on numbers at or below it.
 *
 * If less than half of the weight is dishonest, the median lies between two numbers of honest voters. It is always a number from
 * a ballot, so nothing is rounded.
 */
export function medianOf(budget: Budget, ballots: readonly Ballot[], length: number): ByteString {
  budget.step(NUMBER_STEPS * ballots.length * length);
  const cast = ballots.reduce((sum, { weight }) => sum + weight, 0);
  const vectors = ballots.map(({ weight, value }) => ({ weight, numbers: value.split(",").map(Number) }));
  const coordinate = (at: number): number => {
    vectors.sort((left, right) => left.numbers[at]! - right.numbers[at]!);
    let below = 0;
    return vectors.find(({ weight }) => 2 * (below += weight) >= cast)!.numbers[at]!;
  };
  return Array.from({ length }, (_, at) => coordinate(at)).join(",");
}
