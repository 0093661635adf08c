// Throughput of the block log compared with the minimum: one write and one fdatasync of the same bytes into a preallocated
// file. Both alternate in the same run. The rates depend on the disk; the ratio does not.
import { closeSync, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createDataDirectory } from "@quorate/replica";
import { type LogRecord, openDataDirectory } from "@quorate/replica/internals";

export interface StorageRow {
  /** The number of records that are synced together. */
  readonly group: number;
  readonly recordBytes: number;
  readonly recordsPerSecond: number;
  readonly mbPerSecond: number;
  /**
   * The throughput of the block log, divided by that of writing the same bytes directly to a preallocated file with one fdatasync
   * for each write. It is at most 1.
   */
  readonly ratioToBare: number;
}

const RECORD_BYTES = 256;
const GROUPS = [1, 64, 512];
/**
 * The number of times that the measurement is repeated. The result is the median, so that a brief slowdown of the disk does not
 * change it.
 */
const TURNS = 21;
const GROUPS_PER_TURN = 40;
const BARE_BYTES = 32 * 1024 * 1024;

/** Measures the throughput of the block log on the disk that holds `folder`. */
export async function benchStorage(folder: string = tmpdir()): Promise<readonly StorageRow[]> {
  const root = mkdtempSync(join(folder, "quorate-bench-"));
  try {
    const rows: StorageRow[] = [];
    for (const group of GROUPS) rows.push(await benchGroup(join(root, `group-${group}`), group));
    return rows;
  } finally {
    rmSync(root, { recursive: true });
  }
}

async function benchGroup(directory: string, group: number): Promise<StorageRow> {
  const cluster = { directory, genesisHash: new Uint8Array(32), clusterId: "00".repeat(16) };
  await createDataDirectory(cluster);
  const data = await openDataDirectory({ ...cluster, durability: "fsync" });
  const log = data.blockLog!;
  const bare = bareFile(join(directory, "bare"));
  const bytes = new Uint8Array(RECORD_BYTES).map((_, index) => index * 31);
  const joined = new Uint8Array(group * RECORD_BYTES).map((_, index) => index * 31);
  let sequence = 0;
  const logMs: number[] = [];
  const ratios: number[] = [];
  for (let turn = -1; turn < TURNS; turn++) {
    // Preallocates the next segments, as a replica does between bursts.
    await log.checkSpace();
    const started = performance.now();
    for (let at = 0; at < GROUPS_PER_TURN; at++) {
      const records: LogRecord[] = [];
      for (let each = 0; each < group; each++) {
        sequence += 1;
        records.push({ sequence, round: sequence, bytes });
      }
      log.append(records);
      await log.sync();
    }
    const between = performance.now();
    for (let at = 0; at < GROUPS_PER_TURN; at++) bare.write(joined);
    // The first turn is a warm-up.
    if (turn < 0) continue;
    logMs.push(between - started);
    ratios.push((performance.now() - between) / (between - started));
    log.forget(sequence);
  }
  bare.close();
  await data.close();
  const records = GROUPS_PER_TURN * group;
  const turnMs = median(logMs);
  return {
    group,
    recordBytes: RECORD_BYTES,
    recordsPerSecond: Math.round((records / turnMs) * 1000),
    mbPerSecond: Number(((records * RECORD_BYTES) / turnMs / 1000).toFixed(2)),
    ratioToBare: Number(median(ratios).toFixed(2)),
  };
}

function median(values: readonly number[]): number {
  return values.toSorted((left, right) => left - right)[values.length >> 1] ?? 0;
}

function bareFile(path: string): { write(bytes: Uint8Array): void; close(): void } {
  const fd = openSync(path, "w");
  const zeros = new Uint8Array(1024 * 1024);
  for (let at = 0; at < BARE_BYTES; at += zeros.length) writeSync(fd, zeros, 0, zeros.length, at);
  fdatasyncSync(fd);
  let position = 0;
  return {
    write(bytes) {
      if (position + bytes.length > BARE_BYTES) position = 0;
      writeSync(fd, bytes, 0, bytes.length, position);
      fdatasyncSync(fd);
      position += bytes.length;
    },
    close: () => closeSync(fd),
  };
}
