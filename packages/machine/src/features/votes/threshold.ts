// Thresholds: the weight that a vote needs. A relative threshold, such as `majority`, follows the total weight when a panel
// changes.

import { rangedInteger, word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { pollErrors } from "./errors.ts";

/** The weight that a vote needs, as text: `majority`, `twothirds`, `all`, or a weight in decimal. */
export type Threshold = string;

/**
 * Converts a threshold to a weight, for a panel with this total weight. Throws if the threshold is invalid or exceeds the total.
 */
export function weightOf(threshold: Threshold, total: number): number {
  if (threshold === "majority") return Math.floor(total / 2) + 1;
  if (threshold === "twothirds") return Math.ceil((2 * total) / 3);
  if (threshold === "all") return total;
  return rangedInteger(threshold, 1, total, () => pollErrors.threshold(total));
}

export const thresholdArgument = (arg: ByteString): Threshold => word(arg);
