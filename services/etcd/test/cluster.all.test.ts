// Real replicas: a kill, a backup through the etcd API, and an import.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { endProcess, pause, scaled, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { EVERYTHING, eventsOf, type Json, TestClient } from "./client.ts";

it("after a kill, a watch resumes on another replica without a gap, and a token and a lease hold there", async () => {
  const cluster = await startProcessCluster({ etcd: true });
  const open = await TestClient.connect(cluster.etcdUrl(0));
  const user = { name: "root", password: "secret" };
  await open.call("UserAdd", user);
  await open.call("UserGrantRole", { user: "root", role: "root" });
  await open.call("AuthEnable");
  const first = await TestClient.connect(cluster.etcdUrl(0), { user });
  const [second, third] = await Promise.all([1, 2].map((index) => TestClient.connect(cluster.etcdUrl(index))));
  for (const other of [second!, third!]) other.raw.headers["token"] = first.raw.headers["token"]!;
  const { members } = await second!.call("MemberList");
  expect(members.flatMap(({ clientURLs }: Json) => clientURLs)).toEqual(
    [0, 1, 2].map((index) => cluster.etcdUrl(index)),
  );
  const { ID } = await first.call("LeaseGrant", { TTL: 120 });
  const stream = await first.watch(EVERYTHING);
  const writes = Promise.all(
    Array.from({ length: 200 }, (_, at) => pause(5 * at).then(() => second!.put(`k${at}`, "", { lease: ID }))),
  );
  const events = await eventsOf(stream, 50);
  await cluster.kill(0);
  await writes;
  const resumed = await third!.watch({ ...EVERYTHING, start_revision: events.length + 2 });
  events.push(...(await eventsOf(resumed, 200 - events.length)));
  expect(events.map(({ kv }) => Number(kv.mod_revision))).toEqual(Array.from({ length: 200 }, (_, at) => at + 2));
  expect(await third!.open("LeaseKeepAlive", { ID }).next()).toMatchObject({ TTL: "120" });
  const { dbSize, dbSizeQuota } = await second!.call("Status");
  expect(Number(dbSizeQuota)).toBeGreaterThan(Number(dbSize));
  const hashes = await Promise.all([second!, third!].map(async (client) => (await client.call("HashKV")).hash));
  expect(hashes[0]).toBe(hashes[1]);
});

it("the member list has the URL of a member that hangs", async () => {
  const cluster = await startProcessCluster({ etcd: true });
  const [client, third] = await Promise.all([0, 2].map((index) => TestClient.connect(cluster.etcdUrl(index))));
  for (const each of [third!, client!]) await each.put("a");
  cluster.process(2).kill("SIGSTOP");
  const { members } = await client!.call("MemberList").finally(() => cluster.process(2).kill("SIGCONT"));
  expect(members.at(-1).clientURLs).toEqual([cluster.etcdUrl(2)]);
});

it("a snapshot has the form that etcdctl checks, and each restore of it ends the watches of the one before", async () => {
  const old = await TestClient.connect((await startProcessCluster({ replicas: 1, etcd: true })).etcdUrl(0));
  await old.put("a", "x".repeat(1_400_000));
  const blobs: Uint8Array[] = [];
  for await (const { blob } of old.raw.open<{ blob: Uint8Array }>("Snapshot", {}, true).responses) blobs.push(blob);
  const bytes = Buffer.concat(blobs);
  const backup = join(temporaryDirectory("snapshot"), "snapshot.db");
  expect([bytes.length % 512, bytes.subarray(-32)]).toEqual([
    32,
    createHash("sha256").update(bytes.subarray(0, -32)).digest(),
  ]);
  writeFileSync(backup, bytes);
  let seen = 2;
  for (const _ of [1, 2]) {
    const client = await TestClient.connect(
      (await startProcessCluster({ replicas: 1, etcd: true, backup })).etcdUrl(0),
    );
    const { header, kvs } = await client.call("Range", { key: "a", keys_only: true });
    expect([Number(header.revision) > seen + 1, kvs[0].mod_revision]).toEqual([true, "2"]);
    const stream = await client.watch({ key: "a", start_revision: seen + 1 });
    expect(await stream.next()).toMatchObject({ compact_revision: header.revision });
    for (const key of "bcd") seen = await client.put(key);
  }
});

it("quorate import follows a source through its restart, begins anew after a kill, and keeps revisions and leases", async () => {
  const [from, to] = await Promise.all([1, 1].map((replicas) => startProcessCluster({ replicas, etcd: true })));
  let source = await TestClient.connect(from!.etcdUrl(0));
  const target = await TestClient.connect(to!.etcdUrl(0));
  const { ID } = await source.call("LeaseGrant", { TTL: 3600 });
  await Promise.all(
    Array.from({ length: 600 }, (_, at) => source.put(`k${at % 400}`, `\xff${at}`, at % 7 === 0 ? { lease: ID } : {})),
  );
  const command = [...(await quorateCommand()), "import", from!.etcdUrl(0).replace("http", "etcd"), "--follow"];
  const start = () =>
    startProcess([...command, "--to", `redis://127.0.0.1:${to!.redisPort(0)}`], {
      stdio: ["ignore", "pipe", "ignore"],
    });
  const caughtUp = async () => {
    const revision = String(await source.put("mark"));
    await expect
      .poll(async () => (await target.attempt("Range", { key: "mark" })).header?.revision, { timeout: 60_000 })
      .toBe(revision);
  };
  const killed = start();
  await caughtUp();
  await endProcess(killed, "SIGKILL");
  expect((await target.attempt("Put", { key: "a" })).message).toMatch(/import .* not complete/);
  const importer = start();
  await caughtUp();
  await from!.kill(0);
  await from!.start(0);
  source = await TestClient.connect(from!.etcdUrl(0));
  await source.call("DeleteRange", { key: "k1", range_end: "k2" });
  await caughtUp();
  const output = once(importer.stdout!, "data");
  const exit = once(importer, "exit");
  importer.kill("SIGINT");
  expect([(await exit)[0], String(await output)]).toEqual([
    0,
    expect.stringMatching(/^both stores are equal .* 1 leases/),
  ]);
  const contents = [source, target].map(async (client) => {
    const { header, kvs } = await client.call("Range", EVERYTHING);
    const { grantedTTL, keys } = await client.call("LeaseTimeToLive", { ID, keys: true });
    return { revision: header.revision, kvs, grantedTTL, keys };
  });
  expect(await contents[1]).toEqual(await contents[0]);
  expect(await target.put("a")).toBe(await source.put("a"));
});

const WATCHERS = scaled({ small: 1000, all: 2000, long: 10_000 });

it(`${WATCHERS} streams with a watch each get their events from a replica with a heap of 512 MB`, async () => {
  const cluster = await startProcessCluster({ replicas: 1, etcd: true, nodeFlags: ["--max-old-space-size=512"] });
  const clients = await Promise.all([1, 2, 3, 4].map(() => TestClient.connect(cluster.etcdUrl(0))));
  const streams = [];
  for (let at = 0; at < WATCHERS; at += 100) {
    const some = Array.from({ length: 100 }, (_, more) =>
      clients[more % 4]!.watch({ key: `own/${at + more}`, range_end: "\0" }),
    );
    streams.push(...(await Promise.all(some)));
  }
  for (const value of "abc") await clients[0]!.put("z", value.repeat(1000));
  const counts = await Promise.all(streams.map(async (stream) => (await eventsOf(stream, 3)).length));
  expect(new Set(counts)).toEqual(new Set([3]));
});
