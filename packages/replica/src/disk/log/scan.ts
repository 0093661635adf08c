// Reads a log without changing it. The entries of all segments form one sequence. If it breaks off, a crash tore the
// last write, or a durable record is corrupt.
//
// It is corruption if an entry after the break says that a record was durable which does not exist before the break. A
// torn write can leave valid entries after an invalid one, because a device writes sectors in any order, but none of
// them says that the invalid one was durable. Corruption of the very last write before a crash is not detected; the
// replica then gets the lost records from its peers.
import { join } from "node:path";
import { StorageError } from "../../base/storage-error.ts";
import { ENTRY_HEADER_BYTES, findStrayEntries, readEntryHeader, readPayload } from "./entry.ts";
import { type Files, type OpenFile, readAll } from "./files.ts";
import {
  checkSegmentHeader,
  type LogIdentity,
  SEGMENT_HEADER_BYTES,
  Segment,
  segmentName,
  segmentNumber,
} from "./segment.ts";

export interface LogScan {
  /** Segments with entries, in order. */
  readonly segments: readonly Segment[];
  /** The segment files that do not continue the log, and so can be reused for new records. */
  readonly spares: readonly Segment[];
  /** The byte ranges that still hold entries of a torn write. They must be overwritten with zeros before the log continues. */
  readonly torn: readonly { readonly segment: Segment; readonly from: number; readonly to: number }[];
  /**
   * The paths of the segment files that must be removed. These are the files that are left from an earlier block log of this
   * replica, the unused files with a corrupt header, and all files that come after a file with a corrupt header.
   */
  readonly discarded: readonly string[];
  /** The sequence number of the newest record; 0 if there is none. */
  readonly sequence: number;
  /** The sequence number of the newest record that a later entry confirms as durable; 0 if there is none. */
  readonly confirmed: number;
  /** The content of the last `instance` entry, which describes the previous run of the replica, such as its durability setting. */
  readonly instance: Uint8Array | undefined;
  /** Whether the log was closed cleanly, so that it ends with a `stop` entry. */
  readonly stopped: boolean;
  readonly damage: StorageError | undefined;
}

export async function scanLog(files: Files, directory: string, identity: LogIdentity): Promise<LogScan> {
  const scanner = new Scanner();
  try {
    let previous: number | undefined;
    // Reuse one buffer, because touching new memory takes longer than reading a segment. The scanner keeps no part of the buffer.
    let buffer = Buffer.alloc(0);
    for (const name of await files.list(directory)) {
      const number = segmentNumber(name);
      if (number === undefined) continue;
      const path = join(directory, name);
      const file = await files.open(path);
      scanner.files.push(file);
      if (buffer.length !== file.size) buffer = Buffer.alloc(file.size);
      const content = await readAll(file, buffer);
      const header = checkSegmentHeader(content, identity, number, path);
      // A crash may have kept the previous opening from removing this stale segment.
      if (header === "stale") {
        file.close();
        scanner.stale.push(path);
      } else {
        // A crash while segments are created or removed leaves no gap.
        if (previous !== undefined && number !== previous + 1) {
          scanner.reportDamage(`${join(directory, segmentName(previous + 1))} is missing`);
        }
        previous = number;
        if (scanner.discards(path, content, header === "corrupt")) file.close();
        else scanner.read(new Segment(number, path, file, content, identity), content);
      }
    }
    return scanner.finish();
  } catch (error) {
    for (const file of scanner.files) file.close();
    throw error;
  }
}

class Scanner {
  readonly files: OpenFile[] = [];
  readonly stale: string[] = [];
  readonly #segments: Segment[] = [];
  readonly #spares: Segment[] = [];
  readonly #discarded: string[] = [];
  #torn: { segment: Segment; from: number; to: number }[] = [];
  #sequence = 0;
  #confirmed = 0;
  #instance: Uint8Array | undefined;
  #stopped = false;
  #broken = false;
  #damage: StorageError | undefined;

  reportDamage(what: string): void {
    this.#damage ??= new StorageError(
      "corruption",
      `${what}; start the replica with --rebuild to recover from its peers`,
    );
  }

  /**
   * Whether to discard this segment file, because its header or that of an earlier file is corrupt. If the file has only zeros
   * after its header, it was never used, and nothing is lost. Otherwise the log is reported as damaged.
   */
  discards(path: string, content: Buffer, isCorrupt: boolean): boolean {
    if (!isCorrupt && this.#discarded.length === 0) return false;
    if (lastNonZero(content.subarray(SEGMENT_HEADER_BYTES)) >= 0) this.reportDamage(`the header of ${path} is corrupt`);
    this.#discarded.push(path);
    return true;
  }

  read(segment: Segment, content: Buffer): void {
    const isContinued = !this.#broken && this.#readEntries(segment, content);
    if (isContinued) {
      this.#segments.push(segment);
      // The entries continue in this segment, so the bytes after the end of the previous one belong to a torn write.
      this.#torn = [];
    } else {
      this.#broken = true;
      this.#spares.push(segment);
    }
    const { durable, end } = findStrayEntries(content, segment.end, segment.salt);
    if (end <= segment.end) return;
    this.#torn.push({ segment, from: segment.end, to: end });
    if (durable > this.#sequence) {
      const at = this.#segments.at(-1) ?? segment;
      this.#damage ??= at.corruption(this.#sequence + 1, at.end);
    }
  }

  finish(): LogScan {
    return {
      segments: this.#segments,
      spares: this.#spares,
      torn: this.#torn,
      discarded: [...this.stale, ...this.#discarded],
      sequence: this.#sequence,
      confirmed: this.#confirmed,
      instance: this.#instance,
      stopped: this.#stopped,
      damage: this.#damage,
    };
  }

  /**
   * Reads the valid entries of a segment, and indexes its records. Returns false if the segment does not continue the log: its
   * first entry is invalid, is not an `instance` entry, or does not have the sequence number at which the previous segment ended.
   */
  #readEntries(segment: Segment, content: Buffer): boolean {
    let offset = SEGMENT_HEADER_BYTES;
    for (;;) {
      const header = readEntryHeader(content, offset, segment.salt);
      const payload = header === undefined ? undefined : readPayload(content, offset, segment.salt, header);
      if (header === undefined || payload === undefined) break;
      const { kind, round, sequence } = header;
      const first = offset === SEGMENT_HEADER_BYTES;
      if (first) {
        if (kind !== "instance" || (this.#segments.length > 0 && sequence !== this.#sequence)) break;
        // The log starts at a later record after segments were reclaimed.
        segment.base = this.#sequence = sequence;
        segment.roundBefore = round;
      } else if (sequence !== this.#sequence + (kind === "record" ? 1 : 0)) break;
      if (kind === "record") {
        segment.index(round, offset);
        this.#sequence = sequence;
      } else if (kind === "instance") this.#instance = new Uint8Array(payload);
      this.#confirmed = Math.max(this.#confirmed, header.durable);
      this.#stopped = kind === "stop";
      offset += ENTRY_HEADER_BYTES + payload.length;
      segment.end = offset;
    }
    return offset > SEGMENT_HEADER_BYTES;
  }
}

const ZEROS = Buffer.alloc(64 * 1024);

/** Returns the index of the last byte that is not zero, or −1 if all bytes are zero. */
function lastNonZero(bytes: Buffer): number {
  let end = bytes.length;
  while (end > 0) {
    const start = Math.max(0, end - ZEROS.length);
    if (bytes.compare(ZEROS, 0, end - start, start, end) !== 0) break;
    end = start;
  }
  while (end > 0 && bytes[end - 1] === 0) end -= 1;
  return end - 1;
}
