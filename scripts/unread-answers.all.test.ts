// Sends the shortest answers of each server to clients that read none, and compares the heap with the account. A short write takes
// many times its bytes, so an account that counted only bytes would let such clients exhaust the heap.
import { once } from "node:events";
import type { Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { atEnd, pause, RespClient, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import {
  grpcMessage,
  HOST,
  h2Frame,
  h2Headers,
  join,
  KIB,
  times,
  wsFrame,
  wsJson,
} from "../packages/node/test/overload/wire.ts";
import { PROCESS_MEMORY } from "../packages/server/src/gate/measured-memory.ts";
import { EtcdClient } from "../services/etcd/src/wire/client.ts";
import { type AllServers, open, openAllServers, openWebSocket, request, TOKEN } from "./testing/all-servers.ts";

const CLIENTS = 40;
const ANSWERS = 1200;
/** No account counts an idle connection. */
const UNCOUNTED_BYTES = CLIENTS * 32 * KIB;
/** The other memory that the replica may free between two measurements. It matters only if the account has no reserve. */
const NOISE_BYTES = 2048 * KIB;
const SIGN_IN = `AUTH ${TOKEN}\r\n`;

interface Setting extends AllServers {
  readonly admin: RespClient;
  readonly etcd: EtcdClient;
}

interface Case {
  open(setting: Setting): Promise<Socket>;
  /** Whether the server joins its answers, so that the account has their exact size instead of an estimate for each write. */
  readonly isExact?: boolean;
  /** The request that each client repeats, or an action that causes an event for all clients. */
  readonly cause: string | Buffer | ((setting: Setting) => Promise<unknown>);
}

async function exchange(socket: Socket, bytes: string | Buffer): Promise<Socket> {
  await Promise.all([once(socket, "data"), socket.write(bytes)]);
  return socket;
}

const redis =
  (port: string, first = "") =>
  async ({ portOf }: Setting) => {
    const socket = await open(portOf(port), SIGN_IN);
    return first === "" ? socket : await exchange(socket, first);
  };
const webSocket =
  (path: string, first?: Buffer) =>
  async ({ portOf }: Setting) => {
    const socket = await openWebSocket(portOf("http"), path);
    return first === undefined ? socket : await exchange(socket, first);
  };
const publish = ({ admin }: Setting) => admin.run("PUBLISH", "a", "");
const set = ({ admin }: Setting) => admin.run("SET", "a", "");
const put = ({ etcd }: Setting) => etcd.call("Put", { key: Buffer.from("a") });

async function grpcWatch({ etcd, portOf }: Setting): Promise<Socket> {
  const socket = await open(portOf("etcd"), join("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", h2Frame(4, 0, 0)));
  const headers = h2Frame(1, 4, 1, h2Headers("Watch/Watch", etcd.headers));
  socket.write(join(h2Frame(4, 1, 0), headers, h2Frame(0, 0, 1, grpcMessage(Buffer.of(10, 1, 97)))));
  return socket;
}

const CASES: Readonly<Record<string, Case>> = {
  "replies of Redis": { open: redis("redis"), cause: "PING\r\n" },
  "pipelined replies of Redis": { open: redis("redis"), cause: "PING\r\n".repeat(16) },
  "messages of Redis": { open: redis("redis", "SUBSCRIBE a\r\n"), cause: publish },
  "replies of the proxy": { open: redis("proxy"), cause: "PING\r\n" },
  "pipelined replies of the proxy": { open: redis("proxy"), cause: "PING\r\n".repeat(16) },
  "messages of the proxy": { open: redis("proxy", "SUBSCRIBE a\r\n"), cause: publish },
  "replies in a tunnel": {
    open: webSocket("/v1/tunnels/redis", wsFrame(0x82, SIGN_IN)),
    cause: wsFrame(0x82, "PING\r\n"),
  },
  "answers of /v1/ws": {
    open: webSocket("/v1/ws"),
    cause: wsJson({ id: 1, kind: "command", stale: true, words: ["GET", "a"] }),
  },
  "events of /v1/ws": { open: webSocket("/v1/ws", wsJson({ id: 1, kind: "watch" })), cause: set },
  "answers of /eth": { open: webSocket("/eth"), cause: wsJson({ id: 1, method: "eth_accounts" }) },
  "events of /v1/watch": { open: ({ portOf }) => open(portOf("http"), request("GET /v1/watch", "")), cause: set },
  "events of etcd's gateway": {
    open: ({ etcd, portOf }) =>
      open(
        portOf("etcd"),
        request("POST /v3/watch", '{"create_request":{"key":"YQ=="}}', `Authorization: ${etcd.headers["token"]}`),
      ),
    cause: put,
  },
  "events of gRPC": { open: grpcWatch, cause: put, isExact: true },
};

/** Fills the system's buffers for a client that has stopped reading, so that further output waits in the process. */
async function fillBuffers(serverEnd: Socket): Promise<void> {
  const bytes = Buffer.alloc(16 * KIB);
  // The system still takes some bytes when it has delayed an acknowledgement or has enlarged a buffer.
  while (serverEnd.writableLength === 0) {
    while (serverEnd.writableLength === 0) serverEnd.write(bytes);
    await pause(250);
  }
}

async function usedBytes(): Promise<number> {
  // The memory of a buffer is freed some time after the collection that has found it.
  for (let at = 0; at < 3; at++) {
    PROCESS_MEMORY.collectGarbage();
    await pause(10);
  }
  const { arrayBuffers, heapUsed } = process.memoryUsage();
  return arrayBuffers + heapUsed;
}

it.each(Object.entries(CASES))(
  "the account includes the memory of unread %s",
  async (name, { cause, isExact, open }) => {
    const servers = await openAllServers();
    const admin = await RespClient.connect(servers.portOf("redis"));
    await admin.run("AUTH", TOKEN);
    const url = `http://${HOST}:${servers.portOf("etcd")}`;
    const etcd = await EtcdClient.connect({ url, user: { name: "root", password: TOKEN } });
    atEnd(() => etcd.close());
    const setting = { ...servers, admin, etcd };
    const account = name.includes("proxy") ? servers.proxy.memory : servers.replica.connections.gate.memory;
    // This client reads, and stays. So the servers keep what all watches and subscribers share.
    await open(setting);
    const clients = await Promise.all(times(CLIENTS, () => open(setting)));
    await Promise.all(clients.map((client) => fillBuffers(servers.serverEndOf(client.pause()))));
    const before = account.bytes;
    for (let at = 0; at < ANSWERS; at++) {
      if (typeof cause === "function") await cause(setting);
      else for (const client of clients) client.write(cause);
      // Servers join the answers of one turn into one write.
      await nextTurn();
      await nextTurn();
    }
    const withAnswers = { used: await usedBytes(), counted: account.bytes };
    expect(withAnswers.counted - before, "the growth of the account").toBeGreaterThan(CLIENTS * ANSWERS);
    const ends = clients.map(servers.serverEndOf);
    for (const client of clients) client.destroy();
    await waitUntil(() => ends.every(({ closed }) => closed), "the end of the connections");
    ends.length = 0;
    const freed = { used: withAnswers.used - (await usedBytes()), counted: withAnswers.counted - account.bytes };
    expect(freed.used).toBeLessThan(freed.counted + UNCOUNTED_BYTES + (isExact ? NOISE_BYTES : 0));
  },
);
