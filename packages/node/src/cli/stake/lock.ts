// The values of `--lock`.
import { InvalidArgumentError } from "@commander-js/extra-typings";

const UNITS: Readonly<Record<string, number>> = { d: 24 * 3600, h: 3600, m: 60, s: 1 };

/** Parses a lock time such as `30d`, and returns it in seconds. */
export function readLock(value: string): number {
  const [, count, unit = ""] = /^(\d{1,4})([smhd])$/.exec(value) ?? [];
  if (count === undefined) throw new InvalidArgumentError("Give a time, as in 30d, 12h, 5m or 90s.");
  return Number(count) * UNITS[unit]!;
}

export function printLock(seconds: number): string {
  const [unit, size] = Object.entries(UNITS).find(([, size]) => seconds >= size && seconds % size === 0) ?? ["s", 1];
  return `${seconds / size}${unit}`;
}
