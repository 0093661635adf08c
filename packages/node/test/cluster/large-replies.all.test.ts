// A server needs additional memory to convert a reply. These tests send the replies that grow most in that conversion through
// each client interface.
import { once } from "node:events";
import { RespClient } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it } from "vitest";
import { WebSocket } from "ws";

type Words = readonly string[];

const TEST_MS = 120_000;
const repeated = <Item>(count: number, item: Item): Item[] => new Array(count).fill(item);

/**
 * The read commands under test, by a description of their replies. Each reply is close to the size limit for the reply to one
 * command.
 */
const READS: Readonly<Record<string, Words>> = {
  "control characters and a wide character": ["MGET", "wide", ...repeated(3, "zeros")],
  "many short binary values": ["SRANDMEMBER", "binary", "-500000"],
};

let cluster: ProcessCluster;
let client: RespClient;

beforeAll(async () => {
  const nodeFlags = ["--max-old-space-size=512"];
  cluster = await startProcessCluster({ replicas: 1, durability: "os", nodeFlags, readyMs: TEST_MS });
  client = await RespClient.connect(cluster.redisPort(0));
  await client.run("SETRANGE", "zeros", "8000000", "x");
  await client.run("EVAL", "redis.call('SET', 'wide', '\\226\\130\\172') redis.call('SADD', 'binary', '\\255')", "0");
}, TEST_MS);

/** Posts a request to the first replica, and asserts that it succeeds, is refused as too large, or has its connection closed. */
async function post(path: string, body: object): Promise<void> {
  const request = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(cluster.httpUrl(0) + path, request).catch(() => undefined);
  expect([200, 413, undefined]).toContain(response?.status);
  await response?.body?.cancel();
}

const WAYS: Readonly<Record<string, (words: Words) => Promise<void>>> = {
  "one HTTP request": (words) => post("/v1/commands", { words }),
  "an HTTP request with many commands": (words) => post("/v1/commands", { commands: repeated(14, { words }) }),
  async "an HTTP request whose first read waits for an expiry"(words) {
    // One of the keys expires in each millisecond.
    await client.run("EVAL", "for i = 1, 20000 do redis.call('SET', i, 1, 'PX', i) end", "0");
    const first = { words: ["EXISTS", ...Array.from({ length: 20_000 }, (_, at) => String(at))] };
    await post("/v1/commands", { commands: [first, ...repeated(60, { words })] });
  },
  // biome-ignore lint/suspicious/noThenProperty: the field of the API
  "an HTTP transaction": (words) => post("/v1/txn", { then: [words] }),
  async "a WebSocket"(words) {
    const socket = new WebSocket(`ws://127.0.0.1:${cluster.httpPort(0)}/v1/ws`, { maxPayload: 0 });
    await once(socket, "open");
    socket.send(JSON.stringify({ id: 1, kind: "command", words }));
    await Promise.race([once(socket, "message"), once(socket, "close")]);
    socket.terminate();
  },
};

it.each(Object.keys(WAYS).flatMap((way) => Object.keys(READS).map((read) => [read, way] as const)))(
  "a replica with a heap of 512 MB survives a reply with %s to %s",
  async (read, way) => {
    await WAYS[way]!(READS[read]!);
    expect(await client.run("SET", "later", "1")).toBe("OK");
  },
  TEST_MS,
);
