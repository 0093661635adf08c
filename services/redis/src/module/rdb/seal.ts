// The end of a dump: the version of the format, and a checksum.
import type { ByteString } from "@quorate/machine";
import { errors } from "../errors.ts";
import { crc64 } from "./crc64.ts";

/**
 * The version number of Redis's RDB format in Redis 7.0. `VERSION_7_4` is the number in Redis 7.4. Redis refuses a dump with a
 * higher version than its own.
 */
const VERSION_7_0 = 10;
export const VERSION_7_4 = 12;
const VERSION_BYTES = 2;
const CHECKSUM_BYTES = 8;

/** Appends the footer of a dump to a value: the format version in little-endian, and a checksum. */
export function sealed(value: ByteString, version: number = VERSION_7_0): ByteString {
  const content = `${value}${String.fromCharCode(version, 0)}`;
  return content + crc64(content);
}

/** Verifies the version and the checksum at the end of a dump, and returns the dump without them. */
export function unsealed(dump: ByteString): ByteString {
  const end = dump.length - CHECKSUM_BYTES;
  const version = dump.charCodeAt(end - 2) + 256 * dump.charCodeAt(end - 1);
  if (!(version <= VERSION_7_4) || crc64(dump.slice(0, end)) !== dump.slice(end)) throw errors.dumpChecksum();
  return dump.slice(0, end - VERSION_BYTES);
}
