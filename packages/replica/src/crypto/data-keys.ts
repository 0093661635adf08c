// The data keys of a directory. They are random, and `meta.json` holds them, encrypted with a key of the operator.
//
// A rotation adds a data key for all later writes, and encrypts the list again. So it replaces one small file.
import { randomBytes } from "node:crypto";
import { StorageError } from "../base/storage-error.ts";
import { Cipher, DATA_KEYS_MAX } from "./cipher.ts";
import { deriveKey, type EncryptionKey, type EncryptionKeys, findKey, KEY_BYTES } from "./encryption-key.ts";

export interface StoredKeys {
  /** The id of the operator's key that encrypts the data keys. */
  readonly key: string;
  /** The list of data keys, encrypted and in base64. */
  readonly dataKeys: string;
}

const cipherOf = (key: EncryptionKey): Cipher => new Cipher([deriveKey(key, "data keys")]);

export function readDataKeys(stored: StoredKeys, keys: EncryptionKeys | undefined, directory: string): Uint8Array[] {
  const cipher = cipherOf(findKey(keys, stored.key, directory));
  const list = cipher.decrypt("data keys", 0, Buffer.from(stored.dataKeys, "base64"));
  if (list === undefined)
    throw new StorageError("corruption", `the data keys of ${directory} were changed; restore its meta.json`);
  return Array.from({ length: list.length / KEY_BYTES }, (_, at) =>
    Uint8Array.from(list.subarray(at * KEY_BYTES, (at + 1) * KEY_BYTES)),
  );
}

/**
 * Appends a new random data key, which is a key that encrypts a replica's files, to the list `earlier`. Returns the new list, and
 * as `stored` the list encrypted with the operator's `key`. Use the new data key only after `stored` is durable.
 */
export function addDataKey(
  earlier: readonly Uint8Array[],
  key: EncryptionKey,
): { readonly dataKeys: readonly Uint8Array[]; readonly stored: StoredKeys } {
  if (earlier.length === DATA_KEYS_MAX)
    throw new StorageError("configuration", `the directory has had ${DATA_KEYS_MAX} keys; replace this member`);
  const dataKeys = [...earlier, randomBytes(KEY_BYTES)];
  const list = cipherOf(key).encrypt("data keys", 0, Buffer.concat(dataKeys));
  return { dataKeys, stored: { key: key.id, dataKeys: list.toString("base64") } };
}
