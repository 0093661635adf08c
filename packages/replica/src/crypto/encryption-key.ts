// The keys that the operator supplies. They encrypt the data keys of a directory, and backups.
import { hkdfSync, randomBytes } from "node:crypto";
import { StorageError } from "../base/storage-error.ts";

export const KEY_BYTES = 32;
const ID_BYTES = 8;
const KEY_TEXT = /^(?:[0-9a-fA-F]{64}|[A-Za-z0-9+/]{43}=)$/;

/** A key for encryption at rest. Only `parseEncryptionKeys` can create one. */
export interface EncryptionKey {
  /** The id that names the key in files and messages. It reveals nothing about the key. */
  readonly id: string;
}

/** The secrets of the keys. They are not members of `EncryptionKey`, because that type is stable. */
const secrets = new WeakMap<EncryptionKey, Uint8Array>();

const derive = (secret: Uint8Array, purpose: string): Buffer =>
  Buffer.from(hkdfSync("sha256", secret, "", `quorate ${purpose} 1`, KEY_BYTES));

function keyOf(secret: Uint8Array): EncryptionKey {
  const key = { id: derive(secret, "id").toString("hex", 0, ID_BYTES) };
  secrets.set(key, secret);
  return key;
}

/** Derives a key for one purpose from an encryption key, with HKDF. Each purpose gets a different key. */
export function deriveKey(key: EncryptionKey, purpose: "data keys" | "backup"): Buffer {
  const secret = secrets.get(key);
  if (secret === undefined) throw new TypeError("an encryption key is invalid; pass the result of parseEncryptionKeys");
  return derive(secret, purpose);
}

/**
 * The operator's encryption keys. The first key encrypts new data. The other keys only decrypt data that they encrypted earlier.
 */
export type EncryptionKeys = readonly [EncryptionKey, ...EncryptionKey[]];

/** Generates a new random encryption key, in the format that `parseEncryptionKeys` reads. */
export const makeEncryptionKey = (): string => randomBytes(KEY_BYTES).toString("hex");

/** Reads one key from each line, as hex or base64. `source` names the text in errors, which never quote it. */
export function parseEncryptionKeys(text: string, source = "the text"): EncryptionKeys {
  const todo = "write one key on each line, as 64 hex digits or 32 bytes in base64; quorate encryption key makes one";
  const [first, ...rest] = text.split("\n").flatMap((untrimmed, at) => {
    const line = untrimmed.trim();
    if (line === "" || line.startsWith("#")) return [];
    if (!KEY_TEXT.test(line))
      throw new StorageError("configuration", `line ${at + 1} of ${source} is not an encryption key; ${todo}`);
    return keyOf(Buffer.from(line, line.endsWith("=") ? "base64" : "hex"));
  });
  if (first === undefined) throw new StorageError("configuration", `${source} has no encryption key; ${todo}`);
  return [first, ...rest];
}

/**
 * Returns the key with this id, with which `path` is encrypted. A missing key throws a configuration error, and never counts as
 * corruption.
 */
export function findKey(keys: EncryptionKeys | undefined, id: string, path: string): EncryptionKey {
  const key = keys?.find((one) => one.id === id);
  if (key !== undefined) return key;
  const problem =
    keys === undefined
      ? "and no key is given; set encryption.file, encryption.variable or encryption.command"
      : `which is not among the given keys (${keys.map((one) => one.id).join(", ")}); add a line with that key`;
  throw new StorageError("configuration", `${path} is encrypted with the key ${id}, ${problem}`);
}
