// A real replica is stopped with SIGSTOP, while clients of all protocols send writes to it.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { atEnd, encode, pause, RespClient, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

const request = (line: string, body: string, type = "application/json"): string =>
  `${line} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: ${type}\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

it("a replica runs no write that was sent during a freeze, on an open connection or on a new one", async () => {
  const cluster = await startProcessCluster({ replicas: 1, etcd: true });
  const portOf = (url: string): number => Number(new URL(url).port);
  const writes: readonly (readonly [port: number, write: (value: string) => string])[] = [
    [cluster.redisPort(0), (value) => encode(["SET", "redis", value])],
    [portOf(cluster.httpUrl(0)), (value) => request("PUT /v1/kv/http", value, "application/octet-stream")],
    [
      portOf(cluster.etcdUrl(0)),
      (value) => request("POST /v3/kv/put", JSON.stringify({ key: btoa("etcd"), value: btoa(value) })),
    ],
  ];
  const open = () =>
    writes.map(([port, write]) => {
      const socket = connect(port, "127.0.0.1").on("error", () => {});
      atEnd(() => void socket.destroy());
      const send = (value: string) => new Promise((resolve) => socket.write(write(value), resolve));
      return { socket: socket.resume(), send };
    });
  const freeze = async (during: () => unknown): Promise<void> => {
    cluster.process(0).kill("SIGSTOP");
    await pause(500);
    await during();
    await pause(2000);
    cluster.process(0).kill("SIGCONT");
  };
  const read = async (): Promise<readonly string[]> => {
    const client = await RespClient.connect(cluster.redisPort(0));
    client.send(["INCR", "reads"], ["MGET", "redis", "http"], ["ETCD.RANGE", "etcd"]);
    return await client.replies(3);
  };
  const serves = () => waitUntil(() => read().then(Boolean, () => false), "a reply after the freeze");
  const log = (): string => readFileSync(join(cluster.directoryOf(0), "log.jsonl"), "utf8");
  // On a busy machine, the thread of the watchdog may start after the replica is ready.
  for (let count = 0; count < 5 && !log().includes("after a freeze"); count++) await freeze(() => {}).then(serves);

  const clients = open();
  for (const { send, socket } of clients) await Promise.all([once(socket, "data"), send("early")]);
  await freeze(() => {
    for (let count = 0; count < 10; count++) clients.push(...open());
    return Promise.all(clients.map(({ send }) => send("late")));
  });
  await waitUntil(() => clients.every(({ socket }) => socket.closed), "the end of all connections");
  await serves();
  expect((await read()).join().match(/early|late/g)).toEqual(["early", "early", "early"]);
});
