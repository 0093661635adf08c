import { rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { atEnd, temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { CacheWarmer } from "./cache-warmer.ts";

const MIB = 2 ** 20;
const FILE_BYTES = 33 * MIB;

function warmerOf(fileBytes: number) {
  const path = join(temporaryDirectory("warmer"), "data.mdb");
  writeFileSync(path, "");
  truncateSync(path, fileBytes);
  const system = { faults: 5000, availableBytes: 1024 * MIB, now: 0 };
  const warmer = new CacheWarmer(path, {
    faults: () => system.faults,
    availableBytes: () => system.availableBytes,
    now: () => system.now,
  });
  atEnd(() => warmer.stop());
  const checkAfter = (faults: number): Promise<number> => {
    system.faults += faults;
    return warmer.check();
  };
  return { checkAfter, path, system, warmer };
}

it("reads the whole file only after many new page faults", async () => {
  const { checkAfter } = warmerOf(FILE_BYTES);
  expect([await checkAfter(99), await checkAfter(99), await checkAfter(100)]).toEqual([0, 0, FILE_BYTES]);
});

it("reads neither a small file, nor one that would fill the memory", async () => {
  expect(await warmerOf(MIB).checkAfter(1000)).toBe(0);
  const { checkAfter, system } = warmerOf(FILE_BYTES);
  system.availableBytes = 3 * FILE_BYTES;
  expect(await checkAfter(1000)).toBe(0);
});

it("reads for a twentieth of the time at most if the cache stays cold", async () => {
  const { checkAfter, system } = warmerOf(FILE_BYTES);
  const first = checkAfter(1000);
  const second = checkAfter(1000);
  system.now = 100;
  expect([await first, await second]).toEqual([FILE_BYTES, 0]);
  system.now = 2099;
  expect(await checkAfter(1000)).toBe(0);
  system.now = 2100;
  expect(await checkAfter(1000)).toBe(FILE_BYTES);
});

it("ends a reading when it is stopped, and tolerates a missing file", async () => {
  const { checkAfter, path, warmer } = warmerOf(FILE_BYTES);
  const reading = checkAfter(1000);
  warmer.stop();
  expect(await reading).toBe(0);
  rmSync(path);
  expect(await checkAfter(1000)).toBe(0);
});

it("reads a file for a scan if the file fits into the memory, and the scan needs many of its pages", async () => {
  const { system, warmer } = warmerOf(FILE_BYTES);
  const scan = (scanned: number, availableBytes: number): Promise<number> => {
    Object.assign(system, { faults: system.faults + 1000, availableBytes });
    return warmer.checkForScan(scanned);
  };
  expect(await scan(1, FILE_BYTES - 1)).toBe(0);
  expect(await scan(0.1, FILE_BYTES)).toBe(0);
  expect(await scan(0.5, FILE_BYTES)).toBe(FILE_BYTES);
});

it("lets a scan wait for a reading that has already begun", async () => {
  const { checkAfter, warmer } = warmerOf(FILE_BYTES);
  expect(await Promise.all([checkAfter(1000), warmer.checkForScan(1)])).toEqual([FILE_BYTES, FILE_BYTES]);
});
