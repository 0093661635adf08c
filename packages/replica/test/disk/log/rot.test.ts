// Bits that change after they were durable, as opposed to torn writes.

import { scaled, temporaryDirectory } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { nodeFiles, type SegmentLog, StorageError } from "../../../src/disk/log/index.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/disk/log/segment.ts";
import { MemoryFiles } from "./memory-files.ts";
import { openLog, record, recordsOf, SEGMENT_BYTES } from "./open-log.ts";

const LENGTHS = [300, 0, 1200, 40, 900, 900, 2000, 5, 77];

async function written(): Promise<{ readonly files: MemoryFiles; readonly log: SegmentLog }> {
  const files = new MemoryFiles();
  const log = await openLog(files);
  for (const [index, length] of LENGTHS.entries()) {
    log.append([record(index + 1, length)]);
    await log.sync();
  }
  return { files, log };
}

const EXPECTED = LENGTHS.map((length, index) => record(index + 1, length));

const isCorruption = (error: unknown): boolean => error instanceof StorageError && error.code === "corruption";

/**
 * Reads and verifies all records of the block log once, as the background check for disk corruption does. Returns the number of
 * records.
 */
async function scrubWhole(log: SegmentLog): Promise<number> {
  let records = 0;
  for (let lap = false; !lap;) {
    const report = await log.scrub(500);
    records += report.records;
    lap = report.lap;
  }
  return records;
}

describe("corruption of the block log", () => {
  it("of any bit is detected, and no corrupt record is returned", async () => {
    const { files } = await written();
    const clean = files.afterKill();
    const logs = clean.paths.filter((path) => path.endsWith(".log"));
    // Every bit in use, and some of the zeros after it.
    const used = logs.flatMap((path) => {
      const end = Math.min(clean.bytesOf(path).length, clean.bytesOf(path).findLastIndex((byte) => byte !== 0) + 40);
      return Array.from({ length: end }, (_, at) => ({ path, at }));
    });
    let corruptions = 0;
    const stride = scaled({ small: 23, all: 11, long: 1 });
    for (const [index, { path, at }] of used.entries()) {
      if (index % stride !== 0) continue;
      const spoilt = files.afterKill();
      const bytes = spoilt.bytesOf(path);
      bytes[at] = bytes[at]! ^ (1 << (index % 8));
      try {
        // Corruption of the last entry, a mark, looks like a torn write and loses nothing.
        expect(await recordsOf(await openLog(spoilt))).toEqual(EXPECTED);
      } catch (error) {
        if (!isCorruption(error)) throw error;
        corruptions += 1;
      }
    }
    expect(corruptions * stride).toBeGreaterThan(EXPECTED.reduce((sum, { bytes }) => sum + bytes.length, 0));
  });

  it("is found by a read and by a scrub", async () => {
    await fc.assert(
      fc.property(fc.nat(LENGTHS.length - 1), fc.nat(), fc.nat(7), async (index, place, bit) => {
        const { files, log } = await written();
        const sequence = index + 1;
        const target = record(sequence, LENGTHS[index]!);
        const path = files.paths.find(
          (name) => name.endsWith(".log") && files.bytesOf(name).includes(Buffer.from(target.bytes)),
        )!;
        if (target.bytes.length < 5) return;
        const bytes = files.bytesOf(path);
        const at = bytes.indexOf(target.bytes) - 28 + (place % (target.bytes.length + 28));
        bytes[at] = bytes[at]! ^ (1 << bit);
        await expect(log.readFrom(sequence, 1)).rejects.toSatisfy(isCorruption);
        for (const other of EXPECTED)
          if (other.sequence !== sequence) expect(await log.readFrom(other.sequence, 1)).toEqual([other]);
        await expect(recordsOf(log)).rejects.toSatisfy(isCorruption);
        await expect(scrubWhole(log)).rejects.toSatisfy(isCorruption);
      }),
      { numRuns: scaled({ small: 10, all: 20, long: 60 }) },
    );
  });

  it("is found by a scrub in every entry", async () => {
    const { files, log } = await written();
    const logs = files.paths.filter((path) => path.endsWith(".log"));
    let found = 0;
    for (const path of logs) {
      const bytes = files.bytesOf(path);
      const isSpare = bytes.findLastIndex((byte) => byte !== 0) < SEGMENT_HEADER_BYTES;
      if (isSpare) continue;
      for (let at = 0; at <= bytes.findLastIndex((byte) => byte !== 0); at++) {
        bytes[at]! ^= 1 << (at % 8);
        await expect(scrubWhole(log), `byte ${at} of ${path}`).rejects.toSatisfy(isCorruption);
        bytes[at]! ^= 1 << (at % 8);
        found += 1;
      }
    }
    expect(found).toBeGreaterThan(LENGTHS.reduce((sum, length) => sum + length, 0));
    // The bit is restored: the next scrub finishes, and another one finds nothing.
    await scrubWhole(log);
    expect(await scrubWhole(log)).toBe(LENGTHS.length);
  });

  it("is not reported by a scrub of a valid log", async () => {
    const { log } = await written();
    for (let lap = 0; lap < 3; lap++) expect(await scrubWhole(log)).toBe(LENGTHS.length);
  });

  it.each([
    ["in memory", new MemoryFiles(), "/log"],
    ["on a disk", nodeFiles, temporaryDirectory("scrub")],
  ] as const)("is not what a scrub finds where a segment is given up amid it, %s", async (_, files, directory) => {
    const log = await openLog(files, directory);
    let given = 0;
    for (let sequence = 1; sequence <= 120; sequence++) {
      log.append([record(sequence, 1200)]);
      await log.sync();
      if (sequence % 6 !== 0) continue;
      // The whole segment, which holds nothing that is needed.
      const scrubbed = log.scrub(SEGMENT_BYTES);
      const { bytes } = log;
      log.forget(sequence);
      if (log.bytes < bytes) given += 1;
      expect((await scrubbed).records).toBe(3);
    }
    expect(given).toBeGreaterThan(10);
    await log.close();
  });

  it("is reported if a segment is missing", async () => {
    const { files } = await written();
    const spoilt = files.afterKill();
    await spoilt.remove("/log/0000000002.log");
    await expect(openLog(spoilt)).rejects.toSatisfy(isCorruption);
  });

  it("in the header of an unused segment discards only that segment", async () => {
    const { files, log } = await written();
    await log.close();
    const spoilt = files.afterKill();
    const spare = spoilt.paths.filter((path) => path.endsWith(".log")).at(-1)!;
    spoilt.bytesOf(spare)[30]! ^= 4;
    expect(await recordsOf(await openLog(spoilt))).toEqual(EXPECTED);
  });

  it("is not reported if a torn payload contains the image of an entry", async () => {
    // Clients do not know the nonce of the segment.
    const files = new MemoryFiles();
    const log = await openLog(files);
    log.append([record(1, 20)]);
    await log.sync();
    const other = await written();
    const image = other.files.bytesOf("/log/0000000001.log").subarray(128, 1500);
    log.append([{ sequence: 2, round: 2, bytes: new Uint8Array(image) }]);
    await log.sync();
    const spoilt = files.afterKill();
    const bytes = spoilt.bytesOf("/log/0000000001.log");
    const at = bytes.indexOf(image);
    // Tears the header of the record and the mark after it. The image in the payload stays.
    bytes.fill(0, at - 28, at);
    bytes.fill(0, at + image.length);
    expect(await recordsOf(await openLog(spoilt))).toEqual([record(1, 20)]);
  });
});
