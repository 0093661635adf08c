// Computes the values of caches, so that a hit and a miss leave the same counts.
//
// A fill is the computation of a value after a miss. A unit of work pays no ops for a fill, because only some replicas run it.
// The fill has a fixed op limit, and depends only on its key, so it fails on all replicas or on none. Its objects share the
// heap with those of the unit. So a miss needs as many free bytes as the fill allocates, and a hit demands the same number,
// although it allocates nothing.
import { ALLOCATION_MAX, charge, runningTally, Tally, type TallyHost } from "./tally.ts";

/** The limit on the work for computing one value of a cache, in ops of about 4 ns. It amounts to about one second. */
const FILL_OPS = 2 ** 28;

const NO_LIMITS: TallyHost = { exceeded: () => undefined, long() {} };

export interface Filled<Value> {
  readonly value: Value;
  /** The number of bytes that were allocated to compute the value. */
  readonly bytes: number;
  /**
   * Whether the value was computed within the limits on work and memory. If not, a cache must not keep the value. Otherwise a
   * command would succeed on a replica that has the value cached, and fail on a replica that must compute it.
   */
  readonly isWithinLimits: boolean;
}

let isFilling = false;

/**
 * Calls `compute` to get a value that is missing from a cache. If the computation succeeds, it is not charged to the running unit
 * of work, because other replicas may have the value in their caches. If the computation exceeds a limit on work or memory, the
 * unit counts as having exceeded that limit.
 */
export function fill<Value>(compute: () => Value): Filled<Value> {
  if (isFilling) throw new TypeError("the fill of a cache must not use a cache");
  const unit = runningTally();
  unit?.check();
  const tally = new Tally(unit?.host ?? NO_LIMITS, FILL_OPS, unit?.bytesLeft ?? ALLOCATION_MAX);
  isFilling = true;
  let value: Value | undefined;
  let isFailed: boolean = true;
  try {
    value = compute();
    tally.check();
    isFailed = false;
  } finally {
    isFilling = false;
    tally.end();
    if (tally.exceeded !== undefined) unit?.exceed(tally.exceeded);
    // No replica caches a failure, so all replicas have done this work, and the unit can pay for it.
    else if (isFailed) charge(tally.ops, 0);
  }
  return { value, bytes: tally.bytes, isWithinLimits: tally.exceeded === undefined };
}

/**
 * Returns a value that was found in a cache. Fails if the running unit of work has less memory left than it took to compute the
 * value. A replica that does not have the value cached would fail while computing it, and all replicas must get the same result.
 */
export function reuse<Value>({ bytes, value }: Filled<Value>): Value {
  if (isFilling) throw new TypeError("the fill of a cache must not use a cache");
  const unit = runningTally();
  unit?.check();
  if (unit !== undefined && bytes > unit.bytesLeft) unit.exceed("bytes");
  return value;
}
