// The engine's log on a disk and in memory.
import type { BlockLog, LogRecord } from "@quorate/engine";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { nodeFiles } from "../../src/disk/log/index.ts";
import { DiskBlockLog, MemoryBlockLog } from "../../src/ports/log.ts";
import { openLog, record, recordsOf } from "../disk/log/open-log.ts";

async function openDisk(directory: string) {
  const blockLog = await openLog(nodeFiles, directory);
  onTestFinished(() => blockLog.close());
  const failed = (cause: unknown): never => {
    throw cause;
  };
  return { blockLog, log: new DiskBlockLog({ blockLog, guard: (run) => run(), failed, synced: () => undefined }) };
}

const synced = (log: BlockLog): Promise<void> => new Promise((resolve) => log.sync(resolve));

/** Reads all records of the log from a position on, a few records at a time. */
async function readAll(log: BlockLog, from: number): Promise<LogRecord[]> {
  const found: LogRecord[] = [];
  for (let position = from; ; position = found.at(-1)!.position + 1) {
    const records = await new Promise<readonly LogRecord[]>((resolve) => log.read(position, 500, resolve));
    if (records.length === 0) return found;
    found.push(...records);
  }
}

describe.each([
  { name: "a log on a disk", open: async () => (await openDisk(temporaryDirectory("log"))).log },
  { name: "a log in memory", open: async () => new MemoryBlockLog() },
])("$name", ({ open }) => {
  it("returns all records above a round until they are forgotten", async () => {
    const log = await open();
    const rounds = Array.from({ length: 300 }, (_, nth) => 1 + (nth >> 1));
    for (const [nth, round] of rounds.entries()) {
      log.append(round, record(nth + 1, 100 + (nth % 50)).bytes);
      if (nth % 7 === 0) await synced(log);
    }
    const roundsAbove = async (above: number): Promise<number[]> => {
      const records = await readAll(log, log.find(above)!);
      return records.filter(({ round }) => round > above).map(({ round }) => round);
    };
    for (const above of [0, 1, 70, 149, 150]) {
      expect(await roundsAbove(above)).toEqual(rounds.filter((round) => round > above));
    }
    log.forget(100);
    expect(log.find(0)).toBeUndefined();
    expect(await roundsAbove(100)).toEqual(rounds.filter((round) => round > 100));
  });
});

it("records are on the disk when a sync in this thread is done", async () => {
  const directory = temporaryDirectory("log");
  const { blockLog, log } = await openDisk(directory);
  for (let round = 1; round <= 200; round++) {
    log.append(round, record(round, 60).bytes);
    let isDone = false;
    log.sync(() => {
      isDone = true;
    });
    // A sync waits only while the log begins a new segment.
    while (!isDone) await new Promise((resolve) => setImmediate(resolve));
    expect(blockLog.durable).toBe(round);
  }
  // As after a crash: the first log is not closed.
  const again = await openLog(nodeFiles, directory);
  expect(await recordsOf(again)).toEqual(Array.from({ length: 200 }, (_, nth) => record(nth + 1, 60)));
  await again.close();
});
