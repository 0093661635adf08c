import { connect as connectTls } from "node:tls";
import { issueCertificate, makeAuthority } from "@quorate/replica/open";
import { RespClient, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it, vi } from "vitest";
import { openTestServer } from "./open-server.ts";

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
  const isolated = await subscribe(0);
  const named = await subscribe(1, "mine");
  const unnamed = await subscribe(2);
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
  const worker = await connect(0);
  const stale = await connect(0);
  const direct = await connect(1);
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

it("all sentinels name the same master to a client, and list the other replicas that they reach", async () => {
  const cluster = await startCluster({ durability: "memory", redis: {} });
  const clients = await Promise.all([0, 1, 2].map((index) => RespClient.connect(cluster.redisPort(index))));
  const ask = (index: number, name = "quorate") => clients[index]!.run("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name);
  const address = (index: number) => `["127.0.0.1" "${cluster.redisPort(index)}"]`;
  const listed = async (index: number) => {
    const reply = await clients[index]!.run("SENTINEL", "SENTINELS", "quorate");
    return Array.from(reply.matchAll(/"ip" "127.0.0.1" "port" "(\d+)"/g), ([, port]) => Number(port));
  };
  const isLinked = async (index: number) => (await listed(index)).length === 2;
  await waitUntil(async () => (await isLinked(0)) && (await isLinked(1)), "all links");
  expect(await listed(0)).toEqual([1, 2].map(cluster.redisPort));
  expect([await ask(1), await ask(0), await ask(2)]).toEqual([1, 1, 1].map(address));
  expect(await ask(2, "other")).toBe(address(2));

  await Promise.all([0, 1, 2].map((index) => ask(index, "race")));
  expect(new Set([await ask(2, "race"), await ask(1, "race"), await ask(0, "race")]).size).toBe(1);

  await cluster.stop(1);
  await waitUntil(async () => (await listed(0)).length === 1 && (await listed(2)).length === 1, "the end of the links");
  expect([await ask(2), await ask(0)]).toEqual([2, 2].map(address));
});

it("a sentinel names the advertised address", async () => {
  const cluster = await startCluster({ durability: "memory", redis: { advertise: { host: "a.example", port: 6379 } } });
  const client = await RespClient.connect(cluster.redisPort(0));
  expect(await client.run("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "quorate")).toBe('["a.example" "6379"]');
  expect(await client.run("SENTINEL", "SENTINELS", "quorate")).toContain('"ip" "a.example" "port" "6379"');
});

it("sentinels follow a replaced master, and trust no member in Byzantine mode", async () => {
  const cluster = await startCluster({ replicas: 4, durability: "memory", redis: {} });
  const connect = (index: number) => RespClient.connect(cluster.redisPort(index));
  const worker = await connect(0);
  const subscriber = await connect(1);
  const client = await connect(1);
  const master = (asked = client) => asked.run("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "quorate");
  const address = (index: number) => `["127.0.0.1" "${cluster.redisPort(index)}"]`;
  const listed = async () =>
    Array.from((await client.run("SENTINEL", "SENTINELS", "quorate")).matchAll(/"name" "(\w+)"/g), ([, name]) => name);
  await expect.poll(listed).toEqual(["r1", "r3", "r4"]);
  expect([await master(worker), await master()]).toEqual([0, 0].map(address));
  await subscriber.run("SUBSCRIBE", "+switch-master");

  const added = await cluster.replace(0);
  expect(await worker.end()).toBe("");
  expect(await subscriber.reply()).toContain(`127.0.0.1 ${cluster.redisPort(1)}`);
  await expect.poll(listed).toEqual(["r3", "r4", "r5"]);
  expect([await master(await connect(added)), await master()]).toEqual([added, added].map(address));

  const enter = () => client.run("MEMBER.FAULTS", "0", "1", "OPERATORS", "1", "ab".repeat(32));
  await waitUntil(async () => (await enter()) !== "PREPARING");
  await waitUntil(async () => (await client.run("SET", "a", "1")) === "OK");
  expect([await listed(), await master()]).toEqual([[], address(1)]);
});

it.each([
  [["db1.example"], "db1.example"],
  [["db1.example", "127.0.0.1"], "127.0.0.1"],
])("a sentinel with a certificate for %j names %s", async (hosts, named) => {
  const authority = makeAuthority("test", 1);
  const { port, replica } = await openTestServer({ tls: issueCertificate(authority, { kind: "server", hosts }, 1) });
  vi.spyOn(replica, "addressOf").mockReturnValue({ host: "db1.example", port: 9001 });
  const socket = connectTls({ host: "127.0.0.1", port, ca: authority.cert, servername: "db1.example" });
  socket.write("SENTINEL GET-MASTER-ADDR-BY-NAME quorate\r\nQUIT\r\n");
  expect((await socket.toArray()).join("").split("\r\n")[2]).toBe(named);
});
