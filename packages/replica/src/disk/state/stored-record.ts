// A record in LMDB: the value, then a checksum of key and value. LMDB itself does not detect corrupt pages.
import { crc32 } from "node:zlib";
import type { ByteString } from "@quorate/machine";
import { CorruptState } from "../../base/storage-error.ts";

const CHECKSUM_BYTES = 4;

/**
 * Options of a database whose keys are byte strings. The keys go directly to the buffers of LMDB. A read returns a part of such a
 * buffer, which is valid only until the next read: to allocate a copy would take longer than the read.
 */
export const RECORD_ENCODING: { readonly encoding: "binary"; readonly encoder: object; readonly keyEncoder: object } = {
  encoding: "binary",
  encoder: {
    encode: (record: Buffer): Buffer => record,
    // LMDB only overrides the property `length` of its buffer, which native functions ignore.
    decode: (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length),
  },
  keyEncoder: {
    writeKey(given: ByteString | Buffer, target: Buffer, start: number): number {
      // For a range without a lower bound, LMDB passes the lowest key of its own encoding.
      const key = typeof given === "string" ? given : "\0";
      // LMDB tries again with another buffer.
      if (start + key.length > target.length) throw new RangeError("the key does not fit into the buffer");
      for (let at = 0; at < key.length; at++) target[start + at] = key.charCodeAt(at);
      return start + key.length;
    },
    readKey: (source: Buffer, start: number, end: number): ByteString => source.toString("latin1", start, end),
  },
};

/** The CRC-32 residue: the checksum of any byte string that ends with its own CRC-32. */
const RESIDUE = 0x2144df1c;

/**
 * Hashes a key with FNV-1a. The hash seeds the CRC-32 of the record's value, so that the checksum also covers the key. This loop
 * is faster than a separate call of `crc32` for the key.
 */
export function hashKey(key: ByteString): number {
  let seed = 0x811c9dc5;
  for (let at = 0; at < key.length; at++) seed = Math.imul(seed ^ key.charCodeAt(at), 0x01000193);
  return seed >>> 0;
}

/**
 * A reusable memory arena for the records of one flush. Allocating each record separately would make V8 collect the whole heap
 * often, and the records of past flushes would stay in memory until then.
 */
export class RecordArena {
  readonly #size: number;
  #bytes: Buffer | undefined;
  #used = 0;

  constructor(size: number) {
    this.#size = size;
  }

  readonly allocate = (length: number): Buffer => {
    if (this.#used + length > this.#size) return Buffer.allocUnsafe(length);
    this.#bytes ??= Buffer.allocUnsafeSlow(this.#size);
    this.#used += length;
    return this.#bytes.subarray(this.#used - length, this.#used);
  };

  /** Makes the arena's memory available again. No buffer that was allocated earlier may still be in use. */
  reset(): void {
    this.#used = 0;
  }
}

export function seal(
  key: ByteString,
  value: ByteString,
  allocate: (length: number) => Buffer = Buffer.allocUnsafe,
): Buffer {
  const record = allocate(value.length + CHECKSUM_BYTES);
  record.write(value, "latin1");
  record.writeUInt32LE(
    value === "" ? hashKey(key) : crc32(record.subarray(0, value.length), hashKey(key)),
    value.length,
  );
  return record;
}

export function unseal(key: ByteString, record: Buffer): ByteString {
  if (record.length < CHECKSUM_BYTES || crc32(record, hashKey(key)) !== RESIDUE) throw corruptRecord(key);
  return record.toString("latin1", 0, record.length - CHECKSUM_BYTES);
}

export function corruptRecord(key: ByteString): CorruptState {
  return new CorruptState(`the record ${Buffer.from(key, "latin1").toString("hex")} of the state is corrupt`);
}
