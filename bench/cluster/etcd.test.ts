// Tests the etcd client of `npm run bench -- failover` with a scripted server, and with etcd if it is installed.
import { once } from "node:events";
import { createServer, type Http2Server, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo, Socket } from "node:net";
import { atScale, waitUntil } from "@quorate/test-kit";
import { afterEach, describe, expect, it } from "vitest";
import { etcdVersion, startEtcd } from "./etcd.ts";
import { bytesField, bytesOf, etcd, numberOf } from "./load/etcd.ts";
import type { Target } from "./load/messages.ts";
import { onLoopback } from "./network.ts";

let server: Http2Server | undefined;

afterEach(() => {
  server?.close();
  server = undefined;
});

/**
 * What a test has observed: the gRPC calls and the connections that the fake etcd server received, and the events that the client
 * under test reported.
 */
interface Session {
  readonly calls: { readonly stream: ServerHttp2Stream; readonly path: unknown; readonly message: string }[];
  readonly sockets: Socket[];
  readonly events: (string | readonly [number, string | undefined])[];
}

/**
 * Sends these writes from the benchmark's etcd client to a fake server, which answers only when the test tells it to. Returns an
 * object that collects the calls which the server receives, and the events which the client reports.
 */
async function talk(writes: readonly number[]): Promise<Session> {
  const session: Session = { calls: [], sockets: [], events: [] };
  server = createServer();
  server.on("connection", (socket: Socket) => session.sockets.push(socket));
  server.on("stream", async (stream: ServerHttp2Stream, headers) => {
    const parts: Buffer[] = [];
    stream.on("error", () => {});
    for await (const part of stream) parts.push(part as Buffer);
    session.calls.push({ stream, path: headers[":path"], message: Buffer.concat(parts).toString("latin1") });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const line = etcd.line(targetAt(port), {
    opened: () => session.events.push("opened"),
    answered: (number, refusal) => session.events.push([number, refusal]),
    ended: (why) => session.events.push(why),
  });
  await waitUntil(() => session.events.includes("opened"));
  for (const number of writes) line.write(number, `key${number}`, "value");
  await waitUntil(() => session.calls.length === writes.length);
  return session;
}

function targetAt(port: number): Target {
  const address = { host: "127.0.0.1", port };
  return { redis: address, http: address };
}

function acknowledge(stream: ServerHttp2Stream): void {
  stream.respond({ ":status": 200 }, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.end(Buffer.alloc(5));
}

describe("a connection to etcd", () => {
  it("sends each write as a call with length, key and value", async () => {
    const { calls } = await talk([1]);
    expect(calls[0]?.path).toBe("/etcdserverpb.KV/Put");
    expect(calls[0]?.message).toBe("\0\0\0\0\x0d\x0a\x04key1\x12\x05value");
  });

  it("matches answers to writes in any order", async () => {
    const { calls, events } = await talk([1, 2, 3]);
    for (const place of [2, 0, 1]) {
      const before = events.length;
      acknowledge(calls[place]!.stream);
      await waitUntil(() => events.length > before);
    }
    const order = [2, 0, 1].map((place) => Number(/key(\d)/.exec(calls[place]!.message)?.[1]));
    expect(events.slice(1)).toEqual(order.map((number) => [number, undefined]));
  });

  it("reports a refusal in the headers, and an answer without a status as an error", async () => {
    const { calls, events } = await talk([1, 2]);
    const why = "etcdserver: request timed out";
    calls[0]?.stream.respond({ ":status": 200, "grpc-status": "14", "grpc-message": why }, { endStream: true });
    await waitUntil(() => events.length === 2);
    calls[1]?.stream.respond({ ":status": 200 });
    calls[1]?.stream.end(Buffer.alloc(5));
    await waitUntil(() => events.length === 3);
    expect(events.slice(1)).toEqual([
      [1, why],
      [2, "status undefined"],
    ]);
  });

  it.each([
    ["closed", (socket: Socket) => socket.destroy()],
    ["ECONNRESET", (socket: Socket) => socket.resetAndDestroy()],
  ])("reports once that the connection is %s, not for every call", async (why, end) => {
    const { sockets, events } = await talk([1, 2, 3]);
    for (const socket of sockets) end(socket);
    await waitUntil(() => events.length > 1);
    // Further events would come before the server has closed.
    await new Promise((resolve) => server?.close(resolve));
    expect(events.slice(1)).toEqual([why]);
  });
});

describe("protobuf", () => {
  it("writes and reads fields of every length, and skips other fields", () => {
    for (const length of [0, 1, 127, 128, 16_383, 16_384]) {
      const content = Buffer.alloc(length, 7);
      const message = Buffer.concat([bytesField(1, "other"), bytesField(20, content), Buffer.from([0x18, 0x96, 0x01])]);
      expect(bytesOf(message, 20)).toEqual([content]);
      expect(numberOf(message, 3)).toBe(150n);
      expect(numberOf(message, 4)).toBe(0n);
    }
  });

  it("rejects a truncated message", () => {
    expect(() => bytesOf(Buffer.from([0x0a, 0x05, 0x61]), 1)).toThrow("ends amid a field");
    expect(() => numberOf(Buffer.from([0x08, 0x80]), 1)).toThrow("ends amid a number");
  });
});

const isInstalled = etcdVersion() !== undefined;
if (!isInstalled) process.stderr.write("SKIPPED: etcd is not installed (Debian package etcd-server)\n");

describe.runIf(isInstalled && atScale("all"))("a real etcd", () => {
  it("returns acknowledged writes through every member, and reports its leader", async () => {
    const place = await onLoopback(3);
    const members = await startEtcd(place);
    try {
      const events: (number | string)[] = [];
      const keys = Array.from({ length: 300 }, (_, number) => `key${number}`);
      const line = etcd.line(place.members[0]!, {
        opened: () => events.push("opened"),
        answered: (number, refusal) => events.push(refusal ?? number),
        ended: (why) => events.push(why),
      });
      await waitUntil(() => events.includes("opened"));
      for (const [number, key] of keys.entries()) line.write(number, key, `value${number}`);
      await waitUntil(() => events.length > keys.length);
      expect(new Set(events)).toEqual(new Set(["opened", ...keys.keys()]));
      for (const member of place.members) {
        const reader = etcd.reader(member);
        expect(await reader.read([...keys, "absent"])).toEqual([...keys.map((_, number) => `value${number}`), null]);
        reader.close();
      }
      line.close();
      const leader = (await etcd.leader?.(place.members)) ?? -1;
      expect([0, 1, 2]).toContain(leader);
      await members.kill(leader);
      // The old leader is reported until the others notice its end; `leader` then waits for a new one.
      const next = async (): Promise<number> => (await etcd.leader?.(place.members)) ?? -1;
      const [one, other] = [0, 1, 2].filter((index) => index !== leader);
      expect([one, other]).toContain(await next());
    } finally {
      await members.close();
    }
  });
});
