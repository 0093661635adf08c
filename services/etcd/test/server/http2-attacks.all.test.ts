// The attacks that have harmed other servers of HTTP/2. Another user writes and reads during each attack and after it, and no
// memory stays in the account.
import { connect, Socket } from "node:net";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { afterEach, beforeAll, expect, it, vi } from "vitest";
import { encodeHeaders } from "../../src/http2/hpack.ts";
import { CALL_BYTES, Call } from "../../src/server/call.ts";
import { Grpc } from "../../src/server/grpc.ts";
import { frameHead } from "../../src/wire/frames.ts";
import { METHODS } from "../../src/wire/schema.ts";
import { TestClient } from "../client.ts";
import {
  bodyIn,
  data,
  errorsIn,
  field,
  frame,
  framesIn,
  HANDSHAKE,
  headers,
  initialWindow,
  join,
  lastData,
  NEWEST_ENTRY,
  OPEN_WINDOWS,
  type Part,
  PING,
  POST,
  type RawFrame,
  repeat,
  reset,
  streams,
  tableField,
  uint32,
  WINDOW_MAX,
  windowUpdate,
} from "../http2/raw-frames.ts";
import { TestHost } from "../http2/test-host.ts";
import { openServer, WITHOUT_TABLE } from "./open-server.ts";

const MEMORY_BYTES = 16_000_000;
const LARGE_BYTES = 500_000;
const LAST_PING = "all read";

let opened: Awaited<ReturnType<typeof openServer>>;
let other: TestClient;
/** The header with which an attacker is a user instead of a stranger. */
let token: Buffer;
const attackers: Attacker[] = [];

const gate = () => opened.replica.connections.gate;

class Attacker {
  readonly socket = connect(Number(new URL(opened.url).port), "127.0.0.1").on("error", () => {});
  readonly #overloadsBefore = gate().lastOverload?.total;
  #received = join();

  constructor() {
    attackers.push(this);
    this.socket.on("data", (bytes: Buffer) => (this.#received = join(this.#received, bytes))).write(HANDSHAKE);
  }

  /** Why the gate has closed a connection since this one began. */
  get overload(): string | undefined {
    const last = gate().lastOverload;
    return last?.total === this.#overloadsBefore ? undefined : last?.reason;
  }

  get frames(): RawFrame[] {
    return framesIn(this.#received);
  }

  /** Resolves with the different errors so far, when the server has read the frames or has closed the connection. */
  async send(...parts: readonly Part[]): Promise<string[]> {
    const start = this.#received.length;
    this.socket.write(join(...parts, frame("PING", 0, 0, LAST_PING)));
    await waitUntil(() => this.socket.destroyed || this.#received.includes(LAST_PING, start));
    return [...new Set(errorsIn(this.frames))];
  }

  /** Signs in with stream 1. */
  async signIn(): Promise<this> {
    await this.send(call(1, "Range", { key: join("none") }));
    await waitUntil(() => bodyIn(this.frames).length > 0);
    this.#received = join();
    return this;
  }
}

const get = (path: string): Buffer => encodeHeaders({ ":method": "GET", ":scheme": "http", ":path": path });
const grpc = (path: string): Buffer =>
  encodeHeaders({ ":method": "POST", ":scheme": "http", ":path": path, "content-type": "application/grpc" });
const HEALTH_WATCH = grpc("/grpc.health.v1.Health/Watch");

function call(id: number, method: string, message: object): Buffer {
  const { path, request } = METHODS.get(method)!;
  const bytes = request.encode(message).finish();
  return join(headers(id, grpc(path), token), lastData(id, frameHead(bytes.length), bytes));
}

async function expectOtherServed(): Promise<void> {
  const revision = await other.put("other");
  expect((await other.call("Range", { key: "other" })).kvs).toMatchObject([{ mod_revision: String(revision) }]);
}

async function besideOther<Result>(attack: Promise<Result>): Promise<Result> {
  return (await Promise.all([attack, expectOtherServed()]))[0];
}

beforeAll(async () => {
  opened = await openServer({ clientMemoryBytes: MEMORY_BYTES });
  await opened.client.put("large", "x".repeat(LARGE_BYTES));
  const signIn = async (name: string): Promise<TestClient> => {
    await opened.run(`USER.SET ${name} PASSWORD secret +@all ~*`);
    return await TestClient.connect(opened.url, { user: { name, password: "secret" } }, WITHOUT_TABLE);
  };
  other = await signIn("ann");
  token = encodeHeaders((await signIn("eve")).raw.headers);
});

afterEach(async () => {
  opened.replica.release();
  await expectOtherServed();
  for (const { socket } of attackers.splice(0)) socket.destroy();
  await waitUntil(async () => gate().memory.bytes === 0 && (await opened.metric("calls")) === 0, "an empty account");
});

const UNFINISHED = frame("HEADERS", 0, 1, POST);
const LARGE_ENTRY = tableField("pad", "x".repeat(4000));

it.each<[string, string, () => Buffer]>([
  [
    "CONTINUATION without an end",
    "GOAWAY ENHANCE_YOUR_CALM",
    () => join(UNFINISHED, repeat(frame("CONTINUATION", 0, 1, LARGE_ENTRY), 9)),
  ],
  [
    "empty CONTINUATION without an end",
    "GOAWAY ENHANCE_YOUR_CALM",
    () => join(UNFINISHED, repeat(frame("CONTINUATION", 0, 1), 4000)),
  ],
  ["thousands of empty fields", "RST_STREAM ENHANCE_YOUR_CALM", () => headers(1, POST, repeat(field("", ""), 5000))],
  ["one empty field", "RST_STREAM PROTOCOL_ERROR", () => headers(1, POST, field("", ""))],
  [
    "a block that names 48 MB of the table",
    "RST_STREAM ENHANCE_YOUR_CALM",
    () => headers(1, POST, LARGE_ENTRY, repeat(NEWEST_ENTRY, 12_000)),
  ],
  ["a line break in a field", "RST_STREAM PROTOCOL_ERROR", () => headers(1, HEALTH_WATCH, field("a", "b\r\ntoken: c"))],
  [
    "a wrong length of a body",
    "RST_STREAM PROTOCOL_ERROR",
    () => join(headers(1, HEALTH_WATCH, field("content-length", "4")), data(1, frameHead(0))),
  ],
  ["a wrong length of a frame", "GOAWAY FRAME_SIZE_ERROR", () => frame("WINDOW_UPDATE", 0, 0, 1)],
  [
    "data beyond a window",
    "RST_STREAM FLOW_CONTROL_ERROR",
    () => join(headers(1, HEALTH_WATCH), repeat(data(1, Buffer.alloc(1024)), 64)),
  ],
])("a stranger that sends %s gets %s", async (_, error, bytes) => {
  expect(await besideOther(new Attacker().send(bytes()))).toEqual([error]);
});

it("a large entry of the table counts for each stream that names it", async () => {
  const attacker = new Attacker();
  const named = streams(80, (id) => headers(id, get("/livez"), repeat(NEWEST_ENTRY, 4)), 3);
  await besideOther(attacker.send(headers(1, get("/livez"), LARGE_ENTRY), named));
  expect([attacker.overload, attacker.socket.destroyed]).toEqual(["strangers", true]);
});

const RESETS = [
  ["the client resets", reset],
  ["the client makes the server reset", (id: number) => windowUpdate(id, 0)],
] as const;

it.each(RESETS)("writes that %s count until their handlers end", async (_, end) => {
  const attacker = await new Attacker().signIn();
  const submit = vi.spyOn(opened.replica, "submit");
  atEnd(() => submit.mockRestore());
  opened.replica.hold();
  await attacker.send(streams(100, (id) => call(id, "Put", { key: join("a") }), 3));
  // A call that is reset while it waits for its turn never reaches its handler.
  await waitUntil(() => submit.mock.calls.length === 100);
  await attacker.send(streams(100, end, 3));
  expect(await opened.metric("calls")).toBe(100);
  expect(gate().memory.bytes).toBeGreaterThan(100 * CALL_BYTES);
});

it.each(RESETS)("a waiting read that %s is cancelled, and counts until the replica drops it", async (_, end) => {
  const attacker = await new Attacker().signIn();
  const read = vi.spyOn(opened.replica, "read");
  atEnd(() => read.mockRestore());
  opened.replica.hold();
  const range = { key: join("a") };
  await attacker.send(call(3, "Range", range), call(5, "Range", range));
  await attacker.send(call(7, "Txn", { success: [{ requestRange: range }] }));
  await attacker.send(end(3), end(7));
  expect(read.mock.calls.map(([, , , origin]) => origin?.isClosed)).toEqual([true, false, true]);
  expect(await opened.metric("calls")).toBe(3);
});

it("a reset cancels a serializable read that waits behind other work", async () => {
  const attacker = await new Attacker().signIn();
  const add = vi.spyOn(opened.replica.connections.work, "add").mockImplementationOnce(() => {});
  const read = vi.spyOn(opened.replica, "readStale");
  atEnd(() => vi.restoreAllMocks());
  await attacker.send(call(3, "Range", { key: join("a"), serializable: true }));
  await attacker.send(reset(3));
  read.mockClear();
  expect([add.mock.calls[0]![0].next().done, read.mock.calls]).toEqual([true, []]);
});

it.each([
  ["calls", grpc(METHODS.get("Range")!.path)],
  ["requests for metrics", get("/metrics")],
])("a stranger's %s count while their tokens are checked, even after a reset", async (_, block) => {
  const attacker = new Attacker();
  opened.replica.hold();
  // The answers to the pings make the input look answered.
  for (let first = 1; first < 1500 && !attacker.socket.destroyed; first += 30)
    await attacker.send(streams(15, (id) => join(headers(id, block, field("token", "wrong")), reset(id)), first));
  expect(attacker.overload).toBe("strangers");
});

it.each([
  ["PING", PING],
  ["SETTINGS", frame("SETTINGS", 0, 0)],
])("a stranger that floods with %s and does not read is disconnected", async (_, bytes) => {
  const attacker = new Attacker();
  const flood = repeat(bytes, 20_000);
  // The buffers of the operating system fill first.
  for (let sent = 0; attacker.overload === undefined && sent < 100_000_000; sent += flood.length)
    await besideOther(new Promise((resolve) => attacker.socket.pause().write(flood, resolve)));
  expect(attacker.overload).toBe("strangers");
});

it.each([
  ["empty DATA", data(3), []],
  ["PRIORITY", frame("PRIORITY", 0, 3, uint32(5), 0), []],
  ["unknown frames", frame("UNKNOWN", 0, 0), []],
  ["changes of the initial window", join(initialWindow(1), initialWindow(0)), ["GOAWAY ENHANCE_YOUR_CALM"]],
])("a flood of %s beside 1,000 streams takes no further memory", async (_, bytes, errors) => {
  const attacker = await new Attacker().signIn();
  await attacker.send(
    initialWindow(0),
    streams(1000, (id) => headers(id, get("/livez")), 3),
  );
  const before = gate().memory.bytes;
  expect(await besideOther(attacker.send(repeat(bytes, 30_000)))).toEqual(errors);
  await waitUntil(() => gate().memory.bytes <= before);
});

it("a response counts in full while a window of one byte lets it out", async () => {
  const attacker = await new Attacker().signIn();
  await attacker.send(initialWindow(1), call(3, "Range", { key: join("large") }));
  for (let length = 1; length < 10; length++) {
    await waitUntil(() => bodyIn(attacker.frames).length === length);
    expect(gate().memory.bytes).toBeGreaterThan(LARGE_BYTES);
    await besideOther(attacker.send(windowUpdate(3, 1)));
  }
});

it.each([
  ["windows of one byte", initialWindow(1)],
  ["open windows and a full socket", OPEN_WINDOWS],
])("a user that asks for large responses with %s is disconnected", async (_, windows) => {
  const attacker = await new Attacker().signIn();
  attacker.socket.pause().write(windows);
  for (let first = 3; attacker.overload === undefined && first < 1000; first += 8) {
    attacker.socket.write(streams(4, (id) => call(id, "Range", { key: join("large") }), first));
    await expectOtherServed();
    expect(gate().memory.bytes).toBeLessThanOrEqual(MEMORY_BYTES);
  }
  expect(attacker.overload).toBe("memory");
});

it("a client that keeps its socket open after an error is disconnected", async () => {
  const attacker = new Attacker();
  attacker.socket.allowHalfOpen = true;
  attacker.socket.write(data(0));
  // Only a write shows that the other side has closed.
  await waitUntil(() => {
    attacker.socket.write(PING);
    return attacker.socket.destroyed;
  });
  expect([errorsIn(attacker.frames), attacker.overload]).toEqual([["GOAWAY PROTOCOL_ERROR"], undefined]);
});

/** The hash that a `Map` of V8 has for an integer. */
function hashOf(integer: number): number {
  const first = ~integer + (integer << 15);
  const second = Math.imul(first ^ (first >>> 12), 5);
  const third = Math.imul(second ^ (second >>> 4), 2057);
  return third ^ (third >>> 16);
}

/** Opens 8,000 streams with chosen IDs, and returns the least CPU time of several floods on the first stream. */
function costOfFlood(isChosen: (id: number) => boolean): number {
  const ids: number[] = [];
  for (let id = 1; ids.length < 8000; id += 2) if (isChosen(id)) ids.push(id);
  const host = new TestHost();
  host.send(HANDSHAKE, Buffer.concat(ids.map((id) => headers(id, POST))));
  const costs = Array.from({ length: 4 }, () => {
    const before = process.cpuUsage();
    expect(errorsIn(host.exchange(repeat(data(ids[0]!), 40_000)))).toEqual([]);
    const { system, user } = process.cpuUsage(before);
    return system + user;
  });
  return Math.min(...costs);
}

it("stream IDs with the same hash do not multiply the work for a frame", () => {
  const usual = costOfFlood(() => true);
  expect(costOfFlood((id) => (hashOf(id) & 4095) === 0)).toBeLessThan(10 * usual);
});

/** Counts work, and remembers the most that one iteration of the event loop has had. */
class WorkMeter {
  total = 0;
  mostAtOnce = 0;
  #atOnce = 0;

  add(amount: number): void {
    if (this.#atOnce === 0) setImmediate(() => (this.#atOnce = 0));
    this.total += amount;
    this.#atOnce += amount;
    this.mostAtOnce = Math.max(this.mostAtOnce, this.#atOnce);
  }
}

it("requests that wait behind unread responses take turns when one frame releases them all", async () => {
  const calls = 30;
  const requests = 3000;
  const attacker = await new Attacker().signIn();
  const { path, request } = METHODS.get("Watch")!;
  const create = request.encode({ createRequest: { key: join("watched") } }).finish();
  const watch = (id: number): Buffer =>
    join(headers(id, grpc(path), token), data(id, frameHead(create.length), create));
  await attacker.send(OPEN_WINDOWS, initialWindow(0), streams(calls, watch, 3));
  await waitUntil(async () => (await opened.metric("watchers")) === calls);
  await other.put("watched", "x".repeat(66_000));
  await waitUntil(
    async () => (await opened.metric("watch_lag_revisions")) === 0 && gate().memory.bytes > calls * 66_000,
  );
  await attacker.send(streams(calls, (id) => data(id, repeat(frameHead(0), requests)), 3));
  const meter = new WorkMeter();
  const { take } = Call.prototype;
  atEnd(() => void (Call.prototype.take = take));
  Call.prototype.take = function <Request>(this: Call) {
    meter.add(1);
    return take.call(this) as Request;
  };
  await attacker.send(initialWindow(1_000_000));
  await waitUntil(() => meter.total === calls * requests);
  expect(meter.mostAtOnce).toBeLessThan(meter.total / 2);
});

it("the server encodes no further response for a client that the gate has closed", async () => {
  const attacker = await new Attacker().signIn();
  await other.put("kept", "x".repeat(LARGE_BYTES));
  opened.replica.hold();
  const put = { key: join("kept"), ignoreValue: true, prevKv: true };
  await attacker.send(
    initialWindow(0),
    streams(60, (id) => call(id, "Put", put), 3),
  );
  const encode = vi.spyOn(Grpc.prototype, "encode");
  atEnd(() => encode.mockRestore());
  opened.replica.release();
  await waitUntil(async () => (await opened.metric("calls")) === 0);
  expect(attacker.overload).toBe("memory");
  expect(encode.mock.calls.length).toBeLessThanOrEqual(MEMORY_BYTES / LARGE_BYTES);
});

it("responses take turns even if the socket never fills", async () => {
  let fastPort: number | undefined;
  const meter = new WorkMeter();
  const { _write } = Socket.prototype;
  // A reader in this process cannot read while the server writes. The gate takes this method when it accepts the connection.
  const write = vi.spyOn(Socket.prototype, "_write").mockImplementation(function (this: Socket, bytes, encoding, done) {
    if (fastPort === undefined || this.remotePort !== fastPort) return _write.call(this, bytes, encoding, done);
    meter.add(bytes.length);
    done();
  });
  atEnd(() => write.mockRestore());
  const attacker = await new Attacker().signIn();
  await attacker.send(
    initialWindow(0),
    streams(28, (id) => call(id, "Range", { key: join("large") }), 3),
  );
  await waitUntil(() => gate().memory.bytes > 28 * LARGE_BYTES);
  fastPort = attacker.socket.localPort;
  attacker.socket.write(OPEN_WINDOWS);
  await waitUntil(() => meter.total > 28 * LARGE_BYTES);
  expect(meter.mostAtOnce).toBeLessThan(20 * LARGE_BYTES);
});

it("a request without an authority does not skip the check of its site", async () => {
  const attacker = new Attacker();
  await attacker.send(headers(1, get("/metrics"), token, field("origin", "http://example.com")));
  await waitUntil(() => bodyIn(attacker.frames).length > 0);
  expect(String(bodyIn(attacker.frames))).toContain("is not a name of this replica");
});

it("the reply of a serializable read counts before the next read runs", async () => {
  const attacker = await new Attacker().signIn();
  const waiting: Iterator<undefined, void>[] = [];
  const add = vi.spyOn(opened.replica.connections.work, "add").mockImplementation((task) => void waiting.push(task));
  atEnd(() => vi.restoreAllMocks());
  await attacker.send(streams(60, (id) => call(id, "Range", { key: join("large"), serializable: true }), 3));
  await waitUntil(() => waiting.length === 60);
  add.mockRestore();
  const read = vi.spyOn(opened.replica, "readStale");
  // A fast machine runs all of them in one turn of the queue.
  for (const task of waiting) task.next();
  expect(read.mock.calls.length).toBeLessThanOrEqual(MEMORY_BYTES / LARGE_BYTES);
  expect(attacker.overload).toBe("memory");
});

it.each([
  ["an unfinished message", join(0, 0)],
  ["a compressed message", join(1, uint32(0))],
  ["a message above the size limit", frameHead(2 ** 30)],
])("a submitted write gets its response even if %s follows it", async (key, garbage) => {
  const attacker = await new Attacker().signIn();
  const { path, request } = METHODS.get("Put")!;
  const put = request.encode({ key: join(key) }).finish();
  opened.replica.hold();
  await attacker.send(headers(3, grpc(path), token), data(3, frameHead(put.length), put));
  await attacker.send(lastData(3, garbage));
  opened.replica.release();
  expect((await other.call("Range", { key })).kvs).toHaveLength(1);
  await attacker.send();
  expect(attacker.frames.findLast(({ type }) => type === "HEADERS")?.payload).toEqual(
    encodeHeaders({ "grpc-status": "0" }),
  );
});

it("renewals that arrive together wait only once for the other backlogs of their user", async () => {
  const attacker = await new Attacker().signIn();
  const next = vi.spyOn(Call.prototype, "next");
  atEnd(() => next.mockRestore());
  await attacker.send(headers(3, grpc(METHODS.get("LeaseKeepAlive")!.path), token), data(3, frameHead(0)));
  await waitUntil(() => bodyIn(attacker.frames).length > 0);
  const responseBytes = bodyIn(attacker.frames).length;
  const nextTurn = vi.spyOn((next.mock.contexts[0] as Call).client.gated, "nextTurn");
  await attacker.send(lastData(3, repeat(frameHead(0), 250)));
  await waitUntil(() => bodyIn(attacker.frames).length === 251 * responseBytes);
  expect(nextTurn).toHaveBeenCalledTimes(1);
});

/** Makes each decoding of a request take 10 ms, and counts them. */
function slowDecoding(): WorkMeter {
  const meter = new WorkMeter();
  const { decode } = Grpc.prototype;
  atEnd(() => void (Grpc.prototype.decode = decode));
  Grpc.prototype.decode = function (this: Grpc, bytes) {
    meter.add(1);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    return decode.call(this, bytes);
  };
  return meter;
}

/** A request with only the field 15, which no method knows. */
const LONG_REQUEST = join(frameHead(2051), 8 * 15 + 2, 0x80, 16, Buffer.alloc(2048));

it.each(["Put", "Watch"])("long requests for %s take turns when one slice completes them all", async (method) => {
  const attacker = await new Attacker().signIn();
  const begin = (id: number): Buffer =>
    join(headers(id, grpc(METHODS.get(method)!.path), token), data(id, LONG_REQUEST.subarray(0, -1)));
  await attacker.send(streams(20, begin, 3));
  const meter = slowDecoding();
  await attacker.send(streams(20, (id) => lastData(id, 0), 3));
  await waitUntil(() => meter.total === 20);
  expect(meter.mostAtOnce).toBeLessThan(10);
});

it("long renewals take turns even if they wait together", async () => {
  const attacker = await new Attacker().signIn();
  opened.replica.hold();
  await attacker.send(headers(3, grpc(METHODS.get("LeaseKeepAlive")!.path), token), data(3, frameHead(0)));
  await attacker.send(repeat(data(3, LONG_REQUEST), 16));
  const meter = slowDecoding();
  opened.replica.release();
  await waitUntil(() => meter.total === 16);
  expect(meter.mostAtOnce).toBeLessThan(10);
});

it("a backlog of large requests is split in turns", async () => {
  const attacker = await new Attacker().signIn();
  const { path, request } = METHODS.get("Watch")!;
  const create = request.encode({ createRequest: { key: join("large"), startRevision: 1 } }).finish();
  await attacker.send(initialWindow(0), headers(3, grpc(path), token), data(3, frameHead(create.length), create));
  await waitUntil(() => gate().memory.bytes > LARGE_BYTES);
  const size = 2 ** 19;
  const large = join(
    data(3, frameHead(size + 4), 8 * 15 + 2, 0x80, 0x80, 32),
    repeat(data(3, Buffer.alloc(size / 32)), 32),
  );
  await attacker.send(data(3, repeat(frameHead(0), 20)), repeat(large, 12));
  const decoded = slowDecoding();
  const split = new WorkMeter();
  const { onData } = Call.prototype;
  atEnd(() => void (Call.prototype.onData = onData));
  Call.prototype.onData = function (this: Call, bytes) {
    split.add(bytes.length);
    onData.call(this, bytes);
  };
  await attacker.send(OPEN_WINDOWS);
  await waitUntil(() => decoded.total === 20 + 12);
  expect(split.mostAtOnce).toBeLessThan(4 * size);
});

/** Begins a stream of requests, and resolves with its window at its first response. HAProxy may pass no later update. */
async function windowAtResponse(attacker: Attacker, method: string, message: object): Promise<number> {
  const { path, request } = METHODS.get(method)!;
  const bytes = request.encode(message).finish();
  await attacker.send(initialWindow(0), headers(3, grpc(path), token), data(3, frameHead(bytes.length), bytes));
  const responseAt = (): number => attacker.frames.findIndex(({ id, type }) => id === 3 && type === "HEADERS");
  await waitUntil(() => responseAt() >= 0);
  const updates = attacker.frames.slice(0, responseAt()).filter(({ id }) => id === 3);
  return updates.reduce((sum, { payload }) => sum + payload.readUInt32BE(), 65_535 - 5 - bytes.length);
}

it.each([
  ["Watch", { createRequest: { key: join("a") } }],
  ["LeaseKeepAlive", { ID: 7 }],
])("%s has the largest window, and is closed if its requests fill the memory", async (method, message) => {
  const attacker = await new Attacker().signIn();
  expect(await windowAtResponse(attacker, method, message)).toBe(WINDOW_MAX);
  const { request } = METHODS.get(method)!;
  const bytes = request.encode(message).finish();
  const flood = data(3, repeat(join(frameHead(bytes.length), bytes), 1000));
  await besideOther(attacker.send(repeat(flood, Math.ceil(MEMORY_BYTES / flood.length))));
  expect(attacker.overload).toBe("memory");
});

it("a stranger gets no larger window", async () => {
  const attacker = new Attacker();
  await attacker.send(headers(1, HEALTH_WATCH), data(1, frameHead(0)));
  await attacker.send(headers(3, grpc(METHODS.get("Watch")!.path)), data(3, frameHead(0)));
  await waitUntil(() => bodyIn(attacker.frames).length > 0 && errorsIn(attacker.frames).length > 0);
  expect(attacker.frames.filter(({ id, type }) => id > 0 && type === "WINDOW_UPDATE")).toEqual([]);
});
