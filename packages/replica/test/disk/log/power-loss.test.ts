// The block log after simulated power losses.
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { LogRecord, SegmentLog } from "../../../src/disk/log/index.ts";
import { MemoryFiles, type PowerLoss } from "./memory-files.ts";
import { openLog, record, recordsOf } from "./open-log.ts";

type Act =
  | { readonly kind: "append"; readonly lengths: readonly number[] }
  | { readonly kind: "sync" | "failed-sync"; readonly isNow: boolean }
  | { readonly kind: "two-syncs"; readonly isNow: boolean; readonly turns: number }
  | { readonly kind: "reclaim"; readonly back: number }
  | { readonly kind: "close" }
  | { readonly kind: "kill" }
  | { readonly kind: "power-loss"; readonly seed: number };

const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ kind: fc.constant("append"), lengths: fc.array(fc.nat(900), { maxLength: 6 }) }),
  },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("sync"), isNow: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("two-syncs"), isNow: fc.boolean(), turns: fc.nat(4) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("reclaim"), back: fc.nat(30) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom("close", "kill") }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("failed-sync"), isNow: fc.boolean() }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("power-loss"), seed: fc.integer() }) },
);

/**
 * Returns the outcome of a simulated power loss, in which the seed determines pseudo-randomly which unsynced sectors and which
 * unsynced creations and removals of files survive.
 */
function chance(seed: number): PowerLoss {
  let state = seed | 1;
  const next = (): number => {
    state = Math.imul(state ^ (state >>> 15), 0x2c1b3c6d) + 0x9e3779b9;
    return (state ^ (state >>> 13)) >>> 0;
  };
  const bias = next() % 101;
  return { sector: () => next() % 100 < bias, names: (count) => next() % (count + 1) };
}

/**
 * The two ways to sync the log, which the tests both cover. A replica syncs a small write synchronously in its own thread, and
 * any other write in the background.
 */
const PATHS = [
  { path: "in this thread", isNow: true },
  { path: "in the background", isNow: false },
];

async function sync(log: SegmentLog, isNow: boolean): Promise<number> {
  return isNow && log.syncNow() ? log.durable : await log.sync();
}

const NOTHING_SURVIVES: PowerLoss = { sector: () => false, names: () => 0 };

describe("the block log", () => {
  it.each(PATHS)("has a record after a power loss if it was synced $path", async ({ isNow }) => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    log.append([record(1)]);
    expect(isNow ? log.syncNow() : (await log.sync()) === 1).toBe(true);
    expect(await recordsOf(await openLog(files.afterPowerLoss(NOTHING_SURVIVES)))).toEqual([record(1)]);
  });

  it("reports no record as durable that was appended during a sync", async () => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    log.append([record(1)]);
    const first = log.sync();
    await Promise.resolve();
    log.append([record(2)]);
    expect([log.syncNow(), await first, log.durable]).toEqual([false, 1, 1]);
    expect(await log.sync()).toBe(2);
    expect(await recordsOf(await openLog(files.afterPowerLoss(NOTHING_SURVIVES)))).toEqual([record(1), record(2)]);
  });

  it.each(PATHS)("does not end a sync $path before the running sync of the same records", async ({ isNow }) => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    log.append([record(1)]);
    const first = log.sync();
    await Promise.resolve();
    await sync(log, isNow);
    const lost = files.afterPowerLoss(NOTHING_SURVIVES);
    expect([log.durable, await recordsOf(await openLog(lost))]).toEqual([1, [record(1)]]);
    await first;
  });

  it.each(PATHS)("accepts nothing after a sync $path has failed", async ({ isNow }) => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    await log.checkSpace();
    log.append([record(1)]);
    files.failsNextSync = /01\.log$/;
    await expect(sync(log, isNow)).rejects.toMatchObject({ code: "storage-failed" });
    await expect(sync(log, isNow)).rejects.toMatchObject({ code: "storage-failed" });
    expect(() => log.append([record(2)])).toThrow();
    expect(log.durable).toBe(0);
  });

  it("has every durable record and no gap after several crashes", async () => {
    await fc.assert(
      fc.property(fc.array(act, { maxLength: 40 }), async (acts) => {
        let files = new MemoryFiles();
        let log = await openLog(files);
        let model: LogRecord[] = [];
        let durable = 0;
        let reclaimed = 0;
        const again = async (next: MemoryFiles): Promise<void> => {
          files = next;
          log = await openLog(files);
          const found = await recordsOf(log);
          const first = found[0]?.sequence ?? 1;
          // Reclaimed records may be back, others must be.
          expect(first).toBeLessThanOrEqual(Math.max(1, reclaimed + 1));
          const last = found.at(-1)?.sequence ?? 0;
          expect(last).toBeGreaterThanOrEqual(durable);
          expect(found).toEqual(model.slice(first - 1, last));
          model = model.slice(0, last);
          durable = last;
        };
        for (const step of acts) {
          switch (step.kind) {
            case "append": {
              const records = step.lengths.map((length, index) => record(model.length + 1 + index, length));
              log.append(records);
              model.push(...records);
              break;
            }
            case "sync":
              durable = await sync(log, step.isNow);
              expect(durable).toBe(model.length);
              break;
            case "two-syncs": {
              const first = log.sync();
              for (let turn = 0; turn < step.turns; turn++) await Promise.resolve();
              await sync(log, step.isNow);
              expect(log.durable).toBe(model.length);
              durable = await first;
              break;
            }
            case "failed-sync":
              files.failsNextSync = /\.log$/;
              await sync(log, step.isNow).catch(() => undefined);
              files.failsNextSync = undefined;
              await again(files.afterKill());
              break;
            case "reclaim":
              reclaimed = Math.max(reclaimed, Math.min(durable, model.length - step.back));
              log.forget(reclaimed);
              break;
            case "close":
              await log.close();
              await again(files);
              break;
            case "kill":
              await again(files.afterKill());
              break;
            case "power-loss":
              await again(files.afterPowerLoss(chance(step.seed)));
              break;
          }
        }
      }),
      { numRuns: scaled({ small: 30, all: 100, long: 300 }) },
    );
  });

  it.each([
    { where: "one segment", lengths: [1500] },
    { where: "two segments", lengths: [1500, 1500, 1500] },
  ])("has no hole after a failed sync of $where, a restart and a power loss", async ({ lengths }) => {
    const files = new MemoryFiles();
    const failed = await openLog(files);
    await failed.checkSpace();
    const model = [100, ...lengths, 700].map((length, index) => record(index + 1, length));
    failed.append(model.slice(0, 1));
    await failed.sync();
    failed.append(model.slice(1, -1));
    files.failsNextSync = /01\.log$/;
    await expect(failed.sync()).rejects.toMatchObject({ code: "storage-failed" });
    const cache = files.afterKill();
    const restarted = await openLog(cache);
    restarted.append(model.slice(-1));
    await restarted.sync();
    expect(await recordsOf(await openLog(cache.afterPowerLoss({ sector: () => false, names: () => 0 })))).toEqual(
      model,
    );
  });

  it.each(PATHS)("keeps every durable record after a power loss at any write or sync $path", async ({ isNow }) => {
    const groups = [[30, 500], [10], [1200, 3, 3], [0], [2500], [700, 700, 700, 700], [5], [1]];
    let steps = 0;
    for (let cut = 0; cut <= steps; cut += scaled({ small: 7, all: 1 })) {
      const files = new MemoryFiles();
      const left: { files: MemoryFiles; durable: number }[] = [];
      let durable = 0;
      let step = 0;
      files.onStep = () => {
        if (step++ !== cut) return;
        for (const survives of [true, false])
          left.push({
            files: files.afterPowerLoss({ sector: () => survives, names: (n) => (survives ? n : 0) }),
            durable,
          });
        for (let seed = 1; seed <= 4; seed++) left.push({ files: files.afterPowerLoss(chance(seed * 7919)), durable });
      };
      const log = await openLog(files);
      const model: LogRecord[] = [];
      for (const lengths of groups) {
        const records = lengths.map((length, index) => record(model.length + 1 + index, length));
        model.push(...records);
        log.append(records);
        durable = await sync(log, isNow);
        if (durable === 7) log.forget(3);
      }
      await log.close();
      steps = Math.max(steps, step);
      for (const crash of left) {
        const found = await recordsOf(await openLog(crash.files));
        const last = found.at(-1)?.sequence ?? 0;
        expect(last).toBeGreaterThanOrEqual(crash.durable);
        expect(found).toEqual(model.slice((found[0]?.sequence ?? 1) - 1, last));
      }
    }
    // A sync in this thread writes no entry that confirms it.
    expect(steps).toBeGreaterThan(isNow ? 40 : 50);
  });

  it("ends before the first torn record, at every byte of the last write", async () => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    log.append([record(1, 100), record(2, 50)]);
    await log.sync();
    const before = files.afterKill();
    log.append([record(3, 60), record(4, 0), record(5, 30)]);
    await log.sync();
    const path = "/log/0000000001.log";
    const torn = files.bytesOf(path);
    const start = before.bytesOf(path).findLastIndex((byte) => byte !== 0) + 1;
    const end = torn.findLastIndex((byte) => byte !== 0) + 1;
    expect(end - start).toBeGreaterThan(150);
    for (let cut = start; cut < end; cut++) {
      const crashed = before.afterKill();
      torn.copy(crashed.bytesOf(path), start, start, cut);
      const reopened = await openLog(crashed);
      const found = await recordsOf(reopened);
      expect(found.length).toBeGreaterThanOrEqual(2);
      expect(found).toEqual(
        [record(1, 100), record(2, 50), record(3, 60), record(4, 0), record(5, 30)].slice(0, found.length),
      );
      // A new record with the length of the torn one must not bring back the records after it.
      reopened.append([record(found.length + 1, 60)]);
      await reopened.sync();
      expect((await recordsOf(await openLog(crashed.afterKill()))).length).toBe(found.length + 1);
    }
  });

  it("does not bring back records after a torn one that was replaced", async () => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    await log.checkSpace();
    log.append([record(1, 10)]);
    await log.sync();
    log.append([record(2, 600), record(3, 600)]);
    // Only the first sector of the write is lost.
    let crashed: MemoryFiles | undefined;
    let step = 0;
    files.onStep = () => {
      let sector = 0;
      if (step++ === 1) crashed = files.afterPowerLoss({ sector: () => sector++ > 0, names: () => 0 });
    };
    await log.sync();
    const second = await openLog(crashed!);
    await second.checkSpace();
    expect(await recordsOf(second)).toEqual([record(1, 10)]);
    // The new record ends where the old third one starts.
    const other = { ...record(7, 600 - "a instance".length), sequence: 2 };
    second.append([other]);
    let killed: MemoryFiles | undefined;
    step = 0;
    crashed!.onStep = () => {
      // Before the mark overwrites the old header.
      if (step++ === 2) killed = crashed!.afterKill();
    };
    await second.sync();
    expect(await recordsOf(await openLog(killed!))).toEqual([record(1, 10), other]);
  });

  it.each([
    { where: "one segment", lengths: [40, 700] },
    { where: "two segments", lengths: [1500, 1500, 1500] },
  ])("makes durable what it returns after a kill before the sync of $where", async ({ lengths }) => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    await log.checkSpace();
    const model = lengths.map((length, index) => record(index + 1, length));
    log.append(model);
    const kills: MemoryFiles[] = [];
    files.onStep = () => void kills.push(files.afterKill());
    await log.sync();
    const counts: number[] = [];
    for (const killed of kills) {
      const found = await recordsOf(await openLog(killed));
      counts.push(found.length);
      expect(await recordsOf(await openLog(killed.afterPowerLoss(NOTHING_SURVIVES)))).toEqual(found);
    }
    expect(counts).toContain(model.length);
  });

  it("loses acknowledged records if syncs do nothing", async () => {
    const files = new MemoryFiles();
    const log = await openLog(files);
    files.ignoreSyncs = true;
    log.append([record(1)]);
    expect(await log.sync()).toBe(1);
    const crashed = await openLog(files.afterPowerLoss({ sector: () => false, names: () => 0 }));
    expect(await recordsOf(crashed)).toEqual([]);
  });
});
