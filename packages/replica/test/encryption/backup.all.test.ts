import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { backupBytes, backupPieces, checkBackup } from "../../src/backup-format/backup-file.ts";
import {
  encryptBackup,
  encryptDownload,
  onlyEncrypted,
  reencryptBackup,
} from "../../src/backup-format/encrypted-backup.ts";
import { parseEncryptionKeys } from "../../src/crypto/encryption-key.ts";

const [old, fresh] = ["a", "b"].map((digit) => parseEncryptionKeys(digit.repeat(64))[0]);
const fileOf = (bytes: Iterable<Uint8Array>): string => {
  const path = join(temporaryDirectory("backup"), "file");
  writeFileSync(path, Buffer.concat([...bytes]));
  return path;
};

function plainOf(...pieces: readonly Buffer[]): Uint8Array[] {
  const snapshot = { pieces, level: 2, index: 7, digest: "", piecesFrom: () => [], close: () => undefined };
  return [...backupBytes(snapshot, { cluster: "c", index: 7, time: "now", valueBytesMax: 1 })];
}

describe("an encrypted backup", () => {
  it("has the content and the hash of the plain one, also after a change of its key", async () => {
    const pieces = [Buffer.from("secret"), Buffer.alloc(2_500_000, "secret")];
    const path = fileOf(plainOf(...pieces));
    const { facts, hash } = await checkBackup(path);
    expect([await reencryptBackup(path, [old!], { acceptsPlain: true }), await reencryptBackup(path, [old!])]).toEqual([
      true,
      false,
    ]);
    await reencryptBackup(path, [fresh!, old!]);
    expect(readFileSync(path).includes("secret")).toBe(false);
    expect(await checkBackup(path, [fresh!])).toMatchObject({ facts, hash });
    expect([...backupPieces(path, [fresh!])].map((piece, at) => pieces[at]!.equals(piece))).toEqual([true, true]);
    for (const keys of [undefined, [old!] as const])
      await expect(checkBackup(path, keys)).rejects.toMatchObject({ code: "configuration" });
  });

  it("cannot be replaced by a plain one: each reader with a key refuses that", async () => {
    const plain = plainOf(Buffer.from("forged"));
    const path = fileOf(plain);
    const readers = [
      () => checkBackup(path, [old!]),
      async () => [...backupPieces(path, [old!])],
      () => reencryptBackup(path, [old!]),
      () => onlyEncrypted(Readable.from(plain), path).next(),
    ];
    for (const read of readers) await expect(read()).rejects.toThrow(`${path} is not an encrypted backup`);
  });

  it("is refused when a frame is changed, missing, repeated or moved", async () => {
    const frames = [...encryptBackup(plainOf(Buffer.from("one"), Buffer.from("two")), old!)];
    const variants = frames.flatMap((frame, at) => [
      frames.toSpliced(at, 1),
      frames.toSpliced(at, 0, frame),
      frames.slice(0, at),
      frames.with(at, frame.with(5, frame[5]! ^ 1)),
      ...(at === 0 ? [] : [frames.with(at - 1, frame).with(at, frames[at - 1]!)]),
    ]);
    for (const variant of variants)
      await expect(checkBackup(fileOf(variant), [old!])).rejects.toMatchObject({ code: "corruption" });
  });

  it("is encrypted once, however a download is divided", async () => {
    const plain = plainOf(Buffer.from("secret"));
    for (const [source, key] of [[plain, fresh!] as const, [[...encryptBackup(plain, old!)], old!] as const]) {
      const bytes = Readable.from([...Buffer.concat(source)].map((byte) => Buffer.of(byte)));
      const path = fileOf([await buffer(encryptDownload(bytes, fresh!))]);
      expect([readFileSync(path).includes("secret"), [...backupPieces(path, [key])].join()]).toEqual([false, "secret"]);
    }
  });
});
