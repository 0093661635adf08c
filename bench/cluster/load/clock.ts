import { setTimeout as pause } from "node:timers/promises";

export { pause };

/** Milliseconds on a monotonic clock that all processes of this machine share. */
export function now(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
