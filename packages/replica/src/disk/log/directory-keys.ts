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

/**
 * Returns the cipher of a data directory, or undefined if the directory is not encrypted. Throws if the directory's key is not
 * among the given keys.
 */
export function cipherOf(meta: Meta | undefined, { directory, encryptionKeys }: KeyedDirectory): Cipher | undefined {
  return meta?.encryption && new Cipher(readDataKeys(meta.encryption, encryptionKeys, directory));
}

/**
 * Reads the `meta.json` of a data directory, and returns the directory's cipher, like `cipherOf`. It changes no file. If reading
 * `meta.json` fails with a `StorageError`, it returns undefined, and the error is reported when the file is read again later.
 */
export async function readCipher(files: Files, options: KeyedDirectory): Promise<Cipher | undefined> {
  const meta = await readMeta(files, options.directory, options).catch((error: unknown) => {
    if (!(error instanceof StorageError)) throw error;
    return undefined;
  });
  return cipherOf(meta, options);
}

/**
 * Switches the data directory to the first key in the operator's list of encryption keys, and returns the new content of
 * `meta.json`. The switch is atomic: after a crash, the directory uses either its previous key or the new one.
 */
export async function useFirstKey(files: Files, options: KeyedDirectory, meta: Meta, cipher: Cipher): Promise<Meta> {
  const [key] = options.encryptionKeys!;
  if (meta.encryption?.key === key.id) return meta;
  const { dataKeys, stored } = addDataKey(cipher.keys, key);
  const next = { ...meta, encryption: stored };
  await writeMeta(files, options.directory, options, next);
  cipher.keys = dataKeys;
  return next;
}
