import { RespClient, waitUntil } from "@quorate/test-kit";
import { type ClusterOptions, startCluster } from "@quorate/test-kit/cluster";
import { describe, expect, it } from "vitest";

async function start(options: ClusterOptions = {}) {
  const cluster = await startCluster({ durability: "memory", redis: {}, ...options });
  await waitUntil(() => cluster.replicas.every((replica) => replica!.status().members.every(({ up }) => up)));
  const connect = async (index: number, name: string) => {
    const client = await RespClient.connect(cluster.redisPort(index));
    await client.run("CLIENT", "SETNAME", name);
    return client;
  };
  return { cluster, connect, ann: await connect(0, "ann"), bob: await connect(1, "bob"), eve: await connect(2, "eve") };
}

const idOf = async (client: RespClient) => (await client.run("CLIENT", "ID")).slice(1);
const namesIn = (list: string) => [...list.matchAll(/ name=(\w+)/g)].map(([, name]) => name);
const listed = async (client: RespClient, ...filter: string[]) =>
  namesIn(await client.run("CLIENT", "LIST", ...filter));

describe("CLIENT", () => {
  it("lists the clients of all replicas, by type and by ID, also in a transaction", async () => {
    const { ann, bob, eve } = await start();
    expect(await listed(ann, "ID", await idOf(eve))).toEqual(["eve"]);
    await bob.run("SUBSCRIBE", "news");
    expect(await listed(ann, "TYPE", "pubsub")).toEqual(["bob"]);
    expect(await listed(ann, "TYPE", "normal")).toEqual(["ann", "eve"]);
    ann.send(["MULTI"], ["INCR", "a"], ["CLIENT", "LIST"], ["PING"], ["INCR", "a"], ["EXEC"]);
    expect((await ann.replies(6))[5]).toMatch(/^\[:1 .*name=ann.*name=bob.*name=eve.* PONG :2]$/s);
  });

  it("lists each client once when the list has several pages", async () => {
    const { ann, bob, connect } = await start();
    const names = Array.from({ length: 200 }, (_, nth) => `n${nth}`);
    for (const name of names) await connect(1, name.padEnd(1024, '"'));
    expect(await listed(ann)).toEqual(["ann", "bob", ...names, "eve"]);
    expect(await listed(bob)).toEqual(["bob", ...names, "ann", "eve"]);
  });

  it("unblocks and disconnects a client of another replica, and no other one", async () => {
    const { ann, bob } = await start();
    const id = await idOf(bob);
    bob.send(["BLPOP", "queue", "0"]);
    await waitUntil(async () => (await ann.run("CLIENT", "UNBLOCK", id, "ERROR")) === ":1");
    expect(await bob.reply()).toContain("UNBLOCKED");
    expect(await ann.run("CLIENT", "KILL", "ID", id)).toBe(":1");
    await expect.poll(() => listed(ann)).toEqual(["ann", "eve"]);
  });

  it("does not redirect invalidations to a wrong client", async () => {
    const { ann, bob } = await start();
    expect(await ann.run("CLIENT", "TRACKING", "ON", "REDIRECT", await idOf(bob))).toContain("to one replica");
  });

  it("lists the reachable clients on both sides of a partition", async () => {
    const { ann, cluster, eve } = await start();
    cluster.links.isolate(2);
    expect(await Promise.all([listed(ann), listed(eve)])).toEqual([["ann", "bob"], ["eve"]]);
  });

  it("hides clients from members that may be Byzantine", async () => {
    const { ann, bob, cluster } = await start({ replicas: 4, byzantine: 1 });
    expect(await listed(ann)).toEqual(["ann"]);
    for (const action of ["list", "kill"])
      expect(await cluster.replicas[0]!.peers.request("redis", 1, { action, filter: {}, from: 0 })).toBeUndefined();
    expect(await bob.run("PING")).toBe("PONG");
  });
});
