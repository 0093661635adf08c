import * as fc from "fast-check";
import { expect, it } from "vitest";
import { ENTRY_HEADER_BYTES, type EntryKind, findStrayEntries, readEntryHeader, writeEntry } from "./entry.ts";

const BYTES = 200;
const SALT = { sum: 7, tag: 0x01020301 };
const LAST_OFFSET = BYTES - ENTRY_HEADER_BYTES;

const entries = fc.array(
  fc.record({
    offset: fc.nat(LAST_OFFSET),
    kind: fc.constantFrom<EntryKind>("record", "mark", "instance", "stop"),
    durable: fc.nat(100),
    salt: fc.constantFrom(SALT, { ...SALT, sum: 8 }),
  }),
  { maxLength: 5 },
);
/**
 * Generates random bytes with values up to 5. The kind and the tag of an entry have such bytes too, so some places in
 * this data look like an entry.
 */
const noise = fc.uint8Array({ minLength: BYTES, maxLength: BYTES, max: 5 });

it("findStrayEntries finds the same headers as a check of each offset", async () => {
  await fc.assert(
    fc.property(noise, entries, fc.nat(BYTES), (bytes, written, from) => {
      const segment = Buffer.from(bytes);
      for (const { durable, kind, offset, salt } of written)
        writeEntry(segment, offset, salt, { kind, durable, sequence: 100, round: 1, bytes: new Uint8Array(0) });
      let expected = { end: from, durable: 0 };
      for (let offset = from; offset <= LAST_OFFSET; offset++) {
        const header = readEntryHeader(segment, offset, SALT);
        if (header === undefined) continue;
        expected = { end: offset + ENTRY_HEADER_BYTES, durable: Math.max(expected.durable, header.durable) };
      }
      expect(findStrayEntries(segment, from, SALT)).toEqual(expected);
    }),
    { numRuns: 1_000 },
  );
});

it("old bytes of a client are no entry, even if they have guessed the checksum", () => {
  const segment = Buffer.alloc(BYTES);
  writeEntry(
    segment,
    0,
    { ...SALT, tag: 0 },
    { kind: "mark", durable: 9, sequence: 9, round: 1, bytes: new Uint8Array(0) },
  );
  expect(readEntryHeader(segment, 0, SALT)).toBeUndefined();
  expect(findStrayEntries(segment, 0, SALT)).toEqual({ end: 0, durable: 0 });
});

it("an entry keeps any safe integer as its round", async () => {
  await fc.assert(
    fc.property(fc.maxSafeNat(), (round) => {
      const segment = Buffer.alloc(ENTRY_HEADER_BYTES);
      writeEntry(segment, 0, SALT, { kind: "record", durable: 0, sequence: 1, round, bytes: new Uint8Array(0) });
      expect(readEntryHeader(segment, 0, SALT)?.round).toBe(round);
    }),
  );
});
