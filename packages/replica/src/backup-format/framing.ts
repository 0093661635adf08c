// The framing that plain and encrypted backups share: a line of JSON, length-prefixed frames, and a SHA-256 hash of all that.
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { SERVICES_BYTES_MAX } from "@quorate/core";
import { StorageError } from "../base/storage-error.ts";
import type { ByteReader } from "./byte-reader.ts";

export const LENGTH_BYTES = 4;
export const HASH_BYTES = 32;
/**
 * The maximum number of zero bytes that may precede the hash at the end of a backup. This padding lets a backup have a length
 * that is a multiple of 512 bytes, for programs that expect whole disk sectors.
 */
export const PADDING_BYTES_MAX = 511;
export const HEAD_BYTES_MAX: number = 4096 + SERVICES_BYTES_MAX;

export const frameOf = (bytes: Uint8Array): Buffer => {
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + bytes.length);
  frame.set(bytes, frame.writeUInt32BE(bytes.length));
  return frame;
};

export function takeFrame(reader: ByteReader, path: string, bytesMax: number = Number.POSITIVE_INFINITY): Buffer {
  const stated = reader.take(LENGTH_BYTES);
  const length = stated.length === LENGTH_BYTES ? stated.readUInt32BE() : undefined;
  const frame = length === undefined || length > bytesMax ? undefined : reader.take(length);
  if (frame === undefined || frame.length !== length) throw changed(path);
  return frame;
}

/** Parses the first line of a backup as JSON. Returns an empty object if the line is not a JSON object. */
export function parseHead(line: Buffer): Readonly<Record<string, unknown>> {
  try {
    return { ...JSON.parse(line.toString()) };
  } catch {
    return {};
  }
}

/**
 * Verifies the SHA-256 hash at the end of a backup. The hash must cover `start`, the bytes that the caller has already read,
 * followed by the remaining bytes of `reader`. Returns the hash, and the number of bytes between `start` and the hash.
 */
export async function checkHash(
  start: Buffer,
  reader: ByteReader,
  path: string,
): Promise<{ readonly hash: string; readonly bytes: number }> {
  const hash = createHash("sha256").update(start);
  let bytes = 0;
  for (const chunk of reader.takeUntil(HASH_BYTES)) {
    hash.update(chunk);
    bytes += chunk.length;
    await setImmediate();
  }
  const expected = reader.take(HASH_BYTES);
  if (!hash.digest().equals(expected)) throw changed(path);
  return { hash: expected.toString("hex"), bytes };
}

export function corrupt(path: string, why: string): StorageError {
  return new StorageError("corruption", `${path} cannot be used as a backup: ${why}`);
}

export const changed = (path: string): StorageError => corrupt(path, "it is incomplete or was changed");
