import { concatBytes, Writer } from "@quorate/core";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import type { Place } from "../epochs/frames.ts";
import { FIRST_PLACE, isBefore, SnapshotReader } from "./snapshot-reader.ts";

const KEYS = fc.uniqueArray(fc.uint8Array({ minLength: 1, maxLength: 3, max: 2 }), { minLength: 1, selector: String });

it("chunks of any size make up the snapshot, and a new reader finds each of them at its place", async () => {
  await fc.assert(
    fc.property(KEYS, fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: 4 }), (keys, size, perPiece) => {
      const entries = keys.toSorted(Buffer.compare).map((key, nth) => {
        const writer = new Writer();
        writer.sized(key);
        writer.sized(new Uint8Array((nth * 67) % 200).fill(nth));
        return { key, bytes: writer.finish() };
      });
      function* piecesFrom(from: Uint8Array): Generator<Uint8Array> {
        const rest = entries.filter(({ key }) => Buffer.compare(key, from) >= 0).map(({ bytes }) => bytes);
        while (rest.length > 0) yield concatBytes(rest.splice(0, perPiece));
      }
      const open = () => new SnapshotReader({ piecesFrom, close: () => undefined });
      const reader = open();
      const chunks = [] as Uint8Array[];
      for (let place: Place | undefined = FIRST_PLACE; place !== undefined; place = reader.place) {
        chunks.push(reader.read(place, size));
        expect(String(open().read(place, size))).toBe(String(chunks.at(-1)));
        if (reader.place !== undefined)
          expect([isBefore(place, reader.place), isBefore(reader.place, place)]).toEqual([true, false]);
      }
      expect(String(concatBytes(chunks))).toBe(String(concatBytes(entries.map(({ bytes }) => bytes))));
    }),
    { numRuns: 50 },
  );
});
