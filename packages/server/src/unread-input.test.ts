import { once } from "node:events";
import { Readable } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { joinUnreadChunks } from "./unread-input.ts";

it("a stream with joined chunks delivers all bytes in order, counts the unread ones, and stops and restarts its source", async () => {
  const step = fc.oneof(fc.uint8Array({ maxLength: 5 }), fc.constantFrom("pause", "resume", "wait", "tick"));
  const property = fc.property(fc.array(step, { size: "medium" }), fc.boolean(), async (steps, endsEarly) => {
    let isReading = true;
    const stream = new Readable({ highWaterMark: 8, read: () => (isReading = true) });
    let heldBytes = 0;
    joinUnreadChunks(stream, { hold: (bytes) => (heldBytes += bytes) });
    const sent: number[] = [];
    const received: number[] = [];
    stream.on("data", (chunk: Buffer) => {
      if (received.push(...chunk) % 3 === 0) stream.pause();
    });
    for (const each of steps) {
      if (each === "wait") await nextTurn();
      else if (each === "tick") await new Promise(process.nextTick);
      else if (typeof each === "string") stream[each]();
      else if (isReading) {
        sent.push(...each);
        isReading = stream.push(Buffer.from(each));
      }
      expect(sent.length - received.length).toBeLessThan(30);
      expect(heldBytes).toBeGreaterThanOrEqual(sent.length - received.length);
    }
    if (endsEarly) stream.push(null);
    stream.on("data", () => stream.resume()).resume();
    await (endsEarly ? once(stream, "end") : nextTurn());
    expect([received, heldBytes]).toEqual([sent, 0]);
    expect(isReading || endsEarly).toBe(true);
  });
  await fc.assert(property, { numRuns: 1000 });
});

it("two chunks and a resume within one tick keep their order, even if Node.js empties the stream without its method read", async () => {
  const stream = new Readable({ read() {} });
  joinUnreadChunks(stream);
  // Node.js 26.15 takes a single chunk directly from the buffer. Restoring the method has the same effect on all versions.
  stream.read = Readable.prototype.read;
  let received = "";
  stream.push(Buffer.from("a"));
  stream.push(Buffer.from("b"));
  stream.on("data", (chunk) => (received += chunk));
  await nextTurn();
  expect(received).toBe("ab");
  stream.push(Buffer.from("c"));
  stream.push(null);
  await once(stream, "end");
  expect(received).toBe("abc");
});

it("a paused stream keeps two chunks, however many arrive in separate turns", async () => {
  const stream = new Readable({ read() {} });
  joinUnreadChunks(stream);
  const sizes: number[] = [];
  stream.on("data", (chunk: Buffer) => sizes.push(chunk.length)).pause();
  for (let sent = 0; sent < 100; sent++) await nextTurn(stream.push(Buffer.of(sent)));
  await nextTurn(stream.resume());
  expect(sizes).toEqual([1, 99]);
});
