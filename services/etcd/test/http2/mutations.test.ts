// Mutates valid conversations. The size `long` tries a million of them.
import { deepStrictEqual, ok } from "node:assert";
import { createRng, type Rng } from "@quorate/sim";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import type { Http2Stream } from "../../src/http2/stream.ts";
import {
  data,
  END_HEADERS,
  END_STREAM,
  errorsIn,
  field,
  frame,
  framesIn,
  HANDSHAKE,
  headers,
  initialWindow,
  join,
  lastData,
  lastHeaders,
  NEWEST_ENTRY,
  PADDED,
  PING,
  POST,
  type RawFrame,
  reset,
  setting,
  tableField,
  uint32,
  WINDOW_MAX,
  WITH_PRIORITY,
  windowUpdate,
} from "./raw-frames.ts";
import { OK, TestHost } from "./test-host.ts";

/** The authority `aaa` in Huffman code, for the table. */
const AUTHORITY = join(0x41, 0x82, 0x18, 0xc7);

const CONVERSATIONS: readonly (readonly Buffer[])[] = [
  [
    headers(1, POST, AUTHORITY, tableField("te", "trailers"), field("content-length", "5")),
    data(1, "ab"),
    headers(3, POST, NEWEST_ENTRY),
    frame("DATA", PADDED | END_STREAM, 1, 2, "cde", 0, 0),
    PING,
    data(3, "f"),
    lastHeaders(3, field("a", "b")),
    frame("GOAWAY", 0, 0, uint32(0), uint32(0)),
  ],
  [
    setting(1, 0),
    frame("HEADERS", PADDED | WITH_PRIORITY, 1, 1, uint32(0), 16, 0x3f, 0x30, POST, 0),
    frame("CONTINUATION", 0, 1, AUTHORITY.subarray(0, 3)),
    frame("CONTINUATION", END_HEADERS, 1, AUTHORITY.subarray(3), tableField("token", "secret")),
    frame("PRIORITY", 0, 3, uint32(1), 0),
    data(1, "abc"),
    lastHeaders(5, POST, NEWEST_ENTRY),
    frame("UNKNOWN", 0, 1, "a"),
    reset(1),
  ],
  [
    initialWindow(2),
    headers(1, POST),
    headers(3, POST),
    data(1, "abcdefgh"),
    lastData(3, "abcdefgh"),
    windowUpdate(1, 3),
    initialWindow(0),
    windowUpdate(0, WINDOW_MAX - 65_535),
    lastData(1),
    windowUpdate(3, WINDOW_MAX - 100),
    initialWindow(100),
  ],
  [initialWindow(0), headers(1, POST), ...Array<Buffer>(8).fill(data(1, Buffer.alloc(12_000))), lastData(1)],
];
const FRAMES = CONVERSATIONS.flat();

function withChangedByte(bytes: Buffer, rng: Rng): Buffer {
  const copy = Buffer.from(bytes);
  const at = rng.integer(bytes.length);
  copy[at] = rng.pick([0, 1, 127, 255, rng.integer(256), copy[at]! ^ (1 << rng.integer(8))]);
  return copy;
}

/** Cuts or extends the payload, and corrects the length, so that the later frames stay readable. */
function resized(bytes: Buffer, rng: Rng): Buffer {
  const copy = join(
    bytes.subarray(0, 9 + rng.integer(bytes.length - 8)),
    rng.pick(FRAMES).subarray(9 + rng.integer(9)),
  );
  copy.writeUIntBE(copy.length - 9, 0, 3);
  return copy;
}

const MUTATIONS: readonly ((bytes: Buffer, rng: Rng) => Buffer[])[] = [
  () => [],
  (bytes) => [bytes, bytes],
  (bytes, rng) => [bytes, rng.pick(FRAMES)],
  (bytes, rng) => [withChangedByte(bytes, rng)],
  (bytes, rng) => [resized(bytes, rng)],
];

function mutated(rng: Rng): Buffer {
  const frames = [...rng.pick(CONVERSATIONS)];
  for (let count = 1 + rng.integer(3); count > 0; count--) {
    const at = rng.integer(frames.length);
    frames.splice(at, 1, ...rng.pick(MUTATIONS)(frames[at]!, rng));
  }
  return join(rng.chance(0.01) ? withChangedByte(HANDSHAKE, rng) : HANDSHAKE, ...frames);
}

let deliveredBytes = 0;
/** The most bytes that one `resume` has delivered. */
let backlogBytesMax = 0;

function resume(stream: Http2Stream): void {
  const before = deliveredBytes;
  stream.resume();
  backlogBytesMax = Math.max(backlogBytesMax, deliveredBytes - before);
}

const ACTIONS: readonly ((stream: Http2Stream) => void)[] = [
  () => {},
  (stream) => stream.write(join("a")),
  (stream) => stream.write(join("response")),
  (stream) => stream.pause(),
  resume,
  (stream) => stream.readAhead(),
  (stream) => stream.end(),
  (stream) => stream.endWithTrailers(OK),
];

/** Runs the input against a server that uses its streams at random, also inside of their callbacks. Returns the output. */
function converse(input: Buffer, rng: Rng): RawFrame[] {
  const opened: Http2Stream[] = [];
  let closedCount = 0;
  const act = (): void => rng.pick(ACTIONS)(rng.pick(opened));
  const host = new TestHost((_, stream) => {
    let phase = "body";
    const enter = (next: string, ...allowed: readonly string[]): void => {
      ok(allowed.includes(phase), `${next} follows ${phase}`);
      phase = next;
      if (next === "closed") closedCount++;
      act();
    };
    opened.push(stream);
    if (rng.chance(0.3)) stream.readAhead();
    stream.respond(OK);
    stream.listen({
      onData({ length }) {
        deliveredBytes += length;
        enter("body", "body");
      },
      onEnd: () => enter("ended", "body"),
      onSent: () => enter(phase, "body", "ended"),
      onClose: () => enter("closed", "body", "ended"),
    });
  });
  const output: Buffer[] = [];
  for (let at = 0; at < input.length;) {
    const end = at + 1 + rng.integer(Math.max(80, input.length >> 2));
    host.send(input.subarray(at, end));
    at = end;
    if (opened.length > 0) act();
    if (rng.chance(0.02)) host.connection.goAway();
    if (rng.chance(0.5) || at >= input.length) output.push(host.takeOutput());
    ok(host.heldBytes >= 3072 * (opened.length - closedCount), "an open stream does not count");
  }
  ok(host.connection.takeOutput().length === 0, "the connection has not announced its output");
  host.connection.close();
  deepStrictEqual([host.heldBytes, closedCount], [0, opened.length]);
  return framesIn(Buffer.concat(output));
}

function checkOrder(frames: readonly RawFrame[]): void {
  const ended = new Set<number>();
  for (const [at, { flags, id, payload, type }] of frames.entries()) {
    const isResponse = type === "DATA" || type === "HEADERS";
    ok(!(isResponse && ended.has(id)), "a response continues after its end");
    if (type === "RST_STREAM" || (isResponse && flags & END_STREAM)) ended.add(id);
    if (type === "GOAWAY" && payload.readUInt32BE(4) !== 0) ok(at === frames.length - 1, "a frame follows an error");
  }
}

it("the conversations are valid", () => {
  for (const frames of CONVERSATIONS) expect(errorsIn(new TestHost().exchange(HANDSHAKE, ...frames))).toEqual([]);
});

it("no mutated input causes an exception, a wrong order of events or a wrong account", { timeout: 3_600_000 }, () => {
  const rng = createRng(SEED);
  const errors = new Set<string>();
  for (let run = scaled({ small: 3000, all: 50_000, long: 1_000_000 }); run > 0; run--) {
    const input = mutated(rng);
    try {
      const frames = converse(input, rng);
      checkOrder(frames);
      for (const error of errorsIn(frames)) errors.add(error);
    } catch (cause) {
      throw new Error(`this input failed: ${input.toString("hex")}`, { cause });
    }
  }
  // The mutations reach each error of the server, except those for floods.
  expect(errors.size).toBeGreaterThanOrEqual(10);
  expect(backlogBytesMax).toBeGreaterThan(65_535);
});
