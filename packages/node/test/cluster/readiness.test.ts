import { rmSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import { EpochSupervisor } from "@quorate/engine/internals";
import { heapLimitBytes } from "@quorate/replica";
import { Confirmation } from "@quorate/replica/internals";
import { createAccess } from "@quorate/server";
import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import { openServers } from "../../src/run/create-replica.ts";
import { createLocalCluster } from "../../src/run/local-cluster.ts";
import { replyValue, wordsOf, write } from "../power/requests.ts";

it("a replica that has stopped reads no figures from its state", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  const replica = cluster.replicas[0]!;
  expect(replica.stats()).toBeDefined();
  await cluster.close();
  expect(replica.stats()).toBeUndefined();
});

it("a replica opens no ninth backup until one is closed", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  onTestFinished(() => cluster.close());
  const replica = cluster.replica(0);
  await write(replica, "SET a 1");
  const backups = Array.from({ length: 8 }, () => replica.backup()!);
  expect(replica.backup()).toBeUndefined();
  backups.pop()!.close();
  for (const backup of [...backups, replica.backup()!]) backup.close();
});

it("a replica refuses stale reads of a state that it has discarded", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  onTestFinished(() => cluster.close());
  const replica = cluster.replica(0);
  await write(replica, "SET a 1");
  const isDiscarded = vi.spyOn(EpochSupervisor.prototype, "isStateDiscarded", "get").mockReturnValue(true);
  const { kind } = replica.readStale(wordsOf("GET a"));
  isDiscarded.mockRestore();
  expect([kind, replica.readStale(wordsOf("GET a")).kind]).toEqual(["refused", "reply"]);
});

it("a replica without a commit refuses no client with LOADING from the moment that it is ready", async () => {
  const refusals = new Set<string | undefined>();
  let isWatching = true;
  const cluster = await createLocalCluster({
    openServers: async (replica) => {
      const access = createAccess(replica);
      const watch = (): void => {
        if (replica.ready().ready) refusals.add(access.refusal("", replica.commands.get("dbsize")!));
        if (isWatching) setImmediate(watch);
      };
      watch();
      return [];
    },
  });
  onTestFinished(() => cluster.close());
  await waitUntil(() => refusals.has(undefined));
  isWatching = false;
  expect([...refusals]).toEqual([undefined]);
});

it("a replica that lost its disk explains itself without a sign-in, and offers no data and no backup", async () => {
  const listen = { host: "127.0.0.1", port: 0 };
  const cluster = await createLocalCluster({
    openServers: (replica) => openServers(replica, { http: { listen }, signInRequired: true }),
  });
  onTestFinished(() => cluster.close());
  const get = (path: string) => fetch(`http://${cluster.replica(0).status().servers[0]!.address}${path}`);
  await write(cluster.replica(0), "SET a 1");
  expect((await get("/v1/explain")).status).toBe(401);
  for (const member of [0, 1, 2]) await cluster.stop(member);
  rmSync(cluster.directoryOf(0), { recursive: true });
  expect((await cluster.start(0)).backup()).toBeUndefined();
  expect(await (await get("/v1/explain")).json()).toMatchObject({
    diagnostics: [{ what: expect.stringContaining("has lost its disk") }],
  });
  for (const path of ["/readyz", "/v1/status", "/v1/kv/a", "/v1/backup"]) expect((await get(path)).status).toBe(503);
});

it("a replica that recovers admits no client without a sign-in while it applies the commits before the first user", async () => {
  const admitted = new Set<unknown>();
  let isRecovering = false;
  const cluster = await createLocalCluster({
    openServers: async (replica) => {
      const access = createAccess(replica);
      const read = (): void => {
        if (access.refusal("", replica.commands.get("get")!) === undefined)
          admitted.add(replyValue(replica.readStale(wordsOf("GET secret"))));
      };
      if (isRecovering) replica.onCommit(read);
      return [];
    },
  });
  onTestFinished(() => cluster.close());
  await write(cluster.replica(1), "SET secret 42");
  expect(
    replyValue(
      await write(cluster.replica(1), "USER.SET admin HASH scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo +@all"),
    ),
  ).toBe("OK");
  await cluster.stop(0);
  rmSync(cluster.directoryOf(0), { recursive: true });
  isRecovering = true;
  const recovered = await cluster.start(0);
  await waitUntil(() => recovered.ready().ready);
  expect([...admitted]).toEqual([]);
  expect(recovered.usersRevision).toBe(1);
});

it.each([
  { name: "member", byzantine: 0 },
  { name: "member in Byzantine mode", byzantine: 1 },
  { name: "observer", byzantine: 0 },
])(
  "a restarted $name has all writes that it has missed from the moment that it is ready",
  async ({ byzantine, name }) => {
    const cluster = await createLocalCluster({ replicas: 3 + byzantine, byzantine, durability: "os" });
    onTestFinished(() => cluster.close());
    const away = name === "observer" ? await cluster.addObserver() : 2;
    await write(cluster.replica(away), "SET count 0");
    await cluster.stop(away);
    for (let count = 0; count < 30; count++) await write(cluster.replica(0), "INCR count");
    const replica = await cluster.start(away);
    while (!replica.ready().ready) await nextTurn();
    expect(replyValue(replica.readStale(wordsOf("GET count")))).toBe("30");
  },
);

it("a restarted member is not ready while its read barriers are slow", async () => {
  const cluster = await createLocalCluster({ durability: "os" });
  onTestFinished(() => cluster.close());
  await cluster.stop(2);
  const barriers = vi.spyOn(Confirmation.prototype, "begin");
  const waitedMs = vi.spyOn(Confirmation.prototype, "waitedMs", "get").mockReturnValue(Number.POSITIVE_INFINITY);
  onTestFinished(() => void vi.restoreAllMocks());
  const replica = await cluster.start(2);
  await waitUntil(() => barriers.mock.calls.length > 2);
  expect(replyValue(await write(replica, "SET a 1"))).toBe("OK");
  expect(replica.ready()).toEqual({ ready: false, why: expect.stringContaining("whether its state is up to date") });
  waitedMs.mockRestore();
  await waitUntil(() => replica.ready().ready);
});

it("a member is not ready while it is more than half of gcDepth rounds behind", async () => {
  const cluster = await createLocalCluster({ replicas: 1, limits: { gcDepth: 24, weakDepth: 12 } });
  onTestFinished(() => cluster.close());
  const { status } = EpochSupervisor.prototype;
  const readinessAt = (roundsBehind: number) => {
    const spy = vi.spyOn(EpochSupervisor.prototype, "status").mockImplementation(function (this: unknown) {
      return { ...status.call(this), roundsBehind };
    });
    const readiness = cluster.replica(0).ready();
    spy.mockRestore();
    return readiness;
  };
  expect(readinessAt(12).ready).toBe(true);
  expect(readinessAt(13)).toEqual({ ready: false, why: "it is catching up, and is 13 rounds behind" });
});

it("a replica refuses a cache that does not fit its heap", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  onTestFinished(() => cluster.close());
  await cluster.stop(0);
  await expect(cluster.start(0, { cacheBytes: heapLimitBytes() / 3 })).rejects.toThrow(/a cache of .* needs a heap of/);
  const { caches } = (await cluster.start(0, { cacheBytes: heapLimitBytes() / 32 })).stats()!;
  expect(caches.keys.bytesMax + caches.records.bytesMax).toBe(heapLimitBytes() / 32);
});
