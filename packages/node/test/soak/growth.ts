// Checks whether the heap or the disk of the lasting replica grows after the first ten minutes, by more than the data that the
// cluster keeps.
//
// The size of a backup measures the kept data. The hostile tenant is created and dropped repeatedly, so each comparison takes the
// lowest sample of four minutes: once around minute 10, and once at the end.
import type { Point } from "./journal.ts";
import type { Mode } from "./replicas.ts";

const MIB = 2 ** 20;
const WINDOW_MINUTES = 4;
const FIRST_WINDOW_END = 12;
/**
 * The minute of the soak after which faults no longer restart the replica that the soak checks for memory leaks. The caches of
 * that replica then have time to fill again before the first of the memory measurements that the check compares.
 */
export const RESTARTS_END_MINUTE = 4;

export const KEPT = "kept data";
/** The quota in bytes of the tenant that sends worst-case commands during the soak. */
export const HOSTILE_BYTES = 64 * MIB;
/**
 * The maximum size of a replica's block log during the soak, in crash mode and in Byzantine mode. The figures are those that
 * docs/reference/replica.md gives for a cluster in which one member gets all large writes.
 */
export const LOG_MIB_MAX: Readonly<Record<Mode, number>> = { crash: 264, byzantine: 456 };

/**
 * The amount per hour by which the cluster's data, measured as the size of a backup, may grow during the soak. It is more than
 * the clients add. The heap and the disk are allowed to grow with this data, so without this limit a leak inside the state would
 * go unnoticed.
 */
const KEPT_BYTES_PER_HOUR = 16 * MIB;
/**
 * The bytes by which a replica's heap or state file may grow during the soak for each byte by which the cluster's data grows,
 * measured as the size of a backup. The factor is needed because an entry takes several times its size in the cache, and also in
 * the partly filled pages of the state file.
 */
const PER_KEPT_BYTE = 4;
/**
 * The bytes by which a replica's heap may grow during the soak regardless of the cluster's data. They allow for compiled code and
 * for recent blocks.
 */
const HEAP_NOISE = 16 * MIB;
/**
 * The number of copies of the cluster's data that a replica's state file may hold without counting as a leak. It is more than one
 * because the pages of a replaced value stay in use until the flush has ended, and while a backup reads them.
 */
const STATE_COPIES = 2;
/**
 * The bytes by which a replica's state file may grow during the soak regardless of the cluster's data. They allow for free pages
 * that are too scattered to be reused for a large value.
 */
const STATE_NOISE = 32 * MIB;

export interface Growth {
  readonly text: string;
  readonly isTooLarge: boolean;
}

const mib = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MiB`;

/**
 * Checks the soak's measurements for leaks. For each measured size, such as a replica's heap, it compares a period of a few
 * minutes early in the run with the last such period, and reports whether the size grew too much. Returns an empty list if the
 * run is too short for two such periods.
 */
export function growthOf(sizes: ReadonlyMap<string, readonly Point[]>, minutes: number, mode: Mode): readonly Growth[] {
  if (minutes < FIRST_WINDOW_END + WINDOW_MINUTES) return [];
  const lowest = (name: string, end: number): number => {
    const points = sizes.get(name)?.filter(({ minute }) => minute > end - WINDOW_MINUTES && minute <= end) ?? [];
    if (points.length === 0) throw new Error(`${name} has no sample in the minutes before ${end}`);
    return Math.min(...points.map(({ value }) => value));
  };
  const compare = (name: string, limitOf: (before: number) => number): Growth => {
    const before = lowest(name, FIRST_WINDOW_END);
    const after = lowest(name, minutes);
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
  const peak = Math.max(...log.map(({ value }) => value));
  const logLimit = LOG_MIB_MAX[mode] * MIB;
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
