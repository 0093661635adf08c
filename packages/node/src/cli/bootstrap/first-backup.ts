// Copies the backup of `join.restore` to the volume. With encryption, a plain backup is refused before it reaches the volume.
import { createReadStream } from "node:fs";
import { dirname, join } from "node:path";
import {
  type Backup,
  checkBackup,
  type EncryptionKeys,
  onlyEncrypted,
  printS3Url,
  S3Objects,
  StorageError,
  viaDraft,
  writeStream,
} from "@quorate/replica";
import { readEncryptionKeys } from "../../config/encryption-keys.ts";
import type { FirstBackup } from "../../config/join-config.ts";
import type { LoadedConfig } from "../../config/load-config.ts";
import { INITIAL_STATE_FILE } from "../../config/new-cluster.ts";
import { findBackup } from "../base/s3.ts";
import { configProblem } from "./problem.ts";

export interface FirstBackupOptions extends Pick<LoadedConfig, "config" | "env"> {
  readonly signal: AbortSignal;
}

/**
 * Copies the backup from which a new cluster starts into the replica's folder, verifies it, and resolves with its description.
 * The setting `join.restore` names that backup. If the folder already has a copy with the content hash `hash`, that copy is used.
 * Resolves with undefined if there is neither such a setting nor a copy.
 */
export async function copyFirstBackup(
  { config, env, signal }: FirstBackupOptions,
  hash?: string,
): Promise<Backup | undefined> {
  const path = join(dirname(config.genesis), INITIAL_STATE_FILE);
  const [source] = config.encryption;
  const keys = source && (await readEncryptionKeys(source, env));
  const backup = hash === undefined ? undefined : await checkBackup(path, keys).catch(() => undefined);
  const restore = config.join?.restore;
  if (restore === undefined || (backup !== undefined && backup.hash === hash)) return backup;
  return await viaDraft(path, (draft) =>
    copy(restore, draft, keys, signal).catch((error: unknown) => {
      throw explained(error, restore, draft);
    }),
  );
}

async function copy(from: FirstBackup, to: string, keys: EncryptionKeys | undefined, signal: AbortSignal) {
  const bytes = from.kind === "file" ? createReadStream(from.path) : await download(from, signal);
  await writeStream(to, keys === undefined ? bytes : onlyEncrypted(bytes, to), signal);
  return await checkBackup(to, keys);
}

async function download(from: Extract<FirstBackup, { readonly kind: "s3" }>, signal: AbortSignal) {
  const objects = new S3Objects(from, signal);
  return objects.read(await findBackup(objects, from.object));
}

function explained(error: unknown, restore: FirstBackup, draft: string): unknown {
  const name = restore.kind === "file" ? restore.path : printS3Url(restore.object);
  if (error instanceof StorageError) return new StorageError(error.code, error.message.replace(draft, name), error);
  const { code, syscall } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  return configProblem(
    "join.restore",
    syscall === "open" || syscall === "read"
      ? `cannot read ${name} (${code}); check the path, and that user ${process.getuid?.()} may read the file`
      : `cannot copy ${name} to ${dirname(draft)} (${code}); check the free space`,
  );
}
