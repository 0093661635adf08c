import type { Socket } from "node:net";
import { Writable } from "node:stream";
import { finished } from "node:stream/promises";
import fc from "fast-check";
import { expect, it } from "vitest";
import { sliceOutput } from "../src/socket-input.ts";

const SLICE_BYTES = 16;

it("sends all output in order and in slices", async () => {
  const part = fc.oneof(fc.string({ unit: "grapheme" }), fc.uint8Array({ maxLength: 50, size: "max" }));
  await fc.assert(
    fc.asyncProperty(fc.array(part), async (parts) => {
      const writes: Buffer[] = [];
      const write = (bytes: Buffer, done: () => void): void => {
        writes.push(bytes);
        setImmediate(done);
      };
      const socket = new Writable({
        decodeStrings: false,
        write: (chunk, _, done) => write(typeof chunk === "string" ? Buffer.from(chunk) : chunk, done),
        writev: (chunks, done) => write(Buffer.concat(chunks.map(({ chunk }) => Buffer.from(chunk))), done),
      });
      sliceOutput(socket as Socket, SLICE_BYTES, () => {});
      for (const each of parts) socket.write(each);
      await finished(socket.end());
      expect(Buffer.concat(writes)).toEqual(Buffer.concat(parts.map((each) => Buffer.from(each))));
      expect(writes.filter(({ length }) => length > SLICE_BYTES)).toEqual([]);
    }),
  );
});
