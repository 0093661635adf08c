// Key pairs of members. The committee contains the 32 bytes of the public key; a file outside the data directory contains the
// private key.
//
// A private key that other users of the machine can read is refused. Errors never contain a private key.

import { createPrivateKey, createPublicKey, generateKeyPairSync, hkdfSync, type KeyObject } from "node:crypto";
import { closeSync, fstatSync, openSync, readFileSync } from "node:fs";
import { PUBLIC_KEY_BYTES } from "@quorate/core";
import { writeNewFile } from "../base/new-file.ts";
import { deviceError, isErrorOfPath } from "../base/storage-error.ts";

/** The cause of a `KeyError`. */
export type KeyErrorCode =
  | "key-missing"
  /** Other users of the machine can read the key file. */
  | "key-permissions"
  /** The key is not in the expected Ed25519 format. */
  | "key-unreadable"
  /** The key file already exists. It is never overwritten, because the old key may belong to a member. */
  | "key-exists";

/** The error when the file of a private key cannot be read or written. */
export class KeyError extends Error {
  override readonly name: string = "KeyError";
  readonly code: KeyErrorCode;

  constructor(code: KeyErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}

/** The Ed25519 keys of a member. The genesis lists the public key, and only the member's machine stores the private key. */
export interface KeyPair {
  readonly privateKey: KeyObject;
  /** The raw Ed25519 public key, 32 bytes. */
  readonly publicKey: Uint8Array;
}

/** The maximum size of a key file, which is much more than an Ed25519 key in PEM needs. Larger files are not read. */
const KEY_FILE_BYTES_MAX = 16 * 1024;

/** Generates the keys of a new member. */
export function makeKeyPair(): KeyPair {
  const { privateKey } = generateKeyPairSync("ed25519");
  return { privateKey, publicKey: publicKeyOf(privateKey) };
}

/** Returns the raw bytes of the public key, given a private or a public key. */
export function publicKeyOf(key: KeyObject): Uint8Array {
  const publicKey = key.type === "private" ? createPublicKey(key) : key;
  return Uint8Array.from(Buffer.from(publicKey.export({ format: "jwk" }).x ?? "", "base64url"));
}

/**
 * Derives a 32-byte secret from the private key, from which services derive further keys. The secret does not reveal the private
 * key.
 */
export function secretOf(privateKey: KeyObject): Uint8Array {
  const seed = Buffer.from(privateKey.export({ format: "jwk" }).d!, "base64url");
  return new Uint8Array(hkdfSync("sha256", seed, "", "quorate secret 1", 32));
}

export function checkPublicKey(raw: Uint8Array): void {
  if (raw.length !== PUBLIC_KEY_BYTES) {
    throw new KeyError("key-unreadable", `a public key has ${PUBLIC_KEY_BYTES} bytes, not ${raw.length}`);
  }
}

/** Writes a private key to a new file that only its owner can read, and syncs the file to disk. */
export async function writePrivateKey(path: string, privateKey: KeyObject): Promise<void> {
  const pem = privateKey.export({ format: "pem", type: "pkcs8" });
  await writeNewFile(path, pem, "secret").catch((error: Error) => {
    const cause = error.cause as NodeJS.ErrnoException | undefined;
    if (cause?.code !== "EEXIST") throw error;
    throw new KeyError(
      "key-exists",
      `${path} already exists; choose another name, because keys are never overwritten`,
      cause,
    );
  });
}

/**
 * Reads a key that `writePrivateKey` or `quorate init` has written. Throws a `KeyError` if the file is missing or invalid, or if
 * other users can read it.
 */
export async function readPrivateKey(path: string): Promise<KeyObject> {
  return readPrivateKeyNow(path);
}

export function readPrivateKeyNow(path: string): KeyObject {
  const file = openKeyFile(path);
  try {
    const { mode, size } = fstatSync(file);
    // Windows has no such permissions.
    if (process.platform !== "win32" && (mode & 0o077) !== 0) {
      const permissions = (mode & 0o777).toString(8);
      throw new KeyError(
        "key-permissions",
        `other users can read the private key ${path} (mode ${permissions}); run chmod 600, and create a new key if others use this machine`,
      );
    }
    if (size > KEY_FILE_BYTES_MAX) throw notAKey(path);
    return parsePrivateKey(path, readFileSync(file, "latin1"));
  } catch (cause) {
    throw deviceError(`read the private key ${path}`, cause, "try again");
  } finally {
    closeSync(file);
  }
}

function openKeyFile(path: string): number {
  try {
    return openSync(path, "r");
  } catch (cause) {
    // The advice to create a key would be harmful if the key exists.
    if (!isErrorOfPath(cause)) throw deviceError(`open the private key ${path}`, cause, "try again");
    throw new KeyError("key-missing", `cannot open the private key ${path}; create keys with \`quorate init\``, cause);
  }
}

function parsePrivateKey(path: string, pem: string): KeyObject {
  let key: KeyObject | undefined;
  try {
    key = createPrivateKey(pem);
  } catch {
    // Discard the parser's error, because it may quote the content of the file.
  }
  if (key?.asymmetricKeyType !== "ed25519") throw notAKey(path);
  return key;
}

function notAKey(path: string): KeyError {
  return new KeyError(
    "key-unreadable",
    `${path} is not an unencrypted Ed25519 private key in PEM (PKCS#8); create one with \`quorate init\``,
  );
}
