// The rules of RFC 9113, with the exact errors. h2spec also accepts any closed connection as the right error.
import { describe, expect, it } from "vitest";
import type { RequestHead } from "../../src/http2/request-head.ts";
import { STREAMS_MAX } from "../../src/http2/settings.ts";
import type { Http2Stream } from "../../src/http2/stream.ts";
import {
  bodyIn,
  data,
  END_HEADERS,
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
  type Part,
  PING,
  POST,
  PREFACE,
  type RawFrame,
  repeat,
  reset,
  setting,
  streams,
  tableField,
  uint32,
  WINDOW_MAX,
  WITH_PRIORITY,
  windowUpdate,
} from "./raw-frames.ts";
import { IGNORE, OK, TestHost } from "./test-host.ts";

/** Returns a connection after its handshake and the frames `first`. It records the requests, and does not answer them. */
function connected(...first: readonly Part[]) {
  const heads: RequestHead[] = [];
  const opened: Http2Stream[] = [];
  const host = new TestHost((head, stream) => {
    heads.push(head);
    opened.push(stream);
  });
  expect(errorsIn(host.exchange(HANDSHAKE, ...first))).toEqual([]);
  return { host, heads, opened };
}

const OPEN = headers(1, POST);
const UNFINISHED = frame("HEADERS", 0, 1, POST);
const FULL = Buffer.alloc(16_384);
const typesOf = (frames: readonly RawFrame[]) => frames.map(({ type }) => type);

describe.each<[string, Record<string, Buffer>]>([
  [
    "PROTOCOL_ERROR",
    {
      "DATA on stream 0": data(0),
      "PING on a stream": frame("PING", 0, 1, "12345678"),
      "DATA on an idle stream": data(1),
      "a reset of an idle stream": reset(1),
      "a window for an idle stream": windowUpdate(1, 1),
      "an even stream ID": headers(2, POST),
      "a decreasing stream ID": join(headers(3, POST), OPEN),
      "a reused stream ID": join(OPEN, reset(1), OPEN),
      "a push": frame("PUSH_PROMISE", END_HEADERS, 1, uint32(2)),
      "CONTINUATION without HEADERS": frame("CONTINUATION", END_HEADERS, 1, POST),
      "CONTINUATION of another stream": join(UNFINISHED, frame("CONTINUATION", END_HEADERS, 3)),
      "an unknown frame inside a header block": join(UNFINISHED, frame("UNKNOWN", 0, 1)),
      "padding beyond its frame": join(OPEN, frame("DATA", PADDED, 1, 2, 0)),
      "a stream that depends on itself": frame("PRIORITY", 0, 1, uint32(1), 0),
      "an increment of 0": windowUpdate(0, 0),
      "a frame size below the default": setting(5, 16_383),
    },
  ],
  [
    "FRAME_SIZE_ERROR",
    {
      "the head of a long frame": data(1, FULL, 0).subarray(0, 9),
      "a short PING": frame("PING", 0, 0, "1234567"),
      "a short GOAWAY": frame("GOAWAY", 0, 0, uint32(0)),
      "half a setting": frame("SETTINGS", 0, 0, 0, 1, 0),
      "a short priority": frame("HEADERS", WITH_PRIORITY, 1, uint32(0)),
    },
  ],
  [
    "FLOW_CONTROL_ERROR",
    {
      "an overflow of its window": windowUpdate(0, WINDOW_MAX - 65_534),
      "an initial window of 2 GiB": initialWindow(2 ** 31),
      "a setting that overflows a stream's window": join(OPEN, windowUpdate(1, 1), initialWindow(WINDOW_MAX)),
    },
  ],
  [
    "COMPRESSION_ERROR",
    {
      "the index 0": headers(1, 0x80),
      "an index beyond the table": headers(1, NEWEST_ENTRY),
      "an evicted index": headers(1, tableField("a", "b"), tableField("a", "b".repeat(4064)), NEWEST_ENTRY),
      "a table of 4,097 bytes": headers(1, 0x3f, 0xe2, 0x1f),
      "a late change of the table size": headers(1, POST, 0x20),
      "a padded integer": headers(1, 0x3f, 0x80, 0x80, 0x80, 0x80, 0),
      "a string beyond its block": headers(1, 1, 2, "a"),
      "Huffman padding of zeros": headers(1, 1, 0x81, 0),
      "Huffman padding of eight bits": headers(1, 1, 0x81, 0xff),
      "the symbol EOS": headers(1, 1, 0x84, uint32(-1)),
    },
  ],
])("a connection ends with %s", (code, inputs) => {
  it.each(Object.keys(inputs))("after %s", (name) => {
    const { host } = connected();
    expect(errorsIn(host.exchange(inputs[name]!))).toEqual([`GOAWAY ${code}`]);
    expect([host.exchange(PING), host.connection.isOver, host.heldBytes]).toEqual([[], true, 0]);
  });
});

describe.each<[string, Record<string, Buffer>]>([
  [
    "PROTOCOL_ERROR",
    {
      "a missing path": headers(1, POST.subarray(0, 2)),
      "a second path": headers(1, POST, field(":path", "/a")),
      "a late pseudo-header": headers(1, POST, field("a", "b"), field(":authority", "a")),
      "the pseudo-header of a response": headers(1, POST, OK),
      "a line break in a pseudo-header": headers(1, POST, field(":authority", "a\nb")),
      "a capital letter in a name": headers(1, POST, field("Token", "b")),
      "a zero byte in a value": headers(1, POST, field("a", "b\0c")),
      "a space after a value": headers(1, POST, field("a", "b ")),
      "a header of HTTP/1.1": headers(1, POST, field("transfer-encoding", "chunked")),
      "another TE than trailers": headers(1, POST, field("te", "gzip")),
      "two lengths": headers(1, POST, field("content-length", "1"), field("content-length", "2")),
      "a length without a body": lastHeaders(1, POST, field("content-length", "1")),
      "a body below its length": join(headers(1, POST, field("content-length", "2")), lastData(1, "a")),
      "a body beyond its length": join(headers(1, POST, field("content-length", "1")), data(1, "ab")),
      "trailers that do not end it": join(OPEN, headers(1, field("a", "b"))),
      "a pseudo-header in its trailers": join(OPEN, lastHeaders(1, POST)),
      "an increment of 0": join(OPEN, windowUpdate(1, 0)),
    },
  ],
  [
    "STREAM_CLOSED",
    {
      "DATA behind its end": join(OPEN, lastData(1), data(1)),
      "HEADERS behind its end": join(OPEN, lastData(1), OPEN),
      "DATA behind its reset": join(OPEN, reset(1), data(1)),
    },
  ],
  ["FLOW_CONTROL_ERROR", { "an overflow of its window": join(OPEN, windowUpdate(1, WINDOW_MAX)) }],
])("only one stream ends with %s", (code, inputs) => {
  it.each(Object.keys(inputs))("after %s", (name) => {
    const { heads, host } = connected();
    expect([errorsIn(host.exchange(inputs[name]!)), host.heldBytes]).toEqual([[`RST_STREAM ${code}`], 0]);
    // The client may have sent these frames before it got the reset. They still change the table.
    const late = join(data(1, "a"), windowUpdate(1, 1), lastHeaders(1, tableField("late", "1")), reset(1));
    expect(host.exchange(late, headers(3, POST, NEWEST_ENTRY))).toEqual([]);
    expect(heads.at(-1)!.headers).toEqual({ host: "", late: "1" });
  });
});

it("a connection must begin with the preface and SETTINGS", () => {
  for (const start of [PREFACE.toLowerCase(), join(PREFACE, PING)])
    expect(errorsIn(new TestHost().exchange(start))).toEqual(["GOAWAY PROTOCOL_ERROR"]);
});

it("the authority replaces the host, repeated headers are joined, and no name is special to JavaScript", () => {
  const fields = [field(":authority", "a"), field("host", "b"), field("__proto__", "c"), field("__proto__", "d")];
  const { heads } = connected(headers(1, POST, ...fields));
  expect(Object.entries(heads[0]!.headers).flat()).toEqual(["host", "a", "__proto__", "c, d"]);
});

it("a stream beyond the limit is refused until another one closes", () => {
  const { host } = connected(streams(STREAMS_MAX, (id) => headers(id, POST)));
  expect(errorsIn(host.exchange(headers(2 * STREAMS_MAX + 1, POST)))).toEqual(["RST_STREAM REFUSED_STREAM"]);
  expect(host.exchange(reset(1), headers(2 * STREAMS_MAX + 3, POST))).toEqual([]);
});

it("after GOAWAY, an open stream finishes, and a new one is refused", () => {
  const { host, opened } = connected(lastHeaders(1, POST));
  host.connection.goAway();
  const frames = host.exchange(headers(3, POST));
  expect(errorsIn(frames)).toEqual(["GOAWAY NO_ERROR", "RST_STREAM REFUSED_STREAM"]);
  expect([frames[0]!.payload.readUInt32BE(), opened.length, host.connection.isOver]).toEqual([1, 1, false]);
  opened[0]!.endWithTrailers(OK);
  expect([typesOf(host.exchange()), host.connection.isOver]).toEqual([["HEADERS"], true]);
});

it("a response follows a window that a setting makes negative, and its trailers stop the request", () => {
  const { host, opened } = connected(initialWindow(3), OPEN);
  opened[0]!.write(join("abcdefg"));
  opened[0]!.endWithTrailers(OK);
  const steps = [
    "",
    join(windowUpdate(1, 1), initialWindow(0)),
    windowUpdate(1, 2),
    windowUpdate(1, 1),
    initialWindow(2),
  ];
  expect(steps.map((step) => String(bodyIn(host.exchange(step))))).toEqual(["abc", "", "", "d", "ef"]);
  const last = host.exchange(windowUpdate(1, 1));
  expect([typesOf(last), errorsIn(last)]).toEqual([["DATA", "HEADERS", "RST_STREAM"], ["RST_STREAM NO_ERROR"]]);
});

it("streams take turns in the window of their connection", () => {
  const { host, opened } = connected(initialWindow(WINDOW_MAX), OPEN, headers(3, POST));
  for (const stream of opened) stream.write(Buffer.alloc(1_000_000));
  const frames = [...host.exchange(), ...host.exchange(windowUpdate(0, 1)), ...host.exchange(windowUpdate(0, 1))];
  expect([frames.map(({ id }) => id), bodyIn(frames).length]).toEqual([[1, 3, 1, 3, 1, 3], 65_537]);
});

it("a paused stream gets no further window, and later delivers its body before its end", () => {
  const { host, opened } = connected(OPEN);
  const stream: Http2Stream = opened[0]!;
  const events: unknown[] = [];
  stream.listen({ ...IGNORE, onData: ({ length }) => events.push(length), onEnd: () => events.push("end") });
  stream.pause();
  expect([host.exchange(repeat(data(1, FULL), 3), data(1, FULL.subarray(1))), events]).toEqual([[], []]);
  stream.resume();
  expect(host.takeOutput()).toEqual(windowUpdate(1, 65_535));
  stream.pause();
  host.send(lastData(1, "a"));
  const pieces = [16_384, 16_384, 16_384, 16_383];
  expect(events).toEqual(pieces);
  stream.resume();
  expect(events).toEqual([...pieces, 1, "end"]);
});

it("a paused stream that reads ahead gets the largest window, and later delivers its body in pieces", () => {
  const { host, opened } = connected(OPEN);
  const stream: Http2Stream = opened[0]!;
  const pieces: Buffer[] = [];
  const onData = (bytes: Buffer): void => {
    pieces.push(Buffer.from(bytes));
    stream.pause();
  };
  stream.listen({ ...IGNORE, onData });
  stream.pause();
  stream.readAhead();
  expect(host.takeOutput()).toEqual(windowUpdate(1, WINDOW_MAX - 65_535));
  const sent = Array.from({ length: 40 }, (_, at) => Buffer.alloc(FULL.length, at));
  expect(host.exchange(...sent.map((bytes) => data(1, bytes)))).toEqual([]);
  expect(host.heldBytes).toBeGreaterThan(sent.length * FULL.length);
  for (const at of sent.keys()) {
    stream.resume();
    expect(pieces).toHaveLength(at + 1);
  }
  expect(Buffer.concat(pieces).equals(Buffer.concat(sent))).toBe(true);
});

/** Sends a frame of 16 KiB until half of the largest window is used, and returns the output. */
function useHalfWindow(host: TestHost, bytes: Buffer): Buffer {
  for (let sent = 0; sent < 2 ** 30; sent += FULL.length) host.connection.receive(bytes);
  return host.takeOutput();
}

it("a stream that reads ahead reopens the largest window", () => {
  const { host, opened } = connected(OPEN);
  opened[0]!.readAhead();
  host.takeOutput();
  expect(useHalfWindow(host, data(1, FULL))).toEqual(join(windowUpdate(0, 2 ** 30), windowUpdate(1, 2 ** 30)));
});

it("padding, and DATA of a closed stream, return to the window of the connection", () => {
  const { host } = connected(OPEN, reset(1));
  const output = useHalfWindow(host, frame("DATA", PADDED, 1, Buffer.alloc(16_384, 255)));
  expect(framesIn(output).at(-1)).toEqual(framesIn(windowUpdate(0, 2 ** 30))[0]);
});
