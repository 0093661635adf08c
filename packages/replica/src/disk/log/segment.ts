// A segment: one file of the log. It is preallocated to its full size, because a sync after overwriting costs half as much as a
// sync after growing the file. The header names the cluster and the incarnation, and entries follow it. The bytes after the last
// entry are not valid under this header.
import { randomBytes } from "node:crypto";
import { crc32 } from "node:zlib";
import { FORMAT_VERSION, fromHex, type Round } from "@quorate/core";
import { StorageError } from "../../base/storage-error.ts";
import type { Cipher } from "../../crypto/cipher.ts";
import { ENTRY_HEADER_BYTES, type LogRecord, readEntryHeader, readPayload, type Salt } from "./entry.ts";
import type { OpenFile } from "./files.ts";

/**
 * Identifies a block log: the cluster to which it belongs, and which of the data directory's successive logs it is. A log can
 * only be opened with the identity that it was created with.
 */
export interface LogIdentity {
  /** The hash of the cluster's genesis, 32 bytes. */
  readonly genesisHash: Uint8Array;
  /** The id of the cluster, 16 bytes as hex. */
  readonly clusterId: string;
  /**
   * Which of the data directory's successive block logs this is, counted from 1. The number rises when a lost log is replaced by
   * a new one.
   */
  readonly incarnation: number;
  /** The cipher that encrypts the records of new segments. Segments without encryption remain readable. */
  readonly cipher?: Cipher | undefined;
}

export const SEGMENT_HEADER_BYTES = 128;
const MAGIC = Buffer.from("quorate\n", "latin1");
const REBUILD = "start the replica with --rebuild to recover from its peers";
const NONCE_AT = 72;
const ENCRYPTED_AT = 80;
const SUM_AT = SEGMENT_HEADER_BYTES - 4;

/**
 * Encodes the header of a segment file. Its fields begin at these byte offsets: 0 magic bytes, 8 format version, 12 number of the
 * segment, 16 number of the block log (`LogIdentity.incarnation`), 24 cluster id, 40 genesis hash, 72 random nonce, 80 whether
 * the records are encrypted, 124 checksum.
 */
export function encodeSegmentHeader(identity: LogIdentity, number: number): Buffer {
  const header = Buffer.alloc(SEGMENT_HEADER_BYTES);
  header.set(MAGIC, 0);
  header.writeUInt32LE(FORMAT_VERSION, 8);
  header.writeUInt32LE(number, 12);
  header.writeUIntLE(identity.incarnation, 16, 6);
  header.set(fromHex(identity.clusterId), 24);
  header.set(identity.genesisHash, 40);
  // The nonce is unpredictable, so that no payload of a client can look like an entry of this segment.
  header.set(randomBytes(8), NONCE_AT);
  header[ENCRYPTED_AT] = Number(identity.cipher !== undefined);
  header.writeUInt32LE(crc32(header.subarray(0, SUM_AT)), SUM_AT);
  return header;
}

/** Returns the salt of a segment: the checksum of its header, which covers the whole nonce, and half of the nonce. */
export const saltOf = (header: Buffer): Salt => ({
  sum: header.readUInt32LE(SUM_AT),
  tag: header.readUInt32LE(NONCE_AT),
});

export type HeaderState = "valid" | "corrupt" | "stale";

/**
 * Checks the header of a segment file. Returns `stale` if the file is left from an earlier block log of this replica. Throws if
 * the segment belongs to another cluster, another format version or a newer block log.
 */
export function checkSegmentHeader(bytes: Buffer, identity: LogIdentity, number: number, path: string): HeaderState {
  if (bytes.length < SEGMENT_HEADER_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC)) return "corrupt";
  if (crc32(bytes.subarray(0, SUM_AT)) !== bytes.readUInt32LE(SUM_AT)) return "corrupt";
  const version = bytes.readUInt32LE(8);
  if (version !== FORMAT_VERSION) {
    throw new StorageError("version", `${path} has log format ${version}, but this program reads ${FORMAT_VERSION}`);
  }
  const cluster = bytes.subarray(24, 40).equals(fromHex(identity.clusterId));
  if (!cluster || !bytes.subarray(40, 72).equals(identity.genesisHash)) {
    throw new StorageError("configuration", `${path} belongs to another cluster; check the path of the data directory`);
  }
  const incarnation = bytes.readUIntLE(16, 6);
  if (incarnation < identity.incarnation) return "stale";
  if (incarnation > identity.incarnation) {
    throw new StorageError("configuration", `${path} is newer than meta.json; restore the newest meta.json`);
  }
  if (bytes[ENCRYPTED_AT] === 1 && identity.cipher === undefined)
    throw new StorageError(
      "configuration",
      `${path} is encrypted, but meta.json has no keys; restore the newest meta.json`,
    );
  return bytes.readUInt32LE(12) === number ? "valid" : "corrupt";
}

export function segmentName(number: number): string {
  return `${String(number).padStart(10, "0")}.log`;
}

export function segmentNumber(name: string): number | undefined {
  const match = /^(\d{10})\.log$/.exec(name);
  return match === null ? undefined : Number(match[1]);
}

export class Segment {
  readonly number: number;
  readonly path: string;
  readonly file: OpenFile;
  readonly bytes: number;
  readonly salt: Salt;
  /** The cipher of the segment's records; undefined if they are not encrypted. */
  readonly cipher: Cipher | undefined;
  /** The sequence number of the record before this segment's first record. */
  base = 0;
  /**
   * The highest round of all records in the earlier segments, including those that were deleted. After a restart, this value of
   * the oldest remaining segment tells up to which round records have been deleted from the block log.
   */
  roundBefore: Round = 0;
  /** The offset in the file at which the next entry is written. */
  end: number = SEGMENT_HEADER_BYTES;
  /** The offset of each record in the file. */
  readonly #offsets: number[] = [];
  /** The highest round of all records in this segment. */
  highestRound: Round = 0;
  #readers = 0;
  #retired = false;

  constructor(number: number, path: string, file: OpenFile, header: Buffer, { cipher }: LogIdentity) {
    this.number = number;
    this.path = path;
    this.file = file;
    this.bytes = file.size;
    this.salt = saltOf(header);
    this.cipher = header[ENCRYPTED_AT] === 1 ? cipher : undefined;
  }

  /** The sequence number of the segment's newest record. If the segment has no record, that of the last record before it. */
  get last(): number {
    return this.base + this.#offsets.length;
  }

  /**
   * Records that the segment's next record starts at this file offset, so that it can be read later. `round` is the record's
   * round, which may raise the segment's `highestRound`.
   */
  index(round: Round, offset: number): void {
    this.#offsets.push(offset);
    this.highestRound = Math.max(this.highestRound, round);
  }

  offsetOf(sequence: number): number {
    return this.#offsets[sequence - this.base - 1] ?? this.end;
  }

  /**
   * Reads a range of records, both ends included. Throws a `StorageError` if one is corrupt. With a `shared` buffer, the records
   * may be views of that buffer instead of copies.
   */
  async records(from: number, to: number, shared?: Buffer): Promise<LogRecord[]> {
    const start = this.offsetOf(from);
    const bytes = await this.#read(start, this.offsetOf(to + 1), shared);
    const records: LogRecord[] = [];
    for (let sequence = from; sequence <= to; sequence++) {
      const offset = this.offsetOf(sequence) - start;
      const header = readEntryHeader(bytes, offset, this.salt);
      const stored = header === undefined ? undefined : readPayload(bytes, offset, this.salt, header);
      const payload = stored && this.cipher !== undefined ? this.cipher.decrypt("record", sequence, stored) : stored;
      if (header === undefined || payload === undefined || header.sequence !== sequence) {
        throw this.corruption(sequence, offset + start);
      }
      records.push({ sequence, round: header.round, bytes: shared === undefined ? new Uint8Array(payload) : payload });
    }
    return records;
  }

  /**
   * Verifies the checksums of a range of records on the disk, including the log's bookkeeping entries between them. Nothing else
   * reads those entries while the log is open, but the next opening relies on them.
   */
  check(from: number, to: number): Promise<void> {
    // Keeps the file open between the reads if the segment is retired.
    return this.#reading(async () => {
      if (from === this.base + 1) await this.#checkHeader();
      const start = from === this.base + 1 ? SEGMENT_HEADER_BYTES : this.offsetOf(from);
      const end = this.offsetOf(to + 1);
      const bytes = await this.#read(start, end);
      let sequence = from - 1;
      for (let offset = 0; offset < end - start;) {
        const header = readEntryHeader(bytes, offset, this.salt);
        const payload = header === undefined ? undefined : readPayload(bytes, offset, this.salt, header);
        if (header?.kind === "record") sequence += 1;
        if (header === undefined || payload === undefined || header.sequence !== sequence) {
          throw this.corruption(sequence, offset + start);
        }
        offset += ENTRY_HEADER_BYTES + payload.length;
      }
      if (sequence !== to) throw this.corruption(to, end);
    });
  }

  /**
   * Writes the record with this sequence number, and all entries after it, to the file again unchanged. If that record is in an
   * earlier segment, writes all entries of this segment again. After a failed sync, these bytes may exist only in the operating
   * system's cache, and only a new write makes a later sync put them on the disk.
   */
  async rewriteFrom(sequence: number): Promise<void> {
    if (sequence > this.last) return;
    const start = sequence > this.base ? this.offsetOf(sequence) : SEGMENT_HEADER_BYTES;
    await this.file.writeLater(await this.#read(start, this.end), start);
  }

  async #checkHeader(): Promise<void> {
    const header = await this.#read(0, SEGMENT_HEADER_BYTES);
    const isValid = header.length === SEGMENT_HEADER_BYTES && crc32(header.subarray(0, SUM_AT)) === this.salt.sum;
    if (!isValid || header.readUInt32LE(SUM_AT) !== this.salt.sum) {
      throw new StorageError("corruption", `the header of ${this.path} is corrupt; ${REBUILD}`);
    }
  }

  corruption(sequence: number, offset: number): StorageError {
    return new StorageError("corruption", `${this.path} is corrupt at byte ${offset}, record ${sequence}; ${REBUILD}`);
  }

  get isRead(): boolean {
    return this.#readers > 0;
  }

  /** Closes the segment's file as soon as no read is pending. */
  retire(): void {
    this.#retired = true;
    this.#closeIfUnused();
  }

  #read(from: number, to: number, shared?: Buffer): Promise<Buffer> {
    const size = to - from;
    const bytes = shared !== undefined && size <= shared.length ? shared.subarray(0, size) : Buffer.allocUnsafe(size);
    return this.#reading(async () => bytes.subarray(0, await this.file.read(bytes, from)));
  }

  async #reading<Result>(read: () => Promise<Result>): Promise<Result> {
    this.#readers += 1;
    try {
      return await read();
    } finally {
      this.#readers -= 1;
      this.#closeIfUnused();
    }
  }

  #closeIfUnused(): void {
    if (this.#retired && this.#readers === 0) this.file.close();
  }
}

/**
 * The space that every segment reserves for two bookkeeping entries: a `mark`, which confirms the last record as durable, and a
 * `stop`, which marks a clean shutdown.
 */
export const CLOSING_BYTES: number = 2 * ENTRY_HEADER_BYTES;
