// Which replicas the proxy uses.

import { SILENT } from "@quorate/server";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { openTestServer } from "../server/open-server.ts";
import { afterChecks, ask, openTestProxy, pretend, type Relay, send, until, withOpenWrite } from "./open-proxy.ts";

describe("a replica with another version of the link", () => {
  const MISMATCH = /the proxy has link version 99, and the replica has \d+; run the proxy of/;

  it("refuses a link, and runs none of its commands", async () => {
    const { direct, replica } = await openTestProxy();
    send(direct, `PROXY LINK name ${replica.genesis.clusterId} 99; INCR n`);
    expect([await direct.end(), replica.submissions]).toEqual([expect.stringMatching(MISMATCH), []]);
  });

  it("is not used, and clients learn the reason if there is no other", async () => {
    const { connect, proxy, relays } = await openTestProxy({ relays: 2 });
    const upgrade = async (at: number): Promise<void> => {
      const replica = [...proxy.cluster.replicas.values()][at]!;
      const askReplica = replica.ask.bind(replica);
      replica.ask = (subcommand, ...args) => askReplica(subcommand!, ...args.map(() => "99"));
      await waitUntil(() => replica.state === "down");
    };
    await upgrade(0);
    expect([await ask(await connect(), "INCR n"), relays[1]!.wires.length]).toEqual([":1", 2]);
    await upgrade(1);
    expect([await ask(await connect(), "INCR n"), proxy.isReady]).toEqual([expect.stringMatching(MISMATCH), false]);
  });
});

describe("a replica that is behind", () => {
  it("says so while it applies commits, until a recent read has succeeded", async () => {
    const { direct, proxy, replica } = await openTestProxy();
    await proxy.close();
    await ask(direct, "DBSIZE");
    const read = vi.spyOn(replica, "read").mockImplementationOnce(() => {});
    await ask(direct, "PROXY STATUS; INCR n");
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + 1100);
    atEnd(() => clock.mockRestore());
    expect(await ask(direct, "PROXY STATUS")).toContain('"ready" "behind"');
    const [words, answer] = read.mock.calls[0]!;
    answer(replica.readStale(words));
    expect(await ask(direct, "PROXY STATUS")).toContain("behind");
    await until(direct, "PROXY STATUS", "current");
  });

  it("keeps its clients, and gets no new one even in a burst", async () => {
    const { connect, proxy } = await openTestProxy({ relays: 2 });
    await ask(await connect(), "PING");
    pretend(proxy, 0, { member: "other", hasCaughtUp: false });
    pretend(proxy, 1, { hasCaughtUp: true });
    const clients = await Promise.all(Array.from({ length: 40 }, connect));
    await Promise.all(clients.map((client) => ask(client, "PING")));
    expect([...proxy.cluster.replicas.values()].map(({ links }) => links)).toEqual([1, 40]);
  });
});

it.each([{ state: "slow" }, { hasCaughtUp: false }] as const)(
  "the proxy is ready, moves no client and serves new ones if all replicas have %o",
  async (status) => {
    const { connect, proxy } = await openTestProxy({ relays: 2 });
    const old = await connect();
    const added = await connect();
    send(old, "BLPOP jobs 0");
    for (const relay of [0, 1]) pretend(proxy, relay, { ...status, member: `r${relay}` });
    await afterChecks(proxy, 3);
    added.socket.end("RPUSH jobs a\r\n");
    expect([await added.end(), await old.reply()]).toEqual([":1\r\n", '["jobs" "a"]']);
    expect([proxy.isReady, proxy.counts.switches]).toEqual([true, 0]);
  },
);

it("the proxy adopts only a cluster that has replaced its own, and sends it no old write or subscriber", async () => {
  let log = "";
  const logger = { ...SILENT, warn: (...entry: unknown[]) => void (log += JSON.stringify(entry)) };
  const test = await openTestProxy({ relays: 2, logger });
  const next = await openTestServer();
  const [first, second] = test.relays as [Relay, Relay];
  const oldId = test.replica.genesis.clusterId;
  const oldPort = first.target;
  const newId = "11".repeat(16);
  const logged = (text: string) => waitUntil(() => log.includes(text), text);
  const move = (relay: Relay, port: number): void => {
    relay.kill();
    relay.target = port;
    relay.revive();
  };
  const client = await withOpenWrite(test, "requests");
  const subscriber = await test.connect();
  await ask(subscriber, "SUBSCRIBE news");
  Object.assign(next.replica.genesis, { clusterId: newId, restoredFrom: oldId });
  move(second, next.port);
  await logged("stop all replicas of the old one");

  Object.assign(next.replica.genesis, { restoredFrom: "22".repeat(16) });
  await logged("restart the proxy");
  first.kill();
  await waitUntil(() => !test.proxy.isReady);
  pretend(test.proxy, 0, { failedMs: Infinity });
  await afterChecks(test.proxy, 3);
  expect(test.proxy.cluster.id).toBe(oldId);

  Object.assign(next.replica.genesis, { restoredFrom: oldId });
  await logged("adopted a restored cluster");
  expect([await client.end(), await ask(await test.connect(), "INCR n")]).toEqual(["", ":1"]);
  expect([await ask(await test.connect(), "PUBLISH news restored"), await subscriber.end()]).toEqual([":0", ""]);

  for (const relay of test.relays) move(relay, oldPort);
  await logged(`${oldId}, not ${newId}; to use that cluster, restart the proxy`);
  expect(test.proxy.cluster.id).toBe(newId);
});

it("the proxy moves to a restored copy only after a long failure of its own cluster", async () => {
  const { connect, direct, limit, proxy, relays } = await openTestProxy({ relays: 2 });
  const copy = await openTestServer();
  const [live, drill] = relays as [Relay, Relay];
  const [replica] = proxy.cluster.replicas.values();
  await ask(direct, "SET k live");
  Object.assign(copy.replica.genesis, { clusterId: "11".repeat(16), restoredFrom: proxy.cluster.id });
  drill.kill();
  drill.target = copy.port;
  drill.revive();

  live.kill();
  await waitUntil(() => replica!.failedMs >= 100);
  live.revive();
  expect([await ask(await connect(), "GET k"), replica!.failedMs]).toEqual(['"live"', 0]);

  limit({ waitMs: 100 });
  live.kill();
  await waitUntil(() => proxy.cluster.id === copy.replica.genesis.clusterId);
});
