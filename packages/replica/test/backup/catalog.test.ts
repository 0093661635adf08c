// The catalog reads only names, so these tests use empty files. In them, commit N has the time of N seconds.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { planRestore, readCatalog, type Until } from "../../src/backup/archive/catalog.ts";
import { folderPlace } from "../../src/backup/backup-places.ts";
import { printFileName } from "../../src/backup/names.ts";

const CLUSTER = "a".repeat(32);
const stemOf = (index: number): string =>
  `quorate-${new Date(1000 * index).toISOString().slice(0, 19).replaceAll(":", "-")}Z`;

/** Creates a backup of the first commit in `ends`, and an archive file that ends with each of them. Returns all paths. */
function addBackup(root: string, member: string, ends: readonly number[], cluster = CLUSTER) {
  const stem = join(root, cluster, member, stemOf(ends[0]!));
  mkdirSync(`${stem}.archive`, { recursive: true });
  const files = ends.map((index, number) =>
    join(`${stem}.archive`, printFileName({ number, index, time: 1000 * index })),
  );
  for (const path of [`${stem}.backup`, ...files]) writeFileSync(path, "");
  return { backup: `${stem}.backup`, files };
}

const commit = (index: number): Until => ({ kind: "commit", index });
const time = (seconds: number): Until => ({ kind: "time", time: 1000 * seconds });

async function plan(root: string, until?: Until): Promise<readonly number[]> {
  return planRestore(await readCatalog(folderPlace(root)), until).files.map(({ index }) => index);
}

it("a plan begins with the newest backup of any member that leads to its end", async () => {
  const root = temporaryDirectory("catalog");
  addBackup(root, "a", [10, 20, 30]);
  addBackup(root, "a", [30, 40, 50]);
  addBackup(root, "b", [15, 35, 55]);
  expect(await plan(root, commit(10))).toEqual([10]);
  expect(await plan(root, commit(12))).toEqual([10, 20]);
  expect(await plan(root, commit(40))).toEqual([30, 40]);
  expect(await plan(root, time(40))).toEqual([30, 40, 50]);
  expect(await plan(root)).toEqual([15, 35, 55]);
});

it("a plan continues through the folder of a backup that has failed", async () => {
  const root = temporaryDirectory("catalog");
  addBackup(root, "a", [10, 20]);
  rmSync(addBackup(root, "a", [20, 30]).backup);
  expect(await plan(root)).toEqual([10, 20, 20, 30]);
});

it("a time outside the archive is refused with the nearest times that can be restored", async () => {
  const root = temporaryDirectory("catalog");
  addBackup(root, "a", [10, 20]);
  addBackup(root, "a", [30, 40]);
  await expect(plan(root, time(5))).rejects.toThrow(/outside the archive.*The next time .*\(commit 10\)$/);
  await expect(plan(root, time(25))).rejects.toThrow(
    /outside the archive.*--until 20\. The next time .*\(commit 30\)$/,
  );
  await expect(plan(root, commit(41))).rejects.toThrow(
    /outside the archive.*00:00:40.000Z \(commit 40\); give --until 40$/,
  );
});

it("a missing file or backup is refused, even without an end", async () => {
  const root = temporaryDirectory("catalog");
  rmSync(addBackup(root, "a", [10, 20, 30, 40]).files[2]!);
  for (const until of [undefined, commit(25), time(35)])
    await expect(plan(root, until)).rejects.toThrow(/file before .*000003-40.* is missing.*give --until 20$/);
  rmSync(addBackup(root, "a", [50, 60]).backup);
  await expect(plan(root)).rejects.toThrow(/the backup .*00-00-50Z.backup is missing.*give --until 20$/);
});

it("a newer backup without an archive is restored as it is", async () => {
  const root = temporaryDirectory("catalog");
  addBackup(root, "a", [10, 20]);
  rmSync(addBackup(root, "a", [30]).files[0]!);
  expect(planRestore(await readCatalog(folderPlace(root)), undefined)).toMatchObject({
    backup: { name: `${stemOf(30)}.backup` },
    until: undefined,
  });
});

it("a folder with two clusters, or without a backup, is refused", async () => {
  const root = temporaryDirectory("catalog");
  await expect(plan(root)).rejects.toThrow("has no backup");
  addBackup(root, "a", [10]);
  addBackup(root, "a", [20], "b".repeat(32));
  await expect(plan(root)).rejects.toThrow(/several clusters.*a{32}/s);
});
