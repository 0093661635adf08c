// Whether the heap or the disk of the lasting replica grows after the first ten minutes, beyond the data that are kept.
//
// The size of a backup measures these data. The hostile tenant comes and goes, so each comparison takes the lowest
// sample of four minutes: once around minute 10, and once at the end.
import type { Point } from "./journal.ts";
import type { Mode } from "./replicas.ts";

const MIB = 2 ** 20;
const WINDOW_MINUTES = 4;
const FIRST_WINDOW_END = 12;
/** Until then, faults may restart the lasting replica. Its caches fill again before the first window. */
export const RESTARTS_END_MINUTE = 4;

export const KEPT = "kept data";
/** The quota of the hostile tenant. */
export const HOSTILE_BYTES = 64 * MIB;
/** From docs/reference/replica.md, for a cluster in which one member gets all large writes. */
export const LOG_MIB_MAX: Readonly<Record<Mode, number>> = { crash: 264, byzantine: 456 };

/** The clients add less in an hour. Without this limit, a leak in the state would count as kept data. */
const KEPT_BYTES_PER_HOUR = 16 * MIB;
/** A cached record takes several times its size, and so does a page of the state with its free room. */
const PER_KEPT_BYTE = 4;
/** Compiled code and recent blocks. */
const HEAP_NOISE = 16 * MIB;
/** A replaced value keeps its pages until the flush has ended, and while a backup reads it. */
const STATE_COPIES = 2;
/** Free pages that are too scattered for a large value. */
const STATE_NOISE = 32 * MIB;

export interface Growth {
  readonly text: string;
  readonly isTooLarge: boolean;
}

const mib = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;

/** Empty if the run is too short for two windows. */
export function growthOf(sizes: ReadonlyMap<string, readonly Point[]>, minutes: number, mode: Mode): readonly Growth[] {
  if (minutes < FIRST_WINDOW_END + WINDOW_MINUTES) return [];
  const lowest = (name: string, end: number): number => {
    const points = sizes.get(name)?.filter(({ minute }) => minute > end - WINDOW_MINUTES && minute <= end) ?? [];
    if (points.length === 0) throw new Error(`${name} has no sample in the minutes before ${end}`);
    return Math.min(...points.map(({ value }) => value));
  };
  const compare = (name: string, limitOf: (before: number) => number): Growth => {
    const [before, after] = [lowest(name, FIRST_WINDOW_END), lowest(name, minutes)];
    const limit = limitOf(before);
    const text = `${name}: ${mib(before)} at minute 10, ${mib(after)} at the end; the limit is ${mib(limit)}`;
    return { text, isTooLarge: after > limit };
  };
  const explained = PER_KEPT_BYTE * Math.max(0, lowest(KEPT, minutes) - lowest(KEPT, FIRST_WINDOW_END));
  // The backups can miss the moment at which the tenant is full.
  const mostKept = Math.max(HOSTILE_BYTES, ...sizes.get(KEPT)!.map(({ value }) => value));
  // The log rises and falls with the checkpoints. It may exceed its limit for a short time, during a flush or a snapshot.
  const log = sizes.get("log of r1") ?? [];
  const lasting = Math.max(...log.map(({ minute }) => lowest("log of r1", minute)));
  const [peak, logLimit] = [Math.max(...log.map(({ value }) => value)), LOG_MIB_MAX[mode] * MIB];
  return [
    compare(KEPT, (before) => before + (KEPT_BYTES_PER_HOUR * minutes) / 60),
    compare("heap of r1", (before) => before + explained + HEAP_NOISE),
    // The file does not shrink, and the hostile tenant may first fill its quota after minute 10.
    compare("state of r1", (before) => Math.max(before, STATE_COPIES * mostKept) + explained + STATE_NOISE),
    {
      text: `log of r1: ${mib(lowest("log of r1", FIRST_WINDOW_END))} at minute 10, ${mib(lowest("log of r1", minutes))} at the end, at most ${mib(peak)}; for ${WINDOW_MINUTES} minutes ${mib(lasting)}, where the limit is ${mib(logLimit)}`,
      isTooLarge: lasting > logLimit,
    },
  ];
}
