// Counts the writes of members to their disk. It needs Linux.
//
// Bytes and operations come from the block device, so they include the file system's journal and the writes of other programs.
// The byte counters of a process are not used: `wchar` includes sockets, and `write_bytes` counts a whole folio of the page cache
// for each changed page.
import { existsSync, readFileSync, statSync } from "node:fs";

const SECTOR_BYTES = 512;
/** The positions of two counters in the file `stat` of a block device. */
const STAT = { writes: 4, writtenSectors: 6 };

/** The work of one member for one command. The figures of the disk are empty if the folder has no block device, as on tmpfs. */
export interface DiskWork {
  readonly "disk bytes": number | "";
  readonly "disk operations": number | "";
  /** The system calls that write, including those on sockets. */
  readonly "write calls": number;
}

/**
 * Begins to count for the members with these process ids, whose data are in `folder`. Returns a function that divides the work so
 * far by the number of members and of commands.
 */
export function countDiskWork(folder: string, pids: readonly number[]): (commands: number) => DiskWork {
  const deviceBefore = deviceCounters(folder);
  const callsBefore = writeCalls(pids);
  return (commands) => {
    const device = deviceCounters(folder)?.map((count, at) => (count - deviceBefore![at]!) / pids.length / commands);
    return {
      "disk bytes": device === undefined ? "" : Math.round(SECTOR_BYTES * device[STAT.writtenSectors]!),
      "disk operations": device?.[STAT.writes] ?? "",
      "write calls": (writeCalls(pids) - callsBefore) / pids.length / commands,
    };
  };
}

function deviceCounters(folder: string): readonly number[] | undefined {
  const { dev } = statSync(folder);
  const major = (dev >>> 8) & 0xfff;
  const minor = (dev & 0xff) | ((dev >>> 12) & 0xfff00);
  const file = `/sys/dev/block/${major}:${minor}/stat`;
  return existsSync(file) ? readFileSync(file, "latin1").trim().split(/\s+/).map(Number) : undefined;
}

function writeCalls(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + Number(/syscw: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, "latin1"))![1]), 0);
}
