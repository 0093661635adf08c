// The file `fatal-work`: the commands of the last commit that has ended this replica, for a bug report. The commands can contain any
// data of the cluster, so only the owner can read the file, and it is encrypted like a backup.
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { concatBytes, decodeCommand, isRejection } from "@quorate/core";
import { type Commit, commandsOf } from "@quorate/engine";
import { backupKeyId, encryptBackup, plainBytes } from "../backup-format/encrypted-backup.ts";
import { DRAFT, replaceDurably } from "../base/draft.ts";
import { onDevice, StorageError } from "../base/storage-error.ts";
import { readVersion } from "../base/version.ts";
import type { EncryptionKeys } from "../crypto/encryption-key.ts";

const NAME = "fatal-work";

/** Writes the report, and returns its path. `place` is the unit of work that has ended the replica, or 0. */
export function writeWorkReport(
  directory: string,
  keys: EncryptionKeys | undefined,
  commit: Commit,
  place: number,
): string {
  const { blocks, index, time } = commit;
  const commands = blocks.flatMap(({ payload }) => commandsOf(payload).map(describe));
  const facts = { version: readVersion(), node: process.version, commit: index, place, time, commands };
  const bytes = Buffer.from(`${JSON.stringify(facts)}\n`);
  const path = join(directory, NAME);
  replaceDurably(path, keys === undefined ? bytes : concatBytes([...encryptBackup([bytes], keys[0])]));
  return path;
}

/** Describes a command. Each character of a word stands for one byte. */
function describe(encoded: Uint8Array): object | null {
  const command = decodeCommand(encoded);
  if (isRejection(command)) return null;
  return { user: command.user, words: command.words.map((word) => Buffer.from(word).toString("latin1")) };
}

/** Returns the report as JSON, or undefined if there is none. */
export function readWorkReport(directory: string, keys: EncryptionKeys | undefined): string | undefined {
  const path = join(directory, NAME);
  if (!existsSync(path)) return undefined;
  const bytes = onDevice(`read ${path}`, () => readFileSync(path));
  return plainBytes(
    bytes,
    path,
    keys,
    (why) => new StorageError("corruption", `${path} cannot be read: ${why}`),
  ).toString();
}

/** Encrypts the report of a directory that had no encryption when the report was written. */
export function encryptWorkReport(directory: string, keys: EncryptionKeys): void {
  const path = join(directory, NAME);
  onDevice(`encrypt ${path}`, () => {
    rmSync(path + DRAFT, { force: true });
    if (!existsSync(path) || backupKeyId(path) !== undefined) return;
    replaceDurably(path, concatBytes([...encryptBackup([readFileSync(path)], keys[0])]));
  });
}
