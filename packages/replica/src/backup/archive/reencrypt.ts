// Moves the archive of a backup to another key.
import { readFile } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { type BackupTrust, backupKeyId, reencryptBackup } from "../../backup-format/encrypted-backup.ts";
import type { EncryptionKeys } from "../../crypto/encryption-key.ts";
import { folderPlace } from "../backup-places.ts";
import { archivesOf, isScheduledName } from "../names.ts";
import { decodeFile } from "./archive-file.ts";
import { listFiles } from "./catalog.ts";

/** Encrypts the archive files of the backup at `path` with the first key, in place. Returns the number of changed files. */
export async function reencryptArchive(path: string, keys: EncryptionKeys, trust: BackupTrust): Promise<number> {
  if (!isScheduledName(basename(path))) return 0;
  const place = folderPlace(dirname(path));
  const names = (await place.list()).map(({ name }) => name);
  let count = 0;
  for (const folder of archivesOf(basename(path), names))
    for (const { entry } of await listFiles(place, folder)) {
      const file = place.below(folder).locate(entry.name);
      const id = backupKeyId(file);
      if (id === keys[0].id) continue;
      decodeFile(await readFile(file), file, id === undefined && trust.acceptsPlain === true ? undefined : keys);
      await reencryptBackup(file, keys, trust);
      count++;
    }
  return count;
}
