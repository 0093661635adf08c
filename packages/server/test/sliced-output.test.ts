import type { Socket } from "node:net";
import { Writable } from "node:stream";
import { finished } from "node:stream/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { sliceOutput } from "../src/socket-input.ts";

const SLICE_BYTES = 16;

it("sends all output in order and in slices", async () => {
  const part = fc.oneof(fc.string({ unit: "grapheme" }), fc.uint8Array({ maxLength: 50, size: "max" }));
  await fc.assert(
    fc.property(fc.array(part), async (parts) => {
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

it.each([
  ["one text", 1, true],
  ["several texts", 2, true],
  ["several buffers", 2, false],
])("keeps the bytes of %s only once while the peer does not read", (_, count, isText) => {
  const bytes = 32 * 2 ** 20;
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  const keptBytes = (): number => {
    // Only the second collection is sure to find the buffers of the first one freed.
    collect();
    collect();
    const { external, heapUsed } = process.memoryUsage();
    return external + heapUsed;
  };
  const unfinished: unknown[] = [];
  const write = (...args: unknown[]): void => void unfinished.push(args);
  const socket = new Writable({ decodeStrings: false, write, writev: write });
  sliceOutput(socket as Socket, SLICE_BYTES, () => {});
  const writePart = (): void => {
    const part = Buffer.alloc(bytes / count);
    socket.write(isText ? part.toString("latin1") : part, "latin1");
  };
  const before = keptBytes();
  if (count > 1) socket.cork();
  for (let written = 0; written < count; written++) writePart();
  socket.uncork();
  expect((keptBytes() - before) / bytes).toBeCloseTo(1, 1);
  expect([socket.writableLength, unfinished.length]).toEqual([bytes, 1]);
});
