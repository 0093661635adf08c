import { RespClient, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";

it("a replica that lost a link announces itself to Sentinel clients when it has a quorum", async () => {
  const cluster = await startCluster({ durability: "memory", redis: {} });
  const subscribe = async (index: number, name?: string) => {
    const client = await RespClient.connect(cluster.redisPort(index));
    if (name !== undefined) await client.run("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name);
    await client.run("SUBSCRIBE", "+switch-master");
    return client;
  };
  const message = (index: number, name: string) =>
    `["message" "+switch-master" "${name} 0.0.0.0 0 127.0.0.1 ${cluster.redisPort(index)}"]`;
  const [isolated, named, unnamed] = [await subscribe(0), await subscribe(1, "mine"), await subscribe(2)];
  const application = await RespClient.connect(cluster.redisPort(1));
  await application.run("PSUBSCRIBE", "*");

  cluster.links.isolate(0);
  expect([await named.reply(), await unnamed.reply()]).toEqual([message(1, "mine"), message(2, "quorate")]);
  for (const client of [isolated, application]) expect(await client.run("PING")).toBe('["pong" ""]');

  cluster.links.heal({ from: 0, to: 1 });
  cluster.links.heal({ from: 1, to: 0 });
  expect(await isolated.reply()).toBe(message(0, "quorate"));
});

it("a replica without a quorum disconnects its clients if it has named itself as the master", async () => {
  const cluster = await startCluster({ durability: "memory", redis: {} });
  const connect = (index: number) => RespClient.connect(cluster.redisPort(index));
  const [worker, stale, direct] = [await connect(0), await connect(0), await connect(1)];
  await worker.run("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "quorate");
  await stale.run("READ.MODE", "STALE");
  worker.send(["BLPOP", "jobs", "0"]);
  await waitUntil(async () => (await stale.run("INFO", "clients")).includes("blocked_clients:1"));

  cluster.links.isolate(1);
  cluster.links.isolate(0);
  expect(await worker.end()).toBe("");
  expect(await stale.run("GET", "a")).toBe("nil");
  expect(await direct.run("PING")).toBe("PONG");
});
