// Clients that break the protocol or its limits. Each test ends with a request of another client, and with no memory held.
import { once } from "node:events";
import { type ClientHttp2Session, connect, constants } from "node:http2";
import { connect as connectTcp, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { atEnd, scaled, usedBytes, waitUntil } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { FrameSplitter, frameHead } from "../../src/wire/frames.ts";
import { METHODS } from "../../src/wire/schema.ts";
import { EVERYTHING, TestClient } from "../client.ts";
import { putsOf } from "../model.ts";
import { openServer, WITHOUT_TABLE } from "./open-server.ts";

type Opened = Awaited<ReturnType<typeof openServer>>;

const ignore = (): void => {};
const framed = (bytes: Uint8Array): Buffer => Buffer.concat([frameHead(bytes.length), bytes]);
const encoded = (method: string, request: object): Buffer =>
  framed(METHODS.get(method)!.request.encode(request).finish());
const ALL = { key: Buffer.from("\0"), rangeEnd: Buffer.from("\0") };

function sessionOf({ url }: Opened): ClientHttp2Session {
  const session = connect(url, { ...WITHOUT_TABLE, maxSessionMemory: 1000 }).on("error", ignore);
  atEnd(() => session.destroy());
  return session;
}

function streamOf(session: ClientHttp2Session, method: string, headers: object = {}) {
  const path = METHODS.get(method)?.path ?? method;
  return session
    .request({ ":method": "POST", ":path": path, "content-type": "application/grpc", ...headers })
    .on("error", ignore);
}

/** Sends raw bytes as a gRPC request. Resolves with the gRPC status, or with "closed" if the stream closes without one. */
function statusOf(session: ClientHttp2Session, method: string, bytes: Uint8Array): Promise<unknown> {
  return new Promise((resolve) => {
    const stream = streamOf(session, method).once("close", () => resolve("closed"));
    for (const event of ["response", "trailers"])
      stream.on(event, ({ "grpc-status": status }) => status === undefined || resolve(status));
    stream.resume().end(bytes);
  });
}

function socketOf({ server }: Opened): Socket {
  const socket = connectTcp(Number(server.address.split(":")[1]), "127.0.0.1").on("error", ignore);
  atEnd(() => socket.destroy());
  return socket;
}

const closed = (emitter: Socket | ClientHttp2Session): Promise<unknown> =>
  new Promise((resolve) => emitter.once("close", resolve));

async function expectUnharmed({ client, metric }: Opened): Promise<void> {
  await client.put("after", "1");
  await expect.poll(() => Promise.all(["calls", "watchers", "client_memory_bytes"].map(metric))).toEqual([0, 0, 0]);
}

it.each([
  ["an unknown method", "/etcdserverpb.KV/Nothing", framed(Buffer.alloc(0)), "12"],
  ["no message", "Put", Buffer.alloc(0), "3"],
  ["half a message", "Put", frameHead(10), "3"],
  ["a compressed message", "Put", Buffer.from([1, 0, 0, 0, 0]), "12"],
  ["a length of 4 GB", "Put", frameHead(2 ** 32 - 1), "8"],
  ["a field that exceeds its message", "Put", framed(Buffer.from([10, 100, 1])), "3"],
])("a call with %s gets an error", async (_, method, bytes, status) => {
  const opened = await openServer();
  expect(await statusOf(sessionOf(opened), method, bytes)).toBe(status);
  await expectUnharmed(opened);
});

it("a request of many small fields is refused before it becomes objects", async () => {
  const opened = await openServer();
  const inner = { requestTxn: { compare: Array(40).fill({ key: ALL.key }) } };
  const nested = { success: Array(40).fill({ requestTxn: { success: Array(40).fill(inner) } }) };
  const refusal = expect.stringMatching(/more than 8192 fields/);
  await expect(opened.client.raw.call("Txn", nested)).rejects.toMatchObject({ message: refusal });
  // The field 15, which no message has.
  const session = sessionOf(opened);
  const unknown = framed(Buffer.alloc(20_000, Buffer.from([8 * 15, 0])));
  for (const method of METHODS.keys()) expect(await statusOf(session, method, unknown), method).toBe("3");
  const { responses } = opened.client.raw.open("Watch", { createRequest: { ...ALL, filters: Array(10_000).fill(0) } });
  await expect(responses.next()).rejects.toMatchObject({ message: refusal });
  const withoutCommas = `{"a":1234567890123456${" 1".repeat(40_000)}}`;
  for (const body of [`{"compare":[${Array(20_000).fill("{}")}]}`, `{"a":${"[".repeat(20_000)}`, withoutCommas]) {
    const response = await fetch(`${opened.url}/v3/kv/txn`, { method: "POST", body });
    expect(await response.json()).toEqual({ code: 3, message: refusal });
  }
  await expectUnharmed(opened);
});

it("no bytes make a method fail with an internal error", async () => {
  const opened = await openServer();
  const session = sessionOf(opened);
  const field = fc.tuple(fc.integer({ min: 1, max: 13 }), fc.oneof(fc.nat(127), fc.uint8Array({ maxLength: 6 })));
  const message = fc
    .array(field, { maxLength: 5 })
    .map((fields) =>
      fields.flatMap(([id, value]) =>
        typeof value === "number" ? [8 * id, value] : [8 * id + 2, value.length, ...value],
      ),
    );
  // The others wait for events, or close the cluster.
  const methods = [...METHODS.keys()].filter((name) => !/Watch|Lock|Campaign|Observe|AuthEnable|Compact/.test(name));
  await fc.assert(
    fc.property(fc.constantFrom(...methods), message, async (method, bytes) => {
      expect(await statusOf(session, method, framed(Buffer.from(bytes)))).not.toMatch(/13|closed/);
    }),
    { numRuns: scaled({ small: 300, all: 3000, long: 100_000 }) },
  );
  await expectUnharmed(opened);
});

it.each([
  ["streams without a request", (session: ClientHttp2Session) => streamOf(session, "Watch")],
  [
    "requests that never end",
    (session: ClientHttp2Session) =>
      streamOf(session, "Put").write(Buffer.concat([frameHead(1e6), Buffer.alloc(50_000)])),
  ],
  [
    "responses that it does not read",
    (session: ClientHttp2Session) => streamOf(session, "Range").end(encoded("Range", ALL)),
  ],
])("a client with many %s is disconnected at the memory limit, and no other is", async (_, open) => {
  const opened = await openServer({ clientMemoryBytes: 4_000_000 });
  await Promise.all(putsOf("k", 200, "x".repeat(1000)).map(opened.run));
  const watch = await opened.client.watch({ key: "after" });
  const session = sessionOf(opened);
  for (let count = 0; count < 800; count++) open(session);
  await closed(session);
  await opened.client.put("after");
  expect((await watch.next()).events).toHaveLength(1);
  watch.cancel();
  await expectUnharmed(opened);
});

it("a flood of streams that are reset at once leaves nothing", async () => {
  const opened = await openServer();
  const session = sessionOf(opened);
  await once(session, "connect");
  for (let count = 0; count < 1500 && !session.closed && !session.destroyed; count++) {
    const stream = streamOf(session, count % 2 === 0 ? "Watch" : "Range");
    stream.write(count % 2 === 0 ? encoded("Watch", { createRequest: ALL }) : encoded("Range", ALL));
    setImmediate(() => stream.close(constants.NGHTTP2_CANCEL));
    if (count % 50 === 0) await opened.client.call("Range", EVERYTHING);
  }
  await expectUnharmed(opened);
});

it("the renewals of a client that reads no response wait as plain bytes", async () => {
  const opened = await openServer();
  const stream = streamOf(sessionOf(opened), "LeaseKeepAlive");
  const renewals = Buffer.concat(Array(100_000).fill(encoded("LeaseKeepAlive", { ID: 7 })));
  await new Promise((resolve) => stream.write(renewals, resolve));
  for (let count = 0; count < 100; count++) await opened.client.put("a");
  const renewed = opened.replica.submissions.reduce((sum, { words }) => sum + words.length, 0);
  expect([renewed < 20_000, (await opened.metric("client_memory_bytes")) < 3_000_000]).toEqual([true, true]);
  stream.destroy();
  await expectUnharmed(opened);
});

it.each([
  ["bytes of no protocol", "\xff".repeat(100)],
  ["a broken preface of HTTP/2", `PRI * HTTP/2.0\r\n\r\n${"x".repeat(100)}`],
  ["pipelined requests", "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}".repeat(50)],
])("a connection with %s is closed", async (_, text) => {
  const opened = await openServer();
  const socket = socketOf(opened);
  socket.resume().write(text, "latin1");
  await closed(socket);
  await expectUnharmed(opened);
});

it("at the connection limit, a new one replaces an idle one, and never one with a call", async () => {
  const opened = await openServer({ limits: { connectionsMax: 2 } });
  const watch = await opened.client.watch({ key: "a" });
  const idle = socketOf(opened).resume();
  await expect.poll(() => opened.server.connections).toBe(2);
  expect(
    await Promise.all([statusOf(sessionOf(opened), "Put", encoded("Put", { key: Buffer.from("a") })), closed(idle)]),
  ).toContain("0");
  expect((await watch.next()).events).toHaveLength(1);
});

it("a short message, and the start of the next one, do not keep the buffer of a long message", () => {
  const splitter = new FrameSplitter(2 ** 21);
  const [long, short] = [2 ** 20, 10].map((length) => framed(Buffer.alloc(length)));
  const [, second] = splitter.push(Buffer.concat([long!, short!, short!.subarray(0, 1)]));
  const [third] = splitter.push(short!.subarray(1));
  // Node.js pads its pool for alignment, so it is larger than `Buffer.poolSize`.
  const poolBytes = Buffer.allocUnsafe(1).buffer.byteLength;
  for (const message of [second!, third!]) expect(message.buffer.byteLength).toBeLessThanOrEqual(poolBytes);
});

/** Starts a server that requires clients to sign in, with a client that is signed in as root. */
async function closedServer(options: Parameters<typeof openServer>[0] = {}) {
  const opened = await openServer(options);
  const user = { name: "root", password: "secret" };
  await opened.client.call("UserAdd", user);
  await opened.client.call("UserGrantRole", { user: "root", role: "root" });
  await opened.client.call("AuthEnable");
  const signIn = () => TestClient.connect(opened.url, { user });
  return { ...opened, signIn, root: await signIn() };
}

it.each([
  ["streams that need no sign-in", 200, { ":path": "/livez" }],
  ["streams with large headers", 20, { ":path": "/livez", pad: Array(4).fill("x".repeat(3900)) }],
])("%s count, and only the client without a sign-in is disconnected for them", async (_, count, headers) => {
  const opened = await closedServer({ clientMemoryBytes: 4_000_000 });
  const stream = await opened.root.watch({ key: "a" });
  // They hold more than the other client ever does.
  for (let at = 0; at < 1000; at++) stream.send({ create_request: { key: `w${at}` } });
  for (let at = 0; at < 1000; at++) await stream.next();
  const session = sessionOf(opened);
  for (let at = 0; at < count; at++) session.request(headers, { endStream: false }).on("error", ignore).resume();
  await closed(session);
  await opened.root.put("a");
  expect((await stream.next()).events).toHaveLength(1);
});

it("the first request of a connection may exceed the allowance of strangers if it has a token", async () => {
  const opened = await closedServer({ clientMemoryBytes: 4_000_000 });
  const stream = streamOf(sessionOf(opened), "Put", opened.root.raw.headers);
  stream.resume().end(encoded("Put", { key: Buffer.from("a"), value: Buffer.alloc(1_000_000) }));
  expect(await once(stream, "trailers")).toContainEqual(expect.objectContaining({ "grpc-status": "0" }));
});

it("clients without a sign-in give way at the connection limit, also with open calls", async () => {
  const opened = await closedServer({ limits: { connectionsMax: 4 } });
  await opened.root.put("a");
  for (let count = 1; count <= 2; count++) {
    streamOf(sessionOf(opened), "Authenticate");
    await expect.poll(() => opened.metric("calls")).toBe(count);
  }
  await (await opened.signIn()).put("b");
  await opened.root.put("c");
});

it("a late request of any method, and a stream of renewals, end with the password of their user", async () => {
  const opened = await closedServer();
  const { root } = opened;
  const session = sessionOf(opened);
  const late = [...METHODS.keys()]
    .filter((method) => method !== "Authenticate")
    .map((method) => streamOf(session, method, root.raw.headers));
  const { ID } = await root.call("LeaseGrant", { TTL: 60 });
  const renewals = root.open("LeaseKeepAlive", { ID });
  await renewals.next();
  await expect.poll(() => opened.metric("calls")).toBe(late.length + 1);
  await root.call("UserChangePassword", { name: "root", password: "new" });
  await expect(renewals.next()).rejects.toThrow(/sign in again/);
  for (const stream of late) {
    const [{ "grpc-status": status }] = await once(stream.end(encoded("Put", ALL)), "response");
    expect(status).toBe("16");
  }
});

it("DATA frames of one byte take little memory while their call is paused", async () => {
  const opened = await openServer();
  const frame = (type: number, flags: number, stream: number, payload: Buffer): Buffer =>
    Buffer.concat([Buffer.of(0, 0, payload.length, type, flags, 0, 0, 0, stream), payload]);
  const headers = Object.entries({
    ...{ ":method": "POST", ":scheme": "http", ":authority": "localhost" },
    ...{ ":path": "/grpc.health.v1.Health/Watch", "content-type": "application/grpc" },
  }).flatMap(([name, value]) => [0, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)]);
  const DATA = 0;
  const HEADERS = 1;
  const SETTINGS = 4;
  const PING = 6;
  const END_HEADERS = 4;
  const bytes = Buffer.concat([
    Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
    frame(SETTINGS, 0, 0, Buffer.alloc(0)),
    frame(HEADERS, END_HEADERS, 1, Buffer.from(headers)),
    Buffer.alloc(650_000, frame(DATA, 0, 1, Buffer.of(0))),
    frame(PING, 0, 0, Buffer.from("all read")),
  ]);
  await opened.client.put("before", "1");
  const before = usedBytes();
  let answer = "";
  const socket = socketOf(opened).on("data", (chunk) => (answer += chunk));
  socket.write(bytes);
  await expect.poll(() => answer).toContain("all read");
  expect(usedBytes() - before).toBeLessThan(3e6);
  socket.destroy();
  await expectUnharmed(opened);
});

it.each([
  ["a malformed chunk", "zz\r\n"],
  ["a malformed request", "0\r\n\r\ngarbage\r\n\r\n"],
  ["the end of the connection", ""],
])("a submitted write of HTTP/1.1 gets no error if %s follows it", async (_, garbage) => {
  const opened = await openServer();
  const socket = socketOf(opened);
  const submit = vi.spyOn(opened.replica, "submit");
  opened.replica.hold();
  socket.write(
    'POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\ne\r\n{"key":"YQ=="}\r\n',
  );
  await waitUntil(() => submit.mock.calls.length > 0);
  expect(await text(socket.end(garbage))).toBe("");
  opened.replica.release();
  await expectUnharmed(opened);
});

it.each([
  ["an invalid method", 400, "garbage"],
  ["too large headers", 431, `GET /livez HTTP/1.1\r\nHost: ${"x".repeat(20_000)}`],
])("a request of HTTP/1.1 with %s gets the status %i", async (_, status, request) => {
  expect(await text(socketOf(await openServer()).end(`${request}\r\n\r\n`))).toContain(`HTTP/1.1 ${status} `);
});
