import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, it } from "vitest";
import { atEnd, beginScope, endScope } from "./clean-up.ts";
import { redisServes } from "./cluster.ts";
import { startProcessCluster } from "./process-cluster.ts";
import { RespClient } from "./resp.ts";

it("a restarted replica ends with its cluster, not with the test that restarted it", async () => {
  beginScope();
  const cluster = await startProcessCluster({ replicas: 1 });
  beginScope();
  await cluster.kill(0);
  await cluster.start(0);
  await endScope();
  expect.soft(cluster.process(0).signalCode).toBeNull();
  await endScope();
  expect(cluster.process(0).signalCode).toBe("SIGKILL");
});

it("the wait for a Redis server outlasts the test in which it has begun", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  atEnd(() => server.close());
  await once(server, "listening");
  beginScope();
  const serves = redisServes((server.address() as AddressInfo).port);
  const [socket] = await once(server, "connection");
  await once(socket, "data");
  await endScope();
  socket.end("+PONG\r\n");
  await expect(serves).resolves.toBeUndefined();
});

it("a cluster of processes keeps a write when a replica is killed and started again", async () => {
  const cluster = await startProcessCluster({ durability: "os" });
  const run = async (...words: string[]) => await (await RespClient.connect(cluster.redisPort(0))).run(...words);
  expect(await run("SET", "key", "value")).toBe("OK");
  await cluster.kill(0);
  await cluster.start(0);
  expect(await run("GET", "key")).toBe('"value"');
});
