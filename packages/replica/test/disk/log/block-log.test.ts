// The block log on several kinds of files, in normal operation and after it is opened again.
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { type Files, nodeFiles, type SegmentLog } from "../../../src/disk/log/index.ts";
import { MemoryFiles } from "./memory-files.ts";
import { openLog, record, recordsOf, SEGMENT_BYTES } from "./open-log.ts";
import { volatileFiles } from "./volatile-files.ts";

interface Subject {
  readonly log: SegmentLog;
  /** Opens the same block log again from its files, as after a restart. */
  again(): Promise<SegmentLog>;
}

const records = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, nth) => record(from + nth, ((from + nth) * 61) % 900));

/**
 * Returns a copy of the simulated disk as it is after a power loss. Of the data that was not synced, every third sector survives,
 * and so does the first half of the creations and removals of files.
 */
function halfLost(files: MemoryFiles): MemoryFiles {
  let sector = 0;
  return files.afterPowerLoss({ sector: () => sector++ % 3 === 0, names: (count) => count >> 1 });
}

async function onMemory(wrap: (files: MemoryFiles) => Files, crash: (files: MemoryFiles) => MemoryFiles) {
  const files = new MemoryFiles();
  return { log: await openLog(wrap(files)), again: () => openLog(crash(files)) };
}

describe.each<{ readonly name: string; readonly open: () => Promise<Subject> }>([
  {
    name: "a block log that is closed in order",
    async open() {
      const directory = temporaryDirectory("log");
      const log = await openLog(nodeFiles, directory);
      const again = async () => {
        await log.close();
        return await openLog(nodeFiles, directory);
      };
      return { log, again };
    },
  },
  { name: "a block log whose process is killed", open: () => onMemory(volatileFiles, (files) => files.afterKill()) },
  { name: "a block log that loses power", open: () => onMemory((files) => files, halfLost) },
])("$name", ({ open }) => {
  it("resolves each sync when all records that were appended before it are durable", async () => {
    const { again, log } = await open();
    expect([await log.sync(), await recordsOf(log)]).toEqual([0, []]);
    const syncs: Promise<number>[] = [];
    for (const [nth, one] of records(1, 60).entries()) {
      log.append([one]);
      if (nth % 3 === 2) syncs.push(log.sync());
      if (nth % 7 === 0) await Promise.resolve();
    }
    const durable = await Promise.all(syncs);
    for (const [nth, upTo] of durable.entries()) {
      expect(upTo).toBeGreaterThanOrEqual(3 * (nth + 1));
      expect(upTo).toBeGreaterThanOrEqual(durable[nth - 1] ?? 0);
    }
    expect(await recordsOf(log)).toEqual(records(1, 60));
    const opened = await again();
    expect(await recordsOf(opened)).toEqual(records(1, 60));
    await opened.close();
  });

  it("reports the age of a sync only while that sync runs", async () => {
    const { log } = await open();
    log.append(records(1, 3));
    const synced = log.sync();
    await Promise.resolve();
    expect(log.syncingMs).toBeGreaterThan(0);
    await synced;
    await expect.poll(() => log.syncingMs).toBe(0);
  });

  it("has a prefix of the appended records when it is opened again, and continues", async () => {
    const { again, log } = await open();
    log.append(records(1, 40));
    await log.sync();
    log.append(records(41, 90));
    const opened = await again();
    const kept = await recordsOf(opened);
    expect(kept.length).toBeGreaterThanOrEqual(40);
    expect(kept).toEqual(records(1, kept.length));
    opened.append([record(kept.length + 1)]);
    expect(await opened.sync()).toBe(kept.length + 1);
    await opened.close();
  });

  it("keeps all records above a forgotten round, and the newest one", async () => {
    const { again, log } = await open();
    log.append(records(1, 300));
    await log.sync();
    log.forget(200);
    const [first] = await recordsOf(log);
    expect(first!.sequence).toBeGreaterThan(1);
    const opened = await again();
    const kept = await recordsOf(opened);
    // A crash may bring removed records back.
    expect(kept[0]!.sequence).toBeLessThanOrEqual(201);
    expect(kept).toEqual(records(kept[0]!.sequence, 300));
    opened.forget(1_000);
    expect((await recordsOf(opened)).at(-1)).toEqual(records(300, 300)[0]);
    await opened.close();
  });
});

it("a block log finds all rounds that it has kept, and no other ones, after a restart", async () => {
  const files = new MemoryFiles();
  const log = await openLog(files);
  log.append(records(1, 300));
  await log.sync();
  log.forget(200);
  await log.checkSpace();
  const opened = await openLog(files.afterKill());
  const { round, sequence } = (await recordsOf(opened))[0]!;
  expect([opened.find(round - 2), opened.find(round - 1)]).toEqual([undefined, sequence]);
  await Promise.all([log.close(), opened.close()]);
});

it("a block log keeps all records above a forgotten round if late blocks follow them", async () => {
  const files = new MemoryFiles();
  const mixed = records(1, 120).map((one) => ({ ...one, round: one.sequence % 4 === 0 ? one.round : 1 }));
  let log = await openLog(files);
  log.append(mixed);
  await log.sync();
  for (let forgotten = 1; forgotten < 120; forgotten++) {
    if (forgotten === 60) log = await openLog(files.afterKill());
    log.forget(forgotten);
    const needed = mixed.find(({ round }) => round > forgotten)!.sequence;
    expect((await recordsOf(log))[0]!.sequence).toBeLessThanOrEqual(needed);
    expect(log.find(forgotten)).toBeLessThanOrEqual(needed);
  }
  await log.close();
});

it("a block log refuses a record with a wrong sequence", async () => {
  const log = await openLog(new MemoryFiles());
  log.append([record(1)]);
  expect(() => log.append([record(3)])).toThrow("out of sequence");
  expect(() => log.append([record(1)])).toThrow("out of sequence");
  await log.close();
});

it("a block log uses obsolete segments again instead of creating new ones", async () => {
  const files = new MemoryFiles();
  const create = vi.spyOn(files, "create");
  const log = await openLog(files);
  const write = async (from: number, to: number): Promise<void> => {
    for (let at = from; at <= to; at += 10) {
      log.append(records(at, at + 9));
      await log.sync();
      log.forget(at - 100);
      await log.checkSpace();
    }
  };
  await write(1, 1_000);
  create.mockClear();
  await write(1_001, 3_000);
  expect(create).not.toHaveBeenCalled();
  const kept = await recordsOf(await openLog(files.afterKill()));
  expect(kept).toEqual(records(kept[0]!.sequence, 3_000));
  await log.close();
});

it("a block log loses acknowledged records if syncs do nothing", async () => {
  const files = new MemoryFiles();
  await (await openLog(files)).close();
  const log = await openLog(volatileFiles(files, { ignoreSyncs: true }));
  log.append([record(1)]);
  expect(await log.sync()).toBe(1);
  expect(await recordsOf(log)).toEqual([record(1)]);
  expect(await recordsOf(await openLog(files.afterKill()))).toEqual([]);
});

describe("a block log with an absent member", () => {
  const SOFT_BYTES = 4 * SEGMENT_BYTES;
  const open = async (files: MemoryFiles): Promise<SegmentLog> => {
    const log = await openLog(files, "/log", { softFreeBytes: SOFT_BYTES });
    log.append(records(log.appended + 1, 300));
    await log.sync();
    return log;
  };
  const keptBytes = async (log: SegmentLog, upTo: number): Promise<number> =>
    (await recordsOf(log)).reduce((sum, { bytes, round }) => sum + (round <= upTo ? bytes.length : 0), 0);

  it("keeps the records that the member lacks, and deletes them when it is back", async () => {
    const log = await open(new MemoryFiles());
    log.forget(280, { above: 100, bytesMax: 2 ** 20 });
    expect([log.find(50), log.find(100)]).toEqual([undefined, expect.any(Number)]);
    log.forget(280);
    expect([log.find(250), log.find(280)]).toEqual([undefined, expect.any(Number)]);
    await log.close();
  });

  it.each([0, 1, 5])("keeps at most %i further segments, however often it is opened again", async (segments) => {
    const files = new MemoryFiles();
    for (let forgotten = 100; forgotten < 300; forgotten += 50) {
      const log = await open(files);
      log.forget(forgotten, { above: 0, bytesMax: segments * SEGMENT_BYTES });
      // The oldest needed segment also has forgotten records.
      expect(await keptBytes(log, forgotten)).toBeLessThanOrEqual((segments + 1) * SEGMENT_BYTES);
      expect(await keptBytes(log, forgotten)).toBeGreaterThanOrEqual((segments - 1) * 0.7 * SEGMENT_BYTES);
      await log.checkSpace();
      await log.close();
    }
  });

  it("gives those records up on a nearly full disk, without a further commit, before servers refuse commands", async () => {
    const files = new MemoryFiles();
    const log = await open(files);
    log.forget(280, { above: 0, bytesMax: 2 ** 20 });
    await log.checkSpace();
    expect(log.find(0)).toBe(1);
    files.capacityBytes = log.bytes + 1.5 * SOFT_BYTES;
    expect(await log.checkSpace()).toBe("none");
    expect([log.find(250), log.find(280)]).toEqual([undefined, expect.any(Number)]);
    await log.close();
  });
});
