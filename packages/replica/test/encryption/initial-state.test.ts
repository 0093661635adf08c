import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it, vi } from "vitest";
import { backupBytes, backupPieces, checkBackup } from "../../src/backup-format/backup-file.ts";
import { parseEncryptionKeys } from "../../src/crypto/encryption-key.ts";
import { ReplicaEncryption } from "../../src/replica-encryption.ts";

function backupOf(text: string): Buffer {
  const snapshot = {
    pieces: [Buffer.from(text)],
    level: 1,
    index: 7,
    digest: "",
    piecesFrom: () => [],
    close: () => undefined,
  };
  return Buffer.concat([...backupBytes(snapshot, { cluster: "c", index: 7, time: "now", valueBytesMax: 1 })]);
}

it("a replica encrypts a plain initial state only if the genesis has its hash", async () => {
  const keys = parseEncryptionKeys("a".repeat(64));
  const directory = temporaryDirectory("initial-state");
  const path = join(directory, "initial-state");
  const own = backupOf("own");
  const foreign = backupOf("foreign");
  const hash = own.subarray(-32).toString("hex");
  const warn = vi.fn();
  const encryption = new ReplicaEncryption(keys, { path, hash }, { warn } as never);
  for (const forged of [foreign, Buffer.concat([foreign.subarray(0, -32), own.subarray(-32)])]) {
    writeFileSync(path, forged);
    await encryption.begin();
    expect(readFileSync(path).equals(forged)).toBe(true);
  }
  expect([warn.mock.calls.length, readdirSync(directory)]).toEqual([2, ["initial-state"]]);
  writeFileSync(path, own);
  await encryption.begin();
  expect(await checkBackup(path, keys)).toMatchObject({ hash });
});

it("the pieces of an initial state end with an error if the file was replaced after its check", async () => {
  const path = join(temporaryDirectory("initial-state"), "initial-state");
  writeFileSync(path, backupOf("own"));
  const { hash } = await checkBackup(path);
  const read = (): string => Buffer.concat([...backupPieces(path, undefined, { hash })]).toString();
  expect(read()).toBe("own");
  writeFileSync(path, backupOf("foreign".repeat(1_000_000)));
  expect(read).toThrow(`its hash is not ${hash}`);
});
