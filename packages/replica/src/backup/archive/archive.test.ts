// Runs the recorder and the writer with a replica that only counts its commits, and plans restores from their files.
import { writeFileSync } from "node:fs";
import type { Commit } from "@quorate/engine";
import type { Machine } from "@quorate/machine";
import { type RunningReplica, SILENT } from "@quorate/server";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import { type BackupPlace, folderPlace } from "../backup-places.ts";
import { archiveNameOf, printFileName } from "../names.ts";
import { encodeFile } from "./archive-file.ts";
import { filesBetween, planRestore, readCatalog, type Until } from "./catalog.ts";
import { readChain } from "./reader.ts";
import { CommitRecorder } from "./recorder.ts";
import { ArchiveWriter } from "./writer.ts";

const MINUTE = 60_000;
const HOUR = 3_600_000;
const MIB = 2 ** 20;
const NOON = Date.parse("2027-01-31T12:00:00Z");
const backupAt = (hour: number): string => `quorate-2027-01-31T${hour}-00-00Z.backup`;

/** Returns an empty place whose free space does not depend on the machine. */
function newPlace(freeBytes = () => Number.POSITIVE_INFINITY): BackupPlace {
  return { ...folderPlace(temporaryDirectory("archive")), freeBytes: () => Promise.resolve(freeBytes()) };
}

interface Start {
  /** The number of Byzantine members that the cluster tolerates. */
  readonly byzantine?: number;
  /** The last commit of the replica's state. */
  readonly index?: number;
  /** The backup whose archive the replica continues. */
  readonly newest?: string;
  /** The time of the cluster. */
  readonly time?: number;
  /** How far the clock of the replica is ahead of the cluster. */
  readonly skewMs?: number;
}

async function start(place: BackupPlace, { byzantine = 0, index = 10, newest, skewMs = 0, time = NOON }: Start = {}) {
  const machine = { index, level: 1, time, counterDecidedAt: 0, digest: "aa", membership: { fault: { byzantine } } };
  const clock = vi.spyOn(Date, "now").mockImplementation(() => time + skewMs);
  const recorder = new CommitRecorder(1);
  const stop = new AbortController();
  recorder.attach({ genesis: "{}", modules: [], keys: () => undefined, digest: () => machine.digest });
  recorder.opened(machine as Machine, false);
  const replica = { genesis: { clusterId: "c" }, ready: () => ({ ready: true }), unixTime: () => time };
  const writer = new ArchiveWriter({
    place,
    recorder,
    replica: replica as RunningReplica,
    logger: SILENT,
    signal: stop.signal,
    requestBackup: () => undefined,
  });
  onTestFinished(async () => {
    stop.abort();
    await writer.close();
    clock.mockRestore();
  });
  await writer.resume(newest);
  return {
    machine,
    recorder,
    writer,
    backUp(name: string): void {
      writeFileSync(place.locate(name), "");
      writer.begin(name, machine.index)(true);
    },
    /** Applies one commit at each of these times of the members' clocks. */
    commitAt(...times: readonly number[]): void {
      for (time of times) {
        machine.time = Math.max(machine.time, time);
        const block = {
          author: 0,
          time: machine.time,
          aheadMs: machine.time - time,
          commands: 0,
          payload: Buffer.of(),
        };
        const commit = { index: ++machine.index, time: machine.time, digest: "bb", endsEpoch: false, blocks: [block] };
        recorder.applied(commit as unknown as Commit, [], machine as Machine);
      }
    },
  };
}

/** Returns the last commit that a restore applies, after it has read the files. */
async function restoredCommit(place: BackupPlace, until?: Until): Promise<number> {
  const plan = planRestore(await readCatalog(place), until);
  let last = plan.files[0]!.index;
  for await (const { commits } of readChain(plan, undefined))
    for (const { index, unixTime } of commits) {
      if (plan.until!.kind === "time" ? unixTime > plan.until!.time : index > plan.until!.index) return last;
      last = index;
    }
  return last;
}

const at = (time: number): Until => ({ kind: "time", time });

it.each([-HOUR, HOUR])("a time selects the same commit if the clock of the replica is off by %i ms", async (skewMs) => {
  const place = newPlace();
  const { backUp, commitAt, writer } = await start(place, { skewMs });
  backUp(backupAt(12));
  commitAt(NOON + MINUTE, NOON + 30 * MINUTE, NOON + 2 * HOUR);
  await writer.close();
  expect(await restoredCommit(place, at(NOON + 2 * MINUTE))).toBe(11);
});

it("a time that occurs twice is refused, and a search finds the commits around it", async () => {
  const place = newPlace();
  const { backUp, commitAt, writer } = await start(place);
  backUp(backupAt(12));
  commitAt(NOON + MINUTE, NOON + 24 * HOUR, NOON + 2 * MINUTE, NOON + 3 * MINUTE, NOON + HOUR);
  await writer.close();
  await expect(restoredCommit(place, at(NOON + 4 * MINUTE))).rejects.toThrow(/occurs twice.*commit 12.*commit 13/);
  expect(await restoredCommit(place, at(NOON + MINUTE))).toBe(11);
  expect(await restoredCommit(place)).toBe(15);
  const chain = (await readCatalog(place)).chains[0]!;
  const runs = filesBetween(chain, NOON + 3 * MINUTE, NOON + 4 * MINUTE);
  expect(runs.map(({ end, first }) => chain.files.slice(first, end).map(({ index }) => index))).toEqual([[12], [15]]);
});

it("a block with a false aheadMs does not set the times back", async () => {
  const { commitAt, recorder } = await start(newPlace());
  commitAt(NOON + MINUTE);
  const blocks = [{ author: 0, time: NOON + MINUTE, aheadMs: HOUR, commands: 0, payload: Buffer.of() }];
  const commit = { index: 12, time: NOON + MINUTE, digest: "bb", blocks };
  recorder.applied(commit as unknown as Commit, [], { index: 12 } as Machine);
  expect(recorder.moment(0)).toEqual({ index: 12, time: NOON + MINUTE });
});

it("a block with a false aheadMs does not set the times back in the first commit after a start", async () => {
  const { machine, recorder } = await start(newPlace(), { byzantine: 1 });
  const blocks = [{ author: 0, time: NOON, aheadMs: HOUR, commands: 0, payload: Buffer.of() }];
  const commit = { index: ++machine.index, time: NOON, digest: "bb", blocks };
  recorder.applied(commit as unknown as Commit, [], machine as Machine);
  expect(recorder.moment(0)).toEqual({ index: 11, time: NOON });
});

it("a block with a false aheadMs sets the times back only to the own clock when log time is ahead", async () => {
  const { machine, recorder } = await start(newPlace(), { byzantine: 1, skewMs: -MINUTE });
  const blocks = [{ author: 0, time: NOON, aheadMs: NOON, commands: 0, payload: Buffer.of() }];
  const commit = { index: ++machine.index, time: NOON, digest: "bb", blocks };
  recorder.applied(commit as unknown as Commit, [], machine as Machine);
  expect(recorder.moment(0).time).toBeGreaterThan(NOON - 2 * MINUTE);
});

it.each([0, 1])(
  "a commit has the time of the clocks after a start with log time ahead, if %i members may be Byzantine",
  async (byzantine) => {
    const { commitAt, recorder } = await start(newPlace(), { byzantine, time: NOON + HOUR });
    commitAt(NOON);
    expect(recorder.moment(0).time).toBe(NOON);
  },
);

it("the archive continues after repeated commits, but not if the cluster starts again from an earlier state", async () => {
  const place = newPlace();
  const newest = backupAt(12);
  const first = await start(place);
  first.backUp(newest);
  first.commitAt(NOON + 1, NOON + 2, NOON + 3);
  await first.writer.close();
  const second = await start(place, { index: 11, newest });
  second.commitAt(NOON + 2, NOON + 3, NOON + 4);
  expect(second.writer.needsBackup).toBe(false);
  await second.writer.close();

  const third = await start(place, { newest });
  third.commitAt(NOON + HOUR);
  expect(third.writer.needsBackup).toBe(true);
  third.backUp(backupAt(13));
  third.commitAt(NOON + HOUR + 1, NOON + HOUR + 2);
  await third.writer.close();
  await expect(restoredCommit(place)).rejects.toThrow("two histories");
  await expect(restoredCommit(place, { kind: "commit", index: 12 })).rejects.toThrow("two histories");
  expect(await restoredCommit(place, { kind: "commit", index: 14 })).toBe(14);
  expect(await restoredCommit(place, at(NOON + HOUR + 1))).toBe(12);
});

it("two histories are noticed if different members have archived them", async () => {
  const root = newPlace().below("c".repeat(32));
  const archive = async (member: string, time: number, ...commits: readonly number[]): Promise<void> => {
    await root.below(member).prepare();
    const { backUp, commitAt, writer } = await start(
      { ...root.below(member), freeBytes: newPlace().freeBytes },
      { time },
    );
    backUp(backupAt(12));
    commitAt(...commits);
    await writer.close();
  };
  await archive("first", NOON, NOON + 1, NOON + 2);
  // This member makes its backup while those commits are on their way.
  await archive("second", NOON + 100);
  expect(await restoredCommit(root)).toBe(12);
  await archive("third", NOON + HOUR, NOON + 2 * HOUR);
  await expect(restoredCommit(root)).rejects.toThrow("two histories");
  expect(await restoredCommit(root, at(NOON + 2 * HOUR))).toBe(11);
});

it("an archive that starts again at its last commit can be read across that point", async () => {
  const place = newPlace();
  const first = await start(place);
  first.backUp(backupAt(12));
  first.commitAt(NOON + MINUTE);
  await first.writer.close();
  const second = await start(place, { index: 11, time: NOON + HOUR });
  second.backUp(backupAt(13));
  await second.writer.close();
  expect(await restoredCommit(place, at(NOON + 2 * MINUTE))).toBe(11);
});

it.each([0, 100 * MIB])("the archive leaves 512 MiB free beside a next backup of %i bytes", async (backupBytes) => {
  let freeBytes = 512 * MIB + backupBytes;
  const place = newPlace(() => freeBytes);
  const { backUp, commitAt, writer } = await start(place);
  const files = () => place.below(archiveNameOf(backupAt(12))).list();
  writer.backupBytes = backupBytes;
  backUp(backupAt(12));
  await expect.poll(async () => (await files()).at(0)?.name, { timeout: 30_000 }).toMatch(/commits$/);
  freeBytes--;
  commitAt(NOON + MINUTE);
  void writer.close();
  await waitUntil(() => writer.failures > 0);
  expect(await files()).toHaveLength(1);
  expect(writer.lagMs).toBeGreaterThan(0);
});

it("the archive needs a new backup when its folder has 50,000 files, and continues without a gap", async () => {
  const real = newPlace();
  const newest = backupAt(12);
  const folder = archiveNameOf(newest);
  const names = Array.from({ length: 49_999 }, (_, number) => printFileName({ number, index: number, time: NOON }));
  const { basis } = (await start(real)).recorder;
  const head = { name: `${folder}/${names.at(-1)}`, cluster: "c", previous: "", version: "1", counts: "1", basis };
  await real.below(folder).write(names.at(-1)!, encodeFile(head, [], undefined).bytes);
  const list = () => Promise.resolve(names.map((name) => ({ name, isFolder: false })));
  const place = { ...real, below: (name: string) => ({ ...real.below(name), list }) };
  const { backUp, commitAt, writer } = await start(place, { index: 49_998, newest, time: NOON - 1 });
  expect(writer.needsBackup).toBe(false);
  // A commit whose time goes back ends its file at once.
  commitAt(NOON - 1);
  expect(writer.needsBackup).toBe(true);
  backUp(backupAt(13));
  expect(writer.needsBackup).toBe(false);
  await writer.close();
  const { chains } = await readCatalog(real);
  expect(chains.map(({ files }) => files.map(({ number }) => number))).toEqual([[49_998, 49_999, 0]]);
});

it("a waiting commit keeps no more memory than its weight", async () => {
  const { commitAt, recorder } = await start(newPlace());
  const unweighed: number[] = [];
  recorder.subscribe((event) => {
    if (event.kind === "commit") unweighed.push(Math.max(0, event.bytes.buffer.byteLength - event.weight));
  });
  commitAt(NOON + 1);
  expect(unweighed).toEqual([0]);
});
