// Encrypts a log that was written without encryption. Each segment is replaced atomically by one with the same entries, so a
// start after a crash finds the same log, and continues.
import { join } from "node:path";
import { invariant } from "@quorate/core";
import { CIPHER_BYTES } from "../../crypto/cipher.ts";
import { ENTRY_HEADER_BYTES, readEntryHeader, readPayload, writeEntry } from "./entry.ts";
import { type Files, readAll } from "./files.ts";
import type { LogScan } from "./scan.ts";
import { encodeSegmentHeader, type LogIdentity, SEGMENT_HEADER_BYTES, type Segment, saltOf } from "./segment.ts";
import { MAKING_NAME } from "./spares.ts";

export function hasPlainFiles({ segments, spares }: LogScan): boolean {
  return [...segments, ...spares].some(({ cipher }) => cipher === undefined);
}

/** Encrypts all unencrypted segments of a log. `scan` is no longer valid afterwards. */
export async function encryptLog(files: Files, directory: string, identity: LogIdentity, scan: LogScan): Promise<void> {
  invariant(scan.damage === undefined, "the copy of a corrupt log would hide the corruption");
  const making = join(directory, MAKING_NAME);
  // Spare segments contain old records. The newest goes first, because a crash must not leave a gap.
  for (const path of [making, ...scan.discarded.toReversed(), ...scan.spares.map(({ path }) => path).toReversed()]) {
    await files.remove(path);
    await files.syncDirectory(directory);
  }
  for (const segment of scan.segments) {
    if (segment.cipher !== undefined) continue;
    const content = encrypted(segment, await readAll(segment.file), identity);
    const file = await files.create(making);
    try {
      await file.writeLater(content, 0);
      await file.sync();
    } finally {
      file.close();
    }
    await files.rename(making, segment.path);
    await files.syncDirectory(directory);
  }
}

/** Returns an encrypted copy of a segment's content. The copy has as much free space as the segment, filled with zeros. */
function encrypted(segment: Segment, content: Buffer, identity: LogIdentity): Buffer {
  const copy = Buffer.alloc(segment.bytes + CIPHER_BYTES * (segment.last - segment.base));
  let end = encodeSegmentHeader(identity, segment.number).copy(copy);
  const salt = saltOf(copy);
  for (let offset = SEGMENT_HEADER_BYTES; offset < segment.end;) {
    const header = readEntryHeader(content, offset, segment.salt);
    const payload = header && readPayload(content, offset, segment.salt, header);
    if (header === undefined || payload === undefined)
      throw segment.corruption(header?.sequence ?? segment.base, offset);
    const bytes = header.kind === "record" ? identity.cipher!.encrypt("record", header.sequence, payload) : payload;
    end = writeEntry(copy, end, salt, { ...header, bytes });
    offset += ENTRY_HEADER_BYTES + payload.length;
  }
  return copy;
}
