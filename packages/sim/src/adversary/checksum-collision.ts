// Forges a state that has the checksum of the true one, as the thief of a key can do in crash mode.
import { concatBytes, Reader, Writer } from "@quorate/core";
import type { StateSnapshot } from "@quorate/engine";
import { byteString, fastDigester } from "@quorate/machine";

/**
 * The bit flips that change a value without changing its checksum, as pairs of a byte offset and a bit mask. The checksum reads
 * its input in words of 8 bytes. The first flip changes two bits in each of the checksum's internal accumulators, unless an
 * addition carries. The other flips cancel these bits when the next word is read.
 */
const FLIPS = [
  [0, 0x80],
  [3, 0x04],
  [4, 0x80],
  [7, 0x04],
  [8, 0x80],
] as const;
const FLIPPED_BYTES = 9;

/**
 * Returns a corrupted copy of a snapshot that its checksums do not reveal. In each entry whose value contains `text`, the bytes
 * of `text` are altered so that the entry's checksum stays the same. The text must have about a hundred bytes.
 */
export function withCollisions(pieces: Iterable<Uint8Array>, text: string): StateSnapshot {
  const reader = new Reader(concatBytes([...pieces]));
  const entries: (readonly [key: string, piece: Uint8Array])[] = [];
  while (reader.remaining > 0) {
    const key = reader.sized(reader.remaining);
    const value = reader.sized(reader.remaining);
    const start = byteString(value).indexOf(text);
    const writer = new Writer();
    writer.sized(key);
    writer.sized(start < 0 ? value : collide(key, value, start, start + text.length));
    entries.push([byteString(key), writer.finish()]);
  }
  return {
    piecesFrom: (from) => entries.filter(([key]) => key >= byteString(from)).map(([, piece]) => piece),
    close: () => undefined,
  };
}

function collide(key: Uint8Array, value: Uint8Array, start: number, end: number): Uint8Array {
  for (let at = start; at + FLIPPED_BYTES <= end; at++) {
    const forged = Uint8Array.from(value);
    for (const [offset, bits] of FLIPS) forged[at + offset]! ^= bits;
    if (checksumOf(key, forged) === checksumOf(key, value)) return forged;
  }
  throw new Error("no collision was found: adapt the flips to the checksum");
}

function checksumOf(key: Uint8Array, value: Uint8Array): string {
  const content = fastDigester.content();
  content.add(content.hash(byteString(key), byteString(value)));
  return content.value();
}
