// Encrypts a state that was written without encryption. A copy replaces the whole file, because its free pages contain old records.
// After a crash, the next start begins again.
import { rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { pagesOf } from "@quorate/machine";
import { deviceError, StorageError } from "../../base/storage-error.ts";
import { nodeFiles } from "../log/node-files.ts";
import { LmdbStore, type LmdbStoreOptions, replaceStateFile } from "./lmdb-store.ts";

const COPY = "encrypting";
/**
 * The names of the subfolders in which temporary copies of the state are made, for example while it is encrypted or compacted. A
 * crash can leave such a copy behind.
 */
const COPIES = [COPY, "compacting", "trial"];
const MIB = 2 ** 20;

/**
 * Replaces an unencrypted state with an encrypted copy, and closes the store `plain`. The caller must sync the state's folder
 * afterwards.
 */
export async function encryptState(
  plain: LmdbStore,
  { cipher, genesisHash, path }: Pick<LmdbStoreOptions, "cipher" | "genesisHash" | "path">,
): Promise<void> {
  const copy = join(path, COPY);
  try {
    for (const name of COPIES) rmSync(join(path, name), { recursive: true, force: true });
    checkRoom(path, Math.min(plain.usedBytes, statSync(join(path, "data.mdb")).size));
    const encrypted = LmdbStore.open({ path: copy, genesisHash, cipher });
    await copyRecords(plain, encrypted).finally(() => encrypted.close());
    await plain.close();
    replaceStateFile(path, copy);
  } catch (error) {
    rmSync(copy, { recursive: true, force: true });
    throw deviceError(`encrypt the state in ${path}`, error);
  }
}

function checkRoom(path: string, bytes: number): void {
  if (nodeFiles.freeBytes(path) >= bytes) return;
  const what = `an encrypted copy of the state in ${path} needs ${Math.ceil(bytes / MIB)} MiB`;
  throw new StorageError("disk-full", `${what}; free some space, then start the replica again`);
}

async function copyRecords(from: LmdbStore, to: LmdbStore): Promise<void> {
  const replacement = to.replace();
  for (const page of pagesOf(from, "")) {
    replacement.add(page);
    await setImmediate();
  }
  replacement.finish(from.index);
  to.keepRestored();
}
