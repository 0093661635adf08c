// One cluster of processes serves each protocol, and the proxy. The servers replace methods of Node.js's sockets, so `.ci/run` runs
// this file on several versions of Node.js. The input arrives in pieces, which a server must keep in order while it is busy.
import { setImmediate as nextTurn } from "node:timers/promises";
import { encode, RespClient } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { type ProxyProcess, startProxy } from "@quorate/test-kit/proxy";
import { beforeAll, expect, it } from "vitest";
import { TestClient } from "../../../../services/etcd/test/client.ts";

const START_MS = 300_000;
const numbersUpTo = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at + 1));
/** A value of about 200 kB that changes if any two of its pieces change places. */
const VALUE = numbersUpTo(35_000).join();

let cluster: ProcessCluster;
let proxy: ProxyProcess;
beforeAll(async () => {
  cluster = await startProcessCluster({ etcd: true });
  proxy = await startProxy(cluster);
}, START_MS);

async function* piecesOf(text: string): AsyncGenerator<Buffer> {
  for (const piece of text.match(/.{1,997}/gs)!) yield await nextTurn(Buffer.from(piece));
}

const read = async (key: string): Promise<string> => await (await fetch(`${cluster.httpUrl(2)}/v1/kv/${key}`)).text();

it.each(["replica", "proxy"])("a Redis pipeline that reaches a %s in pieces is applied in order", async (target) => {
  const client = await RespClient.connect(target === "proxy" ? proxy.port : cluster.redisPort(0));
  const parts = [...numbersUpTo(2000), VALUE];
  const pipeline = parts.map((part) => encode(["APPEND", target, part])).join("");
  for await (const piece of piecesOf(pipeline)) client.write(piece.toString());
  await client.replies(parts.length);
  expect(await read(target)).toBe(parts.join(""));
});

it("an HTTP body in many chunks is stored unchanged", async () => {
  const headers = { "content-type": "application/octet-stream" };
  const request = { method: "PUT", headers, body: piecesOf(VALUE), duplex: "half" } as unknown as RequestInit;
  expect((await fetch(`${cluster.httpUrl(0)}/v1/kv/http`, request)).ok).toBe(true);
  expect(await read("http")).toBe(VALUE);
});

it("a put of etcd in many frames is stored unchanged", async () => {
  const [writer, reader] = await Promise.all([0, 1].map((index) => TestClient.connect(cluster.etcdUrl(index))));
  await writer!.put("etcd", VALUE);
  expect((await reader!.call("Range", { key: "etcd" })).kvs[0].value).toBe(VALUE);
});

it("a client of the proxy counts without a gap or a repeat when its own replica is killed", async () => {
  const client = await RespClient.connect(proxy.port);
  const pid = Number(/process_id:(\d+)/.exec(await client.run("INFO", "server"))![1]);
  const own = cluster.serving.find((index) => cluster.process(index).pid === pid)!;
  for (const number of numbersUpTo(20)) {
    client.send(["INCR", "counter"]);
    if (number === "10") await cluster.kill(own);
    expect(await client.reply()).toBe(`:${number}`);
  }
});
