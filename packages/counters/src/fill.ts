// Computes the values of caches, so that a hit and a miss leave the same counts.
//
// A unit of work pays no ticks for a fill, because only some replicas run it. The fill has a fixed limit of ticks, and depends only on its
// key: so it fails on all replicas or on none. Its objects share the heap with those of the unit. So a miss needs as many free bytes as
// the fill allocates, and a hit demands the same number, although it allocates nothing.
import { ALLOCATION_MAX, charge, runningTally, Tally, type TallyHost } from "./tally.ts";

/** About one second. */
const FILL_TICKS = 2 ** 28;

const NO_LIMITS: TallyHost = { exceeded: () => undefined, long() {} };

export interface Filled<Value> {
  readonly value: Value;
  /** What the fill has allocated. */
  readonly bytes: number;
  /** False if the fill was allowed to exceed a limit. A cache must not keep such a value, because a later miss would fail. */
  readonly isWithinLimits: boolean;
}

let isFilling = false;

/** Computes a value for a cache. If that exceeds a limit, the running unit of work has exceeded it. */
export function fill<Value>(compute: () => Value): Filled<Value> {
  if (isFilling) throw new TypeError("the fill of a cache must not use a cache");
  const unit = runningTally();
  unit?.check();
  const tally = new Tally(unit?.host ?? NO_LIMITS, FILL_TICKS, unit?.bytesLeft ?? ALLOCATION_MAX);
  isFilling = true;
  let [value, isFailed]: [Value | undefined, boolean] = [undefined, true];
  try {
    value = compute();
    tally.check();
    isFailed = false;
  } finally {
    isFilling = false;
    tally.end();
    if (tally.exceeded !== undefined) unit?.exceed(tally.exceeded);
    // No replica keeps a failure, so all of them have done this work.
    else if (isFailed) charge(tally.ticks, 0);
  }
  return { value, bytes: tally.bytes, isWithinLimits: tally.exceeded === undefined };
}

/** Returns a kept value. Fails where its fill would fail now. */
export function reuse<Value>({ bytes, value }: Filled<Value>): Value {
  if (isFilling) throw new TypeError("the fill of a cache must not use a cache");
  const unit = runningTally();
  unit?.check();
  if (unit !== undefined && bytes > unit.bytesLeft) unit.exceed("bytes");
  return value;
}
