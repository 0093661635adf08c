// The log and the keys of a data directory, with a power loss at each step.
import { describe, expect, it } from "vitest";
import { type EncryptionKeys, parseEncryptionKeys } from "../../src/crypto/encryption-key.ts";
import { createDataDirectory, type DataDirectory, openDataDirectory } from "../../src/disk/log/data-directory.ts";
import { ENTRY_HEADER_BYTES, readEntryHeader, writeEntry } from "../../src/disk/log/entry.ts";
import { SEGMENT_HEADER_BYTES, saltOf } from "../../src/disk/log/segment.ts";
import { MemoryFiles } from "../disk/log/memory-files.ts";
import { IDENTITY, recordsOf, SEGMENT_BYTES } from "../disk/log/open-log.ts";

const keysOf = (...digits: readonly string[]): EncryptionKeys =>
  parseEncryptionKeys(digits.map((digit) => digit.repeat(64)).join("\n"));
const { clusterId, genesisHash } = IDENTITY;
const tuning = { segmentBytes: SEGMENT_BYTES, reservedSegments: 1, softFreeBytes: 0, keepFreeBytes: 0 };

const open = (files: MemoryFiles, encryptionKeys?: EncryptionKeys): Promise<DataDirectory> =>
  openDataDirectory({ directory: "/data", clusterId, genesisHash, durability: "fsync", files, tuning, encryptionKeys });

async function append({ blockLog }: DataDirectory, count: number): Promise<void> {
  for (let left = count; left > 0; left--) {
    const sequence = blockLog!.appended + 1;
    blockLog!.append([{ sequence, round: sequence, bytes: Buffer.from(`secret ${sequence} `.repeat(50)) }]);
    await blockLog!.sync();
  }
}

/**
 * Returns a simulated disk with a closed data directory, to whose block log 30 records were appended. The oldest records have
 * been discarded, and their segment files are kept for reuse.
 */
async function filled(keys?: EncryptionKeys): Promise<MemoryFiles> {
  const files = new MemoryFiles();
  await createDataDirectory({ directory: "/data", clusterId, genesisHash, files });
  const data = await open(files, keys);
  await append(data, 30);
  data.blockLog!.forget(16);
  await data.blockLog!.checkSpace();
  await data.close();
  return files;
}

/** Runs `work`, and returns copies of the disk as a kill or a power loss would leave it at each write or sync. */
async function crashesOf(files: MemoryFiles, work: () => Promise<void>): Promise<readonly MemoryFiles[]> {
  const left: MemoryFiles[] = [];
  files.onStep = () => {
    left.push(files.afterKill());
    for (const sector of [true, false])
      for (const names of [true, false])
        left.push(files.afterPowerLoss({ sector: () => sector, names: (count) => (names ? count : 0) }));
  };
  await work();
  expect(left.length).toBeGreaterThan(20);
  return left;
}

async function expectIntact(files: MemoryFiles, keys: EncryptionKeys): Promise<void> {
  const data = await open(files, keys);
  expect([data.start.kind, data.keyId]).toEqual(["restart", keys[0].id]);
  const records = (await recordsOf(data.blockLog!)).filter(({ sequence }) => sequence > 16);
  expect(records.length).toBeGreaterThanOrEqual(14);
  for (const { bytes, sequence } of records)
    expect(Buffer.from(bytes).toString()).toBe(`secret ${sequence} `.repeat(50));
  await data.close();
  expect(plainFiles(files)).toEqual([]);
}

const plainFiles = (files: MemoryFiles): string[] =>
  files.paths.filter((path) => files.bytesOf(path).includes("secret"));
const contentOf = (files: MemoryFiles) => files.paths.map((path) => [path, files.bytesOf(path).toString("hex")]);

describe("a data directory", () => {
  it("keeps its records and no plain text when a crash interrupts its encryption at any step", async () => {
    const files = await filled();
    expect(plainFiles(files).length).toBeGreaterThan(3);
    for (const disk of await crashesOf(files, async () => (await open(files, keysOf("a"))).close()))
      await expectIntact(disk, keysOf("a"));
  });

  it("needs only the new key after a rotation that a crash has interrupted at any step", async () => {
    const files = await filled(keysOf("a"));
    const data = await open(files, keysOf("a"));
    const disks = await crashesOf(files, async () => {
      await Promise.all([data.rotateKey(keysOf("b", "a")), append(data, 3)]);
      await append(data, 1);
    });
    await data.close();
    await expect(open(files, keysOf("a"))).rejects.toThrow(keysOf("b")[0].id);
    for (const disk of disks) {
      await expectIntact(disk, keysOf("b", "a"));
      await expectIntact(disk, keysOf("b"));
    }
  });

  it("refuses a rotation without its current key", async () => {
    const data = await open(await filled(keysOf("a")), keysOf("a"));
    await expect(data.rotateKey(keysOf("b"))).rejects.toThrow("add a line with that key");
    expect(data.keyId).toBe(keysOf("a")[0].id);
    await data.close();
  });

  it.each([
    ["a wrong key", keysOf("b", "c"), /not among the given keys/],
    ["no key", undefined, /no key is given; set encryption\.file/],
  ])("refuses %s and changes no file, also with rebuild", async (_, encryptionKeys, message) => {
    const files = await filled(keysOf("a"));
    const before = contentOf(files);
    const options = { directory: "/data", clusterId, genesisHash, files, encryptionKeys, rebuild: true };
    await expect(openDataDirectory({ ...options, durability: "fsync" })).rejects.toMatchObject({
      code: "configuration",
      message: expect.stringMatching(message),
    });
    expect(contentOf(files)).toEqual(before);
  });

  it("stays encrypted when it recovers from its peers", async () => {
    const files = await filled(keysOf("a"));
    const options = { directory: "/data", clusterId, genesisHash, files, tuning, encryptionKeys: keysOf("a") };
    const data = await openDataDirectory({ ...options, durability: "fsync", distrust: "a test" });
    await append(data, 2);
    await data.close();
    expect([data.incarnation, plainFiles(files)]).toEqual([2, []]);
    await expect(open(files)).rejects.toThrow("no key is given");
  });

  it("detects a changed record whose checksums are valid", async () => {
    const files = await filled(keysOf("a"));
    const segment = files.bytesOf(files.paths.filter((path) => path.endsWith(".log")).sort()[0]!);
    const salt = saltOf(segment);
    const instance = readEntryHeader(segment, SEGMENT_HEADER_BYTES, salt)!;
    const offset = SEGMENT_HEADER_BYTES + ENTRY_HEADER_BYTES + instance.payloadBytes;
    const header = readEntryHeader(segment, offset, salt)!;
    const bytes = Buffer.from(segment.subarray(offset + ENTRY_HEADER_BYTES).subarray(0, header.payloadBytes));
    bytes[100]! ^= 1;
    writeEntry(segment, offset, salt, { ...header, bytes });
    const data = await open(files, keysOf("a"));
    await expect(recordsOf(data.blockLog!)).rejects.toMatchObject({ code: "corruption" });
    await data.close();
  });
});
