// Changes of the members in one process: what clients and operators see at each replica.
import { RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { call, createReplica, makeKeyPair, newDataDirectory, newGenesis, tryCall } from "quorate";
import { expect, it } from "vitest";

const namesOf = (list: readonly { readonly name: string }[]): string => list.map(({ name }) => name).join();

it("a cluster grows from one member, and its servers count the clients and subscribers of the current members", async () => {
  const cluster = await startCluster({ replicas: 1, redis: {} });
  const first = await RespClient.connect(cluster.redisPort(0));
  expect(await first.run("SET", "a", "1")).toBe("OK");
  await cluster.add();
  await cluster.add();
  await cluster.ready();
  const [second, subscriber] = await Promise.all([1, 2].map((index) => RespClient.connect(cluster.redisPort(index))));
  await subscriber!.run("SUBSCRIBE", "news");
  await waitUntil(async () => (await first.run("PUBLISH", "news", "x")) === ":1", "the subscriber of r3");
  await cluster.remove(0, { force: true });
  expect(await second!.run("INCR", "a")).toBe(":2");
  expect(await second!.run("WAIT", "1", "20000")).toBe(":1");
  expect(await second!.run("CLIENT", "KILL", "TYPE", "pubsub")).toBe(":1");
  const status = cluster.replica(2).status();
  expect(status).toMatchObject({ epoch: 3, role: "member", replica: { number: 2 }, cluster: { quorum: 2 } });
  expect(status.members).toMatchObject([
    { name: "r2", index: 0, number: 1 },
    { name: "r3", index: 1, number: 2, self: true },
  ]);
  for (const client of [first, second!, subscriber!]) client.close();
});

it("a removed member refuses and disconnects its clients, says what it waits for, and then stops without a failure", async () => {
  const cluster = await startCluster({ redis: {} });
  const leaving = cluster.replica(0);
  const [blocked, subscriber] = await Promise.all([0, 0].map((index) => RespClient.connect(cluster.redisPort(index))));
  await subscriber!.run("SUBSCRIBE", "news");
  const popped = blocked!.run("BLPOP", "list", "0").catch(() => "disconnected");
  // The new epoch needs r3.
  await cluster.stop(2);
  await call(leaving, "MEMBER.REMOVE", "r1", "FORCE");
  expect(await popped).toMatch(/disconnected|^-TRYAGAIN NOQUORUM/);
  await waitUntil(() => leaving.status().servers[0]!.connections === 0, "the end of the connections");
  for (const [words, stale] of [
    [["SET", "a", "1"], false],
    [["GET", "a"], false],
    [["GET", "a"], true],
  ] as const)
    expect(await tryCall(leaving, words, { stale })).toMatchObject({
      kind: "rejected",
      error: { message: expect.stringContaining("was removed from the cluster") },
    });
  expect(leaving.explain().summary).toMatch(/r1 was removed .* \(2 members\) runs epoch 1; it has no link to r3/);
  expect(namesOf(cluster.replica(1).status().leaving)).toBe("r1");
  await cluster.start(2);
  expect(await leaving.stopped).toEqual({ failure: undefined });
  expect(leaving.role).toBe("retired");
  await cluster.ready();
  expect(await call(cluster.replica(2), "INCR", "a")).toBe(1);
});

it("a learner without links says what it waits for, and the members list it", async () => {
  const cluster = await startCluster({ replicas: 1 });
  cluster.links.isolate(1);
  const adding = cluster.add();
  await waitUntil(() => cluster.replicas[1] !== undefined);
  expect(cluster.replica(1).status()).toMatchObject({ role: "learner", ready: false, replica: { number: null } });
  expect(cluster.replica(1).explain().summary).toMatch(/no member has accepted it as a joining member/);
  expect(cluster.replica(0).status().learners).toEqual([{ name: "r2", number: 1, self: false, up: false }]);
  expect(
    cluster
      .replica(0)
      .explain()
      .diagnostics.map(({ what }) => what),
  ).toContain("the joining member r2 has no link to r1");
  const roles: string[] = [];
  cluster.replica(1).onMembers(() => roles.push(cluster.replica(1).role));
  cluster.links.rejoin(1);
  await adding;
  await waitUntil(() => roles.at(-1) === "member");
  expect(cluster.replica(0).status().learners).toEqual([]);
});

it("a member that missed the rotation of all keys rejoins, and one that was replaced meanwhile retires", async () => {
  const cluster = await startCluster();
  await call(cluster.replica(0), "SET", "a", "1");
  await cluster.kill(2);
  await cluster.replace(2);
  await cluster.kill(1);
  for (const index of [0, 1, 3, 0, 3]) await cluster.rotateKey(index);
  await call(cluster.replica(0), "INCR", "a");
  await cluster.start(1);
  await cluster.ready();
  await cluster.kill(0);
  expect(await call(cluster.replica(1), "INCR", "a")).toBe(3);
  const replaced = await cluster.start(2);
  expect(await replaced.stopped).toEqual({ failure: undefined });
  expect([replaced.role, namesOf(cluster.replica(1).epoch.members)]).toEqual(["retired", "r1,r2,r4"]);
});

it("a member of a new cluster does not start with a key that the genesis lacks", async () => {
  const members = [{ name: "a", stake: 1, publicKey: makeKeyPair().publicKey }];
  const cluster = {
    genesis: newGenesis({ members, fault: { crash: 0, byzantine: 0 } }),
    directory: temporaryDirectory("key"),
  };
  await newDataDirectory(cluster);
  const network = { listen: { host: "127.0.0.1", port: 0 }, peers: new Map() };
  await expect(createReplica({ ...cluster, ...network, ...makeKeyPair(), member: "a" })).rejects.toThrow(
    /key of a is not in the genesis/,
  );
});
