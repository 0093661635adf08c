// The end of a dump: the version of the format, and a checksum.
import type { ByteString } from "@quorate/machine";
import { errors } from "../errors.ts";
import { crc64 } from "./crc64.ts";
import { VERSION } from "./format.ts";

const VERSION_BYTES = 2;
const FOOTER_BYTES = 10;

/** Appends the footer of a dump to a value: the format version in little-endian, and a checksum. */
export function sealed(value: ByteString, version: number = VERSION.redis7): ByteString {
  const content = `${value}${String.fromCharCode(version, 0)}`;
  return content + crc64(content);
}

/**
 * Verifies the checksum at the end of a dump, and returns the dump without its footer. Every version is accepted, because a new
 * version of the format adds types and leaves the existing ones as they are.
 */
export function unsealed(dump: ByteString): ByteString {
  const end = dump.length - FOOTER_BYTES;
  if (end < 0 || crc64(dump.slice(0, end + VERSION_BYTES)) !== dump.slice(end + VERSION_BYTES))
    throw errors.dumpChecksum();
  return dump.slice(0, end);
}

export const versionOfDump = (dump: ByteString): number =>
  dump.charCodeAt(dump.length - FOOTER_BYTES) + 256 * dump.charCodeAt(dump.length - FOOTER_BYTES + 1);
