// Whether the heap or the disk of the lasting replica grows after the first ten minutes, beyond the data that are kept.
//
// The size of a backup measures these data. The hostile tenant comes and goes, so each comparison takes the lowest
// sample of four minutes: once around minute 10, and once at the end.
import type { Point } from "./journal.ts";

const MIB = 2 ** 20;
const WINDOW_MINUTES = 4;
const FIRST_WINDOW_END = 12;
/** Until then, faults may restart the lasting replica. Its caches fill again before the first window. */
export const RESTARTS_END_MINUTE = 4;

export const KEPT = "kept data";

/**
 * `perKeptByte`: a cached record takes several times its size, and so does a page of the state with its free room.
 * `noise`: for the heap, compiled code and recent blocks. For the disk, four segments of the log.
 */
const LIMITS = {
  "heap of r1": { perKeptByte: 4, noise: 16 * MIB },
  "disk of r1": { perKeptByte: 4, noise: 32 * MIB },
};

export interface Growth {
  readonly text: string;
  readonly isTooLarge: boolean;
}

/** Empty if the run is too short for two windows. */
export function growthOf(sizes: ReadonlyMap<string, readonly Point[]>, minutes: number): readonly Growth[] {
  if (minutes < FIRST_WINDOW_END + WINDOW_MINUTES) return [];
  const lowest = (name: string, end: number): number => {
    const points = sizes.get(name)?.filter(({ minute }) => minute > end - WINDOW_MINUTES && minute <= end) ?? [];
    if (points.length === 0) throw new Error(`${name} has no sample in the minutes before ${end}`);
    return Math.min(...points.map(({ value }) => value));
  };
  const kept = Math.max(0, lowest(KEPT, minutes) - lowest(KEPT, FIRST_WINDOW_END));
  const mib = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;
  return Object.entries(LIMITS).map(([name, { noise, perKeptByte }]) => {
    const [before, after] = [lowest(name, FIRST_WINDOW_END), lowest(name, minutes)];
    const limit = before + perKeptByte * kept + noise;
    const text = `${name}: ${mib(before)} at minute 10, ${mib(after)} at the end; ${mib(kept)} more data allow ${mib(limit)}`;
    return { text, isTooLarge: after > limit };
  });
}
