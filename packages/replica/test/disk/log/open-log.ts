// Opens block logs with small segments.
import { type Files, type LogRecord, SegmentLog, type SegmentLogOptions } from "../../../src/disk/log/index.ts";
import { scanLog } from "../../../src/disk/log/scan.ts";
import type { LogIdentity } from "../../../src/disk/log/segment.ts";

export const IDENTITY: LogIdentity = {
  genesisHash: new Uint8Array(32).fill(7),
  clusterId: "0123456789abcdef0123456789abcdef",
  incarnation: 1,
};
export const SEGMENT_BYTES = 4096;

export async function openLog(
  files: Files,
  directory = "/log",
  options: Partial<SegmentLogOptions> = {},
): Promise<SegmentLog> {
  const scan = await scanLog(files, directory, options.identity ?? IDENTITY);
  return SegmentLog.begin(scan, {
    files,
    directory,
    identity: IDENTITY,
    segmentBytes: SEGMENT_BYTES,
    reservedSegments: 1,
    softFreeBytes: 0,
    keepFreeBytes: 0,
    durability: "fsync",
    instance: Buffer.from("a instance"),
    ...options,
  });
}

export async function recordsOf(log: SegmentLog): Promise<LogRecord[]> {
  const records: LogRecord[] = [];
  for await (const part of log.parts())
    for (const one of part) records.push({ ...one, bytes: new Uint8Array(one.bytes) });
  return records;
}

/** Returns a log record with pseudo-random content that is unique to its sequence number. */
export function record(sequence: number, length = 40): LogRecord {
  const bytes = Uint8Array.from({ length }, (_, index) => {
    const mixed = Math.imul(sequence * 8192 + index, 0x9e3779b1);
    return Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 24;
  });
  return { sequence, round: sequence, bytes };
}
