// Clients that break the protocol or its limits. Each test ends with a request of another client, and with no memory held.
import { once } from "node:events";
import { type ClientHttp2Session, connect, constants } from "node:http2";
import { connect as connectTcp, type Socket } from "node:net";
import { atEnd, scaled } from "@quorate/test-kit";
import fc from "fast-check";
import { expect, it } from "vitest";
import { frameHead } from "../../src/wire/frames.ts";
import { METHODS } from "../../src/wire/schema.ts";
import { EVERYTHING } from "../client.ts";
import { putsOf } from "../model.ts";
import { openServer } from "./open-server.ts";

type Opened = Awaited<ReturnType<typeof openServer>>;

const ignore = (): void => {};
const framed = (bytes: Uint8Array): Buffer => Buffer.concat([frameHead(bytes.length), bytes]);
const encoded = (method: string, request: object): Buffer =>
  framed(METHODS.get(method)!.request.encode(request).finish());
const ALL = { key: Buffer.from("\0"), rangeEnd: Buffer.from("\0") };

function sessionOf({ url }: Opened): ClientHttp2Session {
  const session = connect(url, { maxSessionMemory: 1000 }).on("error", ignore);
  atEnd(() => session.destroy());
  return session;
}

const streamOf = (session: ClientHttp2Session, method: string) =>
  session
    .request({ ":method": "POST", ":path": METHODS.get(method)?.path ?? method, "content-type": "application/grpc" })
    .on("error", ignore);

/** Resolves with the status, or when the stream has closed without one. */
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
  await expect.poll(() => Promise.all(["calls", "watchers", "held_bytes"].map(metric))).toEqual([0, 0, 0]);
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
  const { responses } = opened.client.raw.open("Watch", { createRequest: { ...ALL, filters: Array(10_000).fill(0) } });
  await expect(responses.next()).rejects.toMatchObject({ message: refusal });
  for (const body of [`{"compare":[${Array(20_000).fill("{}")}]}`, `{"a":${"[".repeat(20_000)}`]) {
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
    fc.asyncProperty(fc.constantFrom(...methods), message, async (method, bytes) => {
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
])("a client with many %s is disconnected at the limit of memory, and no other is", async (_, open) => {
  const opened = await openServer({ limits: { heldBytesMax: 4_000_000 } });
  await Promise.all(putsOf("k", 200, "x".repeat(1000)).map(opened.run));
  const [watch, session] = [await opened.client.watch({ key: "after" }), sessionOf(opened)];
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

it("a client that sends renewals and reads no response is no longer read", async () => {
  const opened = await openServer();
  const stream = streamOf(sessionOf(opened), "LeaseKeepAlive");
  stream.write(Buffer.concat(Array(100_000).fill(encoded("LeaseKeepAlive", { ID: 7 }))));
  await once(stream, "response");
  for (let count = 0; count < 100; count++) await opened.client.put("a");
  const renewed = opened.replica.submissions.reduce((sum, { words }) => sum + words.length, 0);
  expect([renewed < 20_000, (await opened.metric("held_bytes")) < 3_000_000]).toEqual([true, true]);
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

it("at the limit of connections, a new one replaces an idle one, and never one with a call", async () => {
  const opened = await openServer({ limits: { connectionsMax: 2 } });
  const watch = await opened.client.watch({ key: "a" });
  const idle = socketOf(opened).resume();
  await expect.poll(() => opened.server.connections).toBe(2);
  expect(
    await Promise.all([statusOf(sessionOf(opened), "Put", encoded("Put", { key: Buffer.from("a") })), closed(idle)]),
  ).toContain("0");
  expect((await watch.next()).events).toHaveLength(1);
});
