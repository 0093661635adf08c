import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LOADER, temporaryDirectory } from "@quorate/test-kit";
import { createLocalCluster } from "quorate/internals";
import { describe, expect, it, onTestFinished } from "vitest";
import { deviceError, FULL_TODO } from "../../../src/base/storage-error.ts";
import {
  createDataDirectory,
  type DataDirectory,
  type DataDirectoryOptions,
  type Files,
  nodeFiles,
  openDataDirectory,
  StorageError,
  statePaths,
} from "../../../src/disk/log/index.ts";
import { MemoryFiles } from "./memory-files.ts";
import { IDENTITY, record, recordsOf } from "./open-log.ts";

const CLUSTER = { genesisHash: IDENTITY.genesisHash, clusterId: IDENTITY.clusterId };
const TUNING = { segmentBytes: 4096, reservedSegments: 1, softFreeBytes: 0, keepFreeBytes: 0 };

function open(files: MemoryFiles, options: Partial<DataDirectoryOptions> = {}): Promise<DataDirectory> {
  return openDataDirectory({
    ...CLUSTER,
    directory: "/data",
    durability: "fsync",
    files,
    bootId: "boot 1",
    tuning: TUNING,
    ...options,
  });
}

async function made(): Promise<MemoryFiles> {
  const files = new MemoryFiles();
  await createDataDirectory({ ...CLUSTER, directory: "/data", files });
  return files;
}

async function speak({ blockLog }: DataDirectory, from: number, to: number): Promise<void> {
  for (let sequence = from; sequence <= to; sequence++) blockLog!.append([record(sequence, 300)]);
  await blockLog!.sync();
}

const ALL = { sector: () => true, names: (count: number) => count };
const NOTHING = { sector: () => false, names: () => 0 };
const withCode = (code: string) => (error: unknown) => error instanceof StorageError && error.code === code;

/** Wraps the real file system, and records which names a folder contains at each sync of that folder. */
function watched(): { readonly files: Files; readonly synced: Map<string, readonly string[]> } {
  const synced = new Map<string, readonly string[]>();
  const syncDirectory = async (path: string): Promise<void> => {
    const names = readdirSync(path);
    await nodeFiles.syncDirectory(path);
    synced.set(path, names);
  };
  return { files: { ...nodeFiles, syncDirectory }, synced };
}

describe("the folders of a data directory", () => {
  it("are durable after its creation, missing parents too", async () => {
    const above = temporaryDirectory("names");
    const { files, synced } = watched();
    await createDataDirectory({ ...CLUSTER, directory: join(above, "a", "data"), files });
    expect(synced.get(above)).toEqual(["a"]);
    expect(synced.get(join(above, "a"))).toEqual(["data"]);
    expect(synced.get(join(above, "a", "data"))).toContain("meta.json");
  });

  it("are durable after it is opened, the state folder too", async () => {
    const { files, synced } = watched();
    const cluster = await createLocalCluster({ replicas: 1, directory: temporaryDirectory("names"), files });
    onTestFinished(() => cluster.close());
    const directory = cluster.directoryOf(0);
    expect(synced.get(directory)).toEqual(expect.arrayContaining(["log-1", "meta.json", "state-1"]));
    expect(synced.get(join(directory, "state-1"))).toContain("data.mdb");
  });
});

describe("openDataDirectory", () => {
  it("keeps the data from before a recovery until the replica has recovered", async () => {
    let files = await made();
    const first = await open(files);
    await speak(first, 1, 60);
    await first.close();
    const before = files.paths.filter((path) => path.startsWith("/data/log-1/"));
    expect(before.length).toBeGreaterThan(3);
    // The first recovery does not finish.
    for (const incarnation of [2, 3]) {
      const data = await open(files, { distrust: "the state is corrupt" });
      expect(data).toMatchObject({ incarnation, start: { kind: "amnesia" }, earlier: ["/data/log-1"] });
      await speak(data, 1, 10);
      await data.close();
      files = files.afterPowerLoss(NOTHING);
      expect(files.paths).toEqual(expect.arrayContaining(before));
    }
    const data = await open(files);
    expect(data.start).toMatchObject({ kind: "restart" });
    await data.removeEarlier();
    expect(files.paths.filter((path) => path.startsWith("/data/log-"))).toEqual(
      files.paths.filter((path) => path.startsWith("/data/log-3/")),
    );
  });

  it("keeps the state of a recovery when the next recovery begins", async () => {
    const files = await made();
    for (const distrust of [undefined, "the state is corrupt", "the machine crashed"]) {
      const data = await open(files, distrust === undefined ? {} : { distrust });
      (await files.create(join(data.statePath, "data.mdb"))).close();
      await speak(data, 1, 10);
      await data.close();
    }
    expect(await statePaths(files, "/data")).toEqual(["/data/state-1", "/data/state-2", "/data/state-3"]);
  });

  it("finds a fresh start until a record exists, then a restart", async () => {
    const files = await made();
    let data = await open(files);
    expect(data.start).toEqual({ kind: "fresh" });
    await data.close();
    data = await open(files);
    expect(data.start).toEqual({ kind: "fresh" });
    await speak(data, 1, 20);
    await data.close();
    data = await open(files);
    expect(data.start).toMatchObject({ kind: "restart" });
    expect((await recordsOf(data.blockLog!)).length).toBe(20);
    expect((await open(files.afterPowerLoss(NOTHING))).start).toMatchObject({ kind: "restart" });
    expect((await open(files.afterKill())).start).toMatchObject({ kind: "restart" });
  });

  it("finds amnesia without a log until a record exists", async () => {
    let files = new MemoryFiles();
    for (let instance = 0; instance < 3; instance++) {
      const data = await open(files);
      expect(data.start.kind).toBe("amnesia");
      expect(data.incarnation).toBe(1);
      files = instance === 0 ? files.afterPowerLoss(NOTHING) : files.afterKill();
    }
    let data = await open(files);
    data.blockLog!.append([record(1)]);
    await data.blockLog!.sync();
    files = files.afterPowerLoss(NOTHING);
    data = await open(files);
    expect(data.start).toMatchObject({ kind: "restart" });
    await data.close();
    await files.remove("/data/log-1");
    data = await open(files);
    expect(data.start.kind).toBe("amnesia");
    expect(data.incarnation).toBe(2);
    expect(data.statePath).toBe("/data/state-2");
  });

  it("finds amnesia if the log is lost, even if it had no record", async () => {
    const files = await made();
    await (await open(files)).close();
    await files.remove("/data/log-1");
    expect((await open(files)).start.kind).toBe("amnesia");
  });

  it("finds a restart with durability os unless the machine crashed", async () => {
    const files = await made();
    let data = await open(files, { durability: "os" });
    await speak(data, 1, 30);
    expect((await open(files.afterKill(), { durability: "os" })).start).toEqual({ kind: "restart", isSameBoot: true });
    for (const loss of [ALL, NOTHING]) {
      const crashed = await open(files.afterPowerLoss(loss), { durability: "fsync", bootId: "boot 2" });
      expect(crashed.start.kind).toBe("amnesia");
      expect(await recordsOf(crashed.blockLog!)).toEqual([]);
    }
    await data.close();
    data = await open(files.afterPowerLoss(NOTHING), { durability: "os", bootId: "boot 2" });
    expect(data.start).toEqual({ kind: "restart", isSameBoot: false });
    expect((await recordsOf(data.blockLog!)).length).toBe(30);
  });

  it("finds amnesia with durability memory at every start after the first", async () => {
    const files = await made();
    const data = await open(files, { durability: "memory" });
    expect(data.start).toEqual({ kind: "fresh" });
    expect(data.blockLog).toBeUndefined();
    await data.close();
    for (const durability of ["memory", "fsync"] as const)
      expect((await open(files.afterKill(), { durability })).start.kind).toBe("amnesia");
  });

  it("refuses a corrupt log, and finds amnesia with rebuild", async () => {
    const files = await made();
    const data = await open(files);
    await speak(data, 1, 5);
    await data.close();
    const bytes = files.bytesOf("/data/log-1/0000000001.log");
    bytes[bytes.indexOf(record(2, 300).bytes) + 9]! ^= 16;
    await expect(open(files)).rejects.toSatisfy(withCode("corruption"));
    const rebuilt = await open(files, { rebuild: true });
    expect(rebuilt.start.kind).toBe("amnesia");
    expect(rebuilt.incarnation).toBe(2);
    expect(await recordsOf(rebuilt.blockLog!)).toEqual([]);
  });

  it("finds amnesia again after a power loss at any step of a recovery", async () => {
    const files = await made();
    await (await open(files, { durability: "memory" })).close();
    const left: MemoryFiles[] = [];
    const counted = files.afterKill();
    counted.onStep = () => {
      left.push(counted.afterPowerLoss(ALL), counted.afterPowerLoss(NOTHING));
    };
    await open(counted);
    expect(left.length).toBeGreaterThan(10);
    for (const crash of left) expect((await open(crash)).start.kind).toBe("amnesia");
  });

  it("refuses the data of another cluster, genesis or version without changing it", async () => {
    const files = await made();
    await (await open(files)).close();
    const before = files.paths.map((path) => files.bytesOf(path).toString("hex"));
    await expect(open(files, { clusterId: "ff".repeat(16) })).rejects.toSatisfy(withCode("configuration"));
    await expect(open(files, { genesisHash: new Uint8Array(32) })).rejects.toSatisfy(withCode("configuration"));
    expect(files.paths.map((path) => files.bytesOf(path).toString("hex"))).toEqual(before);
    await expect(createDataDirectory({ ...CLUSTER, directory: "/data", files })).rejects.toSatisfy(
      withCode("configuration"),
    );
    await files.remove("/data/meta.json");
    await expect(open(files)).rejects.toSatisfy(withCode("corruption"));
  });

  it("continues from its reserve on a full disk, and recovers when there is space", async () => {
    const files = await made();
    const pressures: string[] = [];
    const data = await open(files, { onPressure: (pressure) => pressures.push(pressure) });
    const log = data.blockLog!;
    await log.checkSpace();
    expect(log.pressure).toBe("none");
    // No space for another segment.
    files.capacityBytes = log.bytes + 3000;
    let sequence = 0;
    const fill = async (): Promise<void> => {
      log.append([record((sequence += 1), 1000)]);
      await log.sync();
    };
    while (log.pressure !== "soft") await fill();
    await fill();
    files.capacityBytes = Number.POSITIVE_INFINITY;
    expect(await log.checkSpace()).toBe("none");
    files.capacityBytes = log.bytes + 3000;
    await expect(
      (async () => {
        for (let more = 0; more < 50; more++) await fill();
      })(),
    ).rejects.toMatchObject({ code: "disk-full", message: expect.stringContaining(FULL_TODO) });
    const full = Object.assign(new Error("full"), { code: "ENOSPC" });
    expect(deviceError("write", full)).toMatchObject({
      code: "disk-full",
      message: expect.stringContaining(FULL_TODO),
    });
    expect(pressures.slice(0, 3)).toEqual(["soft", "none", "soft"]);
    expect(pressures.at(-1)).toBe("hard");
    files.capacityBytes = Number.POSITIVE_INFINITY;
    const again = await open(files.afterPowerLoss(NOTHING));
    expect((await recordsOf(again.blockLog!)).length).toBe(sequence - 1);
  });

  it("refuses a directory that is open", async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), "quorate-data-"));
    const options = { ...CLUSTER, directory: directory.path, durability: "fsync" as const, tuning: TUNING };
    await createDataDirectory({ ...CLUSTER, directory: directory.path });
    const [one, two] = await Promise.allSettled([openDataDirectory(options), openDataDirectory(options)]);
    const opened = [one, two].filter((result) => result.status === "fulfilled");
    expect(opened.length).toBe(1);
    expect([one, two].find((result) => result.status === "rejected")?.reason).toSatisfy(
      withCode("data-directory-in-use"),
    );
    await expect(openDataDirectory(options)).rejects.toSatisfy(withCode("data-directory-in-use"));
    await opened[0]!.value.close();
    await (await openDataDirectory(options)).close();
  });

  it("opens the directory of a killed process with all durable records", async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), "quorate-data-"));
    const options = { ...CLUSTER, directory: directory.path, durability: "fsync" as const, tuning: TUNING };
    const program = join(import.meta.dirname, "hold-directory.ts");
    await createDataDirectory({ ...CLUSTER, directory: directory.path });
    const child = spawn(
      process.execPath,
      ["--conditions=@quorate/source", "--import", LOADER, program, directory.path],
      {
        stdio: ["ignore", "pipe", "inherit"],
      },
    );
    await once(child.stdout, "data");
    await expect(openDataDirectory(options)).rejects.toSatisfy(withCode("data-directory-in-use"));
    child.kill("SIGKILL");
    await once(child, "exit");
    // Several openings find the stale lock at the same time, and one succeeds.
    const results = await Promise.allSettled([1, 2, 3, 4].map(() => openDataDirectory(options)));
    const opened = results.filter((result) => result.status === "fulfilled");
    expect(opened.length).toBe(1);
    expect(opened[0]!.value.start).toMatchObject({ kind: "restart" });
    expect((await recordsOf(opened[0]!.value.blockLog!)).length).toBe(50);
    await opened[0]!.value.close();
  });
});

it("the directory id changes whenever records may be lost, also those of a log that looks unused", async () => {
  let files = await made();
  const idAfter = async (options: Partial<DataDirectoryOptions>): Promise<string> => {
    const data = await open(files, { durability: "os", ...options });
    files = files.afterKill();
    await data.close();
    return data.id;
  };
  expect([await idAfter({}), await idAfter({})]).toEqual(["", ""]);
  const second = await idAfter({ bootId: "boot 2" });
  expect(second).toMatch(/^[0-9a-f]{32}$/);
  expect(await idAfter({ bootId: "boot 2" })).toBe(second);
  const later = [await idAfter({ bootId: "boot 3" }), await idAfter({ bootId: "boot 3", distrust: "corrupt state" })];
  expect(new Set([second, ...later]).size).toBe(3);
});

it("a start with durability fsync makes all records durable after a failed sync with durability os", async () => {
  const files = await made();
  const failed = await open(files, { durability: "os" });
  const records = [1, 2, 3].map((sequence) => record(sequence, 700));
  for (const each of records) {
    failed.blockLog!.append([each]);
    await failed.blockLog!.sync();
  }
  files.failsNextSync = /\.log$/;
  await expect(failed.close()).rejects.toMatchObject({ code: "storage-failed" });
  await open(files);
  const again = await open(files.afterPowerLoss({ sector: () => false, names: () => 0 }), { bootId: "boot 2" });
  expect(await recordsOf(again.blockLog!)).toEqual(records);
});

it("the check of the space reports a spare segment that the device has refused", async () => {
  const files = await made();
  const log = (await open(files)).blockLog!;
  await log.checkSpace();
  files.failsNextSync = /making/;
  log.append([record(1, 3000), record(2, 3000)]);
  await log.sync();
  await expect(log.checkSpace()).rejects.toMatchObject({ code: "storage-failed" });
});
