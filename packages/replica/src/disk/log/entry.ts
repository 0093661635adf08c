// Entries of a segment. Layout, little-endian:
//
//   0   checksum of bytes 4 to 35    4   checksum of the payload   8   payload bytes   12  round (low 32 bits)
//   16  sequence (48 bits)           22  kind                      23  zero            24  sequence − durable
//   28  round (high bits)            32  tag of the segment        36  payload
//
// The checksums and the tag depend on the salt of the segment, so that bytes of another segment or of a client are never
// taken for an entry. The header has its own checksum, so that corruption of a payload leaves the following entries
// readable.
//
// `durable` is the newest record that was durable when the entry was written. It distinguishes corruption from a torn
// write: an invalid record that a later entry calls durable was valid once.
import { crc32 } from "node:zlib";
import type { Round } from "@quorate/core";

export const ENTRY_HEADER_BYTES = 36;
const TAG_AT = 32;
const LOW_ROUNDS = 2 ** 32;
export const SEQUENCE_MAX: number = 2 ** 48 - 1;

/**
 * The 64 unpredictable bits of a segment. 32 would be too few: a recycled segment still has old values of clients, which can hold
 * millions of guesses.
 */
export interface Salt {
  /** The value from which the checksums of the entries start. */
  readonly sum: number;
  /** The value that each entry repeats. */
  readonly tag: number;
}

/** A record that the block log stores for the engine. Sequence numbers begin with 1 and have no gaps. */
export interface LogRecord {
  readonly sequence: number;
  /**
   * The round that determines when the record may be removed: the log keeps the record until `forget` is called with this round
   * or a higher one. It can be any safe integer from 0.
   */
  readonly round: Round;
  readonly bytes: Uint8Array;
}

/**
 * The kind of an entry in a segment. Only a `record`, which holds data of the engine, has a sequence number of its own. The other
 * kinds carry the sequence number of the record before them.
 *
 * - `instance` is written at the start of every segment and each time the log is opened. Its round field holds the highest round
 *   of all earlier segments.
 * - `mark` states up to which record the log is durable. Normally the next record states that, so a mark is written only if no
 *   such record follows.
 * - `stop` ends a log that was closed cleanly.
 */
export type EntryKind = "record" | "mark" | "instance" | "stop";

// The number on disk is the index plus 1.
const KINDS: readonly EntryKind[] = ["record", "mark", "instance", "stop"];

export interface Entry extends LogRecord {
  readonly kind: EntryKind;
  readonly durable: number;
}

export interface EntryHeader {
  readonly kind: EntryKind;
  readonly sequence: number;
  readonly round: Round;
  readonly durable: number;
  readonly payloadBytes: number;
  readonly payloadSum: number;
}

/** Encodes an entry into `target` at `offset`, and returns the offset after the entry. */
export function writeEntry(target: Buffer, offset: number, salt: Salt, entry: Entry): number {
  const { kind, sequence, round, durable, bytes } = entry;
  target.writeUInt32LE(crc32(bytes, salt.sum), offset + 4);
  target.writeUInt32LE(bytes.length, offset + 8);
  target.writeUInt32LE(round % LOW_ROUNDS, offset + 12);
  target.writeUInt32LE(Math.floor(round / LOW_ROUNDS), offset + 28);
  target.writeUIntLE(sequence, offset + 16, 6);
  target[offset + 22] = KINDS.indexOf(kind) + 1;
  target[offset + 23] = 0;
  target.writeUInt32LE(Math.min(sequence - durable, 0xffff_ffff), offset + 24);
  target.writeUInt32LE(salt.tag, offset + TAG_AT);
  target.writeUInt32LE(crc32(target.subarray(offset + 4, offset + ENTRY_HEADER_BYTES), salt.sum), offset);
  target.set(bytes, offset + ENTRY_HEADER_BYTES);
  return offset + ENTRY_HEADER_BYTES + bytes.length;
}

/** Decodes the header of the entry at `offset`. Returns undefined if there is no valid header. */
export function readEntryHeader(source: Buffer, offset: number, salt: Salt): EntryHeader | undefined {
  if (offset + ENTRY_HEADER_BYTES > source.length) return undefined;
  const kind = KINDS[source[offset + 22]! - 1];
  if (kind === undefined || source.readUInt32LE(offset + TAG_AT) !== salt.tag) return undefined;
  const sum = source.readUInt32LE(offset);
  if (crc32(source.subarray(offset + 4, offset + ENTRY_HEADER_BYTES), salt.sum) !== sum) return undefined;
  const sequence = source.readUIntLE(offset + 16, 6);
  return {
    kind,
    sequence,
    round: source.readUInt32LE(offset + 28) * LOW_ROUNDS + source.readUInt32LE(offset + 12),
    durable: sequence - source.readUInt32LE(offset + 24),
    payloadBytes: source.readUInt32LE(offset + 8),
    payloadSum: source.readUInt32LE(offset + 4),
  };
}

/** Returns a view of the payload; undefined if it is corrupt. */
export function readPayload(source: Buffer, offset: number, salt: Salt, header: EntryHeader): Buffer | undefined {
  const start = offset + ENTRY_HEADER_BYTES;
  if (start + header.payloadBytes > source.length) return undefined;
  const payload = source.subarray(start, start + header.payloadBytes);
  return crc32(payload, salt.sum) === header.payloadSum ? payload : undefined;
}

/**
 * Searches a segment for valid entry headers from the offset `from` on, where the log ends. A torn write or corruption can leave
 * such headers behind. Each header states the number of the newest record that was durable when it was written.
 *
 * Returns the offset at which the last such header ends (`end`), and the highest of those numbers (`durable`). Returns `from` and
 * 0 if there is no such header.
 */
export function findStrayEntries(
  source: Buffer,
  from: number,
  salt: Salt,
): { readonly end: number; readonly durable: number } {
  let end = from;
  let durable = 0;
  // Each start searches all spare segments. `indexOf` does that many times faster than a loop over the bytes.
  const tag = Buffer.alloc(4);
  tag.writeUInt32LE(salt.tag);
  for (let at = source.indexOf(tag, from + TAG_AT); at >= 0; at = source.indexOf(tag, at + 1)) {
    const header = readEntryHeader(source, at - TAG_AT, salt);
    if (header === undefined) continue;
    end = at - TAG_AT + ENTRY_HEADER_BYTES;
    durable = Math.max(durable, header.durable);
  }
  return { end, durable };
}
