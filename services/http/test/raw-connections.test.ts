// Clients that write raw bytes: pipelined requests of all kinds, tiny chunks, and WebSockets that ignore a close frame.
import { once } from "node:events";
import { connect as connectTcp, type Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { atScale, scaled, usedBytes, waitUntil } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it, onTestFinished, vi } from "vitest";
import { WebSocket } from "ws";
import { UnfinishedMessage } from "../src/unfinished-messages.ts";
import { openServer, readToEnd } from "./open-server.ts";

const HOST = "Host: localhost\r\n";
const POST = `POST /v1/commands HTTP/1.1\r\n${HOST}Content-Type: application/json\r\n`;
const BODY = JSON.stringify({ words: ["PING"] }).padEnd(1000);
const upgrade = (path: string): string =>
  `GET ${path} HTTP/1.1\r\n${HOST}Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${"A".repeat(22)}==\r\n\r\n`;

const REQUESTS = {
  probe: `GET /livez HTTP/1.1\r\n${HOST}\r\n`,
  withoutHost: "GET / HTTP/1.1\r\n\r\n",
  command: `${POST}Content-Length: ${BODY.length}\r\n\r\n${BODY}`,
  continued: `${POST}Expect: 100-continue\r\nContent-Length: ${BODY.length}\r\n\r\n${BODY}`,
  unknownExpectation: `${POST}Expect: more\r\nContent-Length: 0\r\n\r\n`,
  unfinished: `${POST}Content-Length: ${2 * BODY.length}\r\n\r\n${BODY}`,
  closing: `GET /livez HTTP/1.1\r\n${HOST}Connection: close\r\n\r\n`,
  watch: `GET /v1/watch HTTP/1.1\r\n${HOST}\r\n`,
  socket: upgrade("/v1/ws"),
  otherUpgrade: upgrade("/livez"),
  connect: `CONNECT localhost:1 HTTP/1.1\r\n${HOST}\r\n`,
  garbage: "\0\r\n\r\n",
};
const NAMES = Object.keys(REQUESTS) as (keyof typeof REQUESTS)[];

const write = (socket: Socket, bytes: string | Buffer): Promise<unknown> =>
  new Promise((resolve) => socket.write(bytes, resolve));

it("no sequence of pipelined requests causes an error in the server, or keeps a share of its limits", async () => {
  const { connect, fetch, lines, replica } = await openServer();
  const sequences = [
    ...NAMES.flatMap((first) => NAMES.map((second) => [first, second])),
    ...(await fc.sample(fc.array(fc.constantFrom(...NAMES), { maxLength: 6 }), {
      numRuns: scaled({ small: 20, all: 200, long: 5000 }),
    })),
  ];
  for (const sequence of sequences) {
    const socket = connect();
    const ended = readToEnd(socket);
    socket.write(sequence.map((name) => REQUESTS[name]).join(""));
    // The server has read the sequence when it answers a later connection.
    await fetch("/livez");
    socket.destroy();
    await ended;
  }
  const headers = { "content-type": "application/json" };
  const largest = () => fetch("/v1/commands", { method: "POST", headers, body: BODY.padEnd(2 * BODY.length) });
  await expect.poll(async () => (await largest()).status).toBe(200);
  await expect.poll(() => replica.connections.gate.memory.bytes).toBe(0);
  expect(lines.filter((line) => line.includes('"level":"error"'))).toEqual([]);
});

const WRITE = JSON.stringify({ words: ["INCR", "n"] });
const COMPLETE_WRITE = `${POST}Content-Length: ${WRITE.length}\r\n\r\n${WRITE}`;
const CHUNKED = "Transfer-Encoding: chunked\r\n\r\n";

it.each([
  ["a malformed request", COMPLETE_WRITE, REQUESTS.garbage],
  ["too large headers", COMPLETE_WRITE, `GET /livez HTTP/1.1\r\nHost: ${"x".repeat(20_000)}`],
  ["a request whose headers arrive too slowly", COMPLETE_WRITE, "GET /livez"],
  ["a request with a malformed chunk", COMPLETE_WRITE, `${POST}${CHUNKED}zz\r\n`],
  ["a malformed chunk of a body that its route ignores", `DELETE /v1/kv/a HTTP/1.1\r\n${HOST}${CHUNKED}`, "zz\r\n"],
])("a submitted write gets no refusal after %s", async (_, request, garbage) => {
  const { connect, replica } = await openServer({ limits: { headTimeoutMs: 300 } });
  const submit = vi.spyOn(replica, "submit");
  const socket = connect();
  const ended = readToEnd(socket);
  replica.hold();
  socket.write(request);
  await waitUntil(() => submit.mock.calls.length > 0);
  socket.write(garbage);
  expect(await ended).toBe("");
  replica.release();
  await expect.poll(() => replica.connections.gate.memory.bytes).toBe(0);
});

it.each([
  ["headers", `DELETE /v1/kv/a HTTP/1.1\r\n${HOST}\r\n`],
  ["body", COMPLETE_WRITE],
])("a write that got the status 408 does not run when the rest of its %s arrives", async (_, request) => {
  const { fetch, port, replica } = await openServer({ limits: { headTimeoutMs: 100, requestTimeoutMs: 200 } });
  const socket = connectTcp({ host: "127.0.0.1", port, allowHalfOpen: true }).on("error", () => {});
  socket.write(request.slice(0, -2));
  expect(String(await once(socket, "data"))).toMatch(/^HTTP\/1.1 408 /);
  await write(socket, request.slice(-2));
  await fetch("/livez");
  socket.destroy();
  expect(replica.submissions).toHaveLength(0);
  await expect.poll(() => replica.connections.gate.memory.bytes).toBe(0);
});

it("a body in chunks of one byte takes little more memory than its size", async () => {
  const { connect, fetch } = await openServer();
  const socket = connect();
  const chunks = Buffer.from("1\r\n \r\n".repeat(200_000));
  const before = usedBytes();
  await write(socket, `${POST}Transfer-Encoding: chunked\r\n\r\n`);
  await write(socket, chunks);
  for (let turn = 0; turn < 20; turn++) await fetch("/livez");
  // A list of the chunks would take 38 MB.
  expect(usedBytes() - before).toBeLessThan(15e6);
});

it("a WebSocket that ignores the close frame cannot fill the memory", async () => {
  const { connect } = await openServer();
  const socket = connect();
  socket.write(REQUESTS.socket);
  await once(socket, "data");
  // The server closes a WebSocket that sends a binary frame.
  socket.write(Buffer.of(0x82, 0x80, 0, 0, 0, 0));
  await once(socket, "data");
  const payloadBytes = 500_000;
  // A masked text frame with a length of eight bytes, and a mask of zeros.
  const frame = Buffer.concat([Buffer.of(0x81, 0xff), Buffer.alloc(12), Buffer.alloc(payloadBytes, "a")]);
  frame.writeUInt32BE(payloadBytes, 6);
  const before = usedBytes();
  for (let sent = 0; sent < 120; sent++) await write(socket, frame);
  expect(usedBytes() - before).toBeLessThan(20e6);
  socket.destroy();
});

/** The total memory that the server's clients may hold in the tests of waiting requests. */
const HELD_BYTES = 8e6;
const BLOCKING = { words: ["BLPOP", "missing", 0] };
const manyWords = (count: number) => ({ words: Array(count).fill(1) });
/**
 * Returns a text of `length` characters that takes about twice as many bytes on the heap as in UTF-8. Its first character is
 * outside Latin-1, which makes V8 store every character in two bytes.
 */
const wideText = (length: number): string => "\u0100".padEnd(length, "a");

it("requests that wait behind a blocking command take no more memory than the limit for clients", async () => {
  const { connect, fetch } = await openServer({ clientMemoryBytes: HELD_BYTES });
  const body = JSON.stringify({ commands: [BLOCKING, manyWords(20_000)] });
  const before = usedBytes();
  for (let sent = 0; sent < 30; sent++) {
    await write(connect(), `${POST}Content-Length: ${body.length}\r\n\r\n${body}`);
    await fetch("/livez");
  }
  // The words of all requests would take 66 MB.
  expect(usedBytes() - before).toBeLessThan(3 * HELD_BYTES);
});

it("a request with too many values is refused, and commas in a text are not values", async () => {
  const { command, fetch } = await openServer();
  const refused = await fetch("/v1/commands", { method: "POST", json: manyWords(2 ** 18) });
  expect(refused.json).toMatchObject({ code: "TOOLARGE", detail: expect.stringContaining("at most 262144") });
  expect((await command("STRLEN", "k", `\\"${",".repeat(2 ** 18)}`)).json.detail).toMatch(/wrong number of arguments/);
});

const WAITING_MESSAGES: readonly [string, object][] = [
  ["command", { kind: "command", ...manyWords(5000) }],
  ["auth", { kind: "auth", secret: wideText(16_000) }],
  ["long auth", { kind: "auth", secret: wideText(100_000) }],
  ["watch", { kind: "watch", key: wideText(16_000) }],
  ["invalid", { kind: "command", words: [], [wideText(100_000)]: 1 }],
];
const sampledMessages = atScale("all") ? WAITING_MESSAGES : WAITING_MESSAGES.slice(0, 1);

it.each(sampledMessages)(
  "%s messages that wait on WebSockets take little more memory than the limit",
  async (_, message) => {
    const { fetch, port } = await openServer({ clientMemoryBytes: HELD_BYTES });
    const before = usedBytes();
    for (let opened = 0; opened < 16; opened++) {
      const socket = new WebSocket(`ws://127.0.0.1:${port}/v1/ws`).on("error", () => {});
      onTestFinished(() => socket.terminate());
      await once(socket, "open");
      socket.send(JSON.stringify({ id: 0, kind: "command", ...BLOCKING }));
      // The client stops when the server no longer reads, so that the client's own buffer stays small.
      for (let id = 1; id < 250 && socket.bufferedAmount === 0 && socket.readyState === socket.OPEN; id++) {
        socket.send(JSON.stringify({ id, ...message }));
        if (id % 8 === 0) await fetch("/livez");
      }
    }
    expect(usedBytes() - before).toBeLessThan(5 * HELD_BYTES);
  },
);

it("a WebSocket cannot take a connection that is reserved for probes", async () => {
  const { connect } = await openServer({ limits: { connectionsMax: 1 } });
  const answerTo = async (request: string): Promise<string> => {
    const socket = connect();
    socket.write(request);
    return String(await once(socket, "data"));
  };
  expect(await answerTo(REQUESTS.socket)).toMatch(/^HTTP.1.1 101/);
  expect(await answerTo(REQUESTS.socket)).toMatch(/^HTTP.1.1 503/);
  expect(await answerTo(REQUESTS.probe)).toMatch(/^HTTP.1.1 200/);
});

it.each([
  // Each frame has one byte, and a mask of zeros.
  ["fragments", Buffer.of(1, 0x81, 0, 0, 0, 0, 32), Buffer.of(0, 0x81, 0, 0, 0, 0, 32)],
  // The frame announces 65,535 bytes.
  ["packets", Buffer.of(0x81, 0xfe, 0xff, 0xff, 0, 0, 0, 0), Buffer.of(32)],
])("a WebSocket is closed when a message arrives in thousands of tiny %s", async (_, start, piece) => {
  const { connect } = await openServer();
  const socket = connect().setNoDelay();
  socket.write(REQUESTS.socket);
  await once(socket, "data");
  socket.resume().write(start);
  for (let sent = 0; sent < 8000 && socket.writable; sent++) {
    socket.write(piece);
    await nextTurn();
  }
  await expect.poll(() => socket.writable).toBe(false);
});

it.each([
  ["chunks of an unread body", `${POST}Transfer-Encoding: chunked\r\n\r\n${"1\r\n \r\n".repeat(10_000)}`],
  ["refused requests", REQUESTS.probe.repeat(1500)],
  ["requests that Node.js refuses", REQUESTS.withoutHost.repeat(1500)],
])("thousands of %s take little memory while they wait behind a watch", async (_, bytes) => {
  const { connect, fetch } = await openServer({ clientMemoryBytes: HELD_BYTES / 2 });
  await fetch("/livez");
  const before = usedBytes();
  for (let opened = 0; opened < 10; opened++) {
    const socket = connect();
    socket.write(REQUESTS.watch + bytes);
    await new Promise((resolve) => socket.once("data", resolve).once("close", resolve));
  }
  expect(usedBytes() - before).toBeLessThan(8e6);
});

it("tiny WebSocket messages count against the memory limit before they are processed", async () => {
  // The server gets one slice of them, and the others wait in the gate as bytes.
  const { connect, lines } = await openServer({ clientMemoryBytes: 200_000 });
  const socket = connect();
  socket.write(REQUESTS.socket);
  await once(socket, "data");
  const frame = (text: string) => Buffer.of(0x81, 0x80 + text.length, 0, 0, 0, 0, ...Buffer.from(text));
  // The server stops processing after 256 unanswered messages.
  const unanswered = [JSON.stringify({ id: 0, kind: "command", ...BLOCKING }), ...Array(300).fill('{"id":1}')];
  socket.write(Buffer.concat([...unanswered, ...Array(7000).fill(" ")].map(frame)));
  await expect.poll(() => lines.join()).toContain('"memory"');
  socket.destroy();
});

it.each([1, 5, 1000, 100_000])("only unfinished WebSocket messages count, in chunks of %i bytes", (size) => {
  const frame = (bytes: number, ...header: number[]) => Buffer.concat([Buffer.from(header)], header.length + 4 + bytes);
  const finished = [frame(300, 1, 0xfe, 1, 44), frame(65_536, 0x80, 0xff, 0, 0, 0, 0, 0, 1, 0, 0)];
  const pings = Array(100).fill(frame(0, 0x89, 0x80));
  const fragments = [frame(1, 1, 0x81), ...Array(99).fill(frame(1, 0, 0x81))];
  const countOf = (...frames: Buffer[]): number => {
    const message = new UnfinishedMessage();
    const input = Buffer.concat(frames);
    let bytes = 0;
    for (let at = 0; at < input.length; at += size) bytes = message.add(input.subarray(at, at + size));
    return bytes;
  };
  expect(countOf(...finished, ...pings)).toBe(0);
  expect(countOf(...finished, ...fragments, ...pings)).toBeGreaterThan(100 * 200);
  expect(countOf(...fragments, frame(0, 0x88, 0x80), frame(0, 0x80, 0x80))).toBeGreaterThan(100 * 200);
});

it("the headers of a WebSocket count while it is open, and too many headers are refused", async () => {
  const { connect, replica } = await openServer();
  const open = async (headers: number): Promise<string> => {
    const socket = connect();
    socket.write(`${REQUESTS.socket.slice(0, -2)}${`A: ${"b".repeat(50)}\r\n`.repeat(headers)}\r\n`);
    const answer = `${await once(socket, "data")}`;
    if (headers < 128) expect(replica.connections.gate.memory.bytes).toBeGreaterThan(50 * headers);
    socket.destroy();
    return answer.split(" ")[1]!;
  };
  expect([await open(100), await open(200)]).toEqual(["101", "431"]);
});
