// The keys of a data directory: reads them, and moves the directory to the operator's first key.

import { StorageError } from "../../base/storage-error.ts";
import { Cipher } from "../../crypto/cipher.ts";
import { addDataKey, readDataKeys } from "../../crypto/data-keys.ts";
import type { EncryptionKeys } from "../../crypto/encryption-key.ts";
import type { Files } from "./files.ts";
import { type ClusterIdentity, type Meta, readMeta, writeMeta } from "./meta.ts";

export interface KeyedDirectory extends ClusterIdentity {
  readonly directory: string;
  readonly encryptionKeys?: EncryptionKeys | undefined;
}

/** Undefined if the directory is not encrypted. Throws if its key is not given. */
export function cipherOf(meta: Meta | undefined, { directory, encryptionKeys }: KeyedDirectory): Cipher | undefined {
  return meta?.encryption && new Cipher(readDataKeys(meta.encryption, encryptionKeys, directory));
}

/** The same from the disk. It changes no file, and leaves the problems of `meta.json` to the next reader. */
export async function readCipher(files: Files, options: KeyedDirectory): Promise<Cipher | undefined> {
  const meta = await readMeta(files, options.directory, options).catch((error: unknown) => {
    if (!(error instanceof StorageError)) throw error;
    return undefined;
  });
  return cipherOf(meta, options);
}

/** Returns the new content of `meta.json`. A crash leaves the directory with the earlier key or with the first one. */
export async function useFirstKey(files: Files, options: KeyedDirectory, meta: Meta, cipher: Cipher): Promise<Meta> {
  const [key] = options.encryptionKeys!;
  if (meta.encryption?.key === key.id) return meta;
  const { dataKeys, stored } = addDataKey(cipher.keys, key);
  const next = { ...meta, encryption: stored };
  await writeMeta(files, options.directory, options, next);
  cipher.keys = dataKeys;
  return next;
}
