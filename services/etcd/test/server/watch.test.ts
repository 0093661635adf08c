import { expect, it } from "vitest";
import { EVERYTHING, eventsOf, type Json, TestClient } from "../client.ts";
import { putsOf } from "../model.ts";
import { openServer } from "./open-server.ts";

it("the watches of one stream get their own ranges and filters, from the past on, until they are canceled", async () => {
  const { client } = await openServer();
  await client.put("a", "1");
  const stream = await client.watch({ key: "a", start_revision: 1, prev_kv: true });
  expect(await stream.next()).toMatchObject({ events: [{ kv: { value: "1" } }] });
  stream.send({ create_request: { ...EVERYTHING, filters: ["NOPUT"], watch_id: 5 } });
  expect(await stream.next()).toMatchObject({ created: true, watch_id: "5", header: { revision: "2" } });
  await client.put("a", "2");
  expect(await stream.next()).toMatchObject({ events: [{ kv: { value: "2" }, prev_kv: { value: "1" } }] });
  stream.send({ cancel_request: {} });
  expect(await stream.next()).toMatchObject({ canceled: true });
  await client.call("DeleteRange", { key: "a" });
  expect(await stream.next()).toMatchObject({ watch_id: "5", events: [{ type: "DELETE", kv: { mod_revision: "4" } }] });
  stream.send({ progress_request: {} });
  expect(await stream.next()).toMatchObject({ watch_id: "-1", header: { revision: "4" } });
});

it("an idle watch gets progress, and outlasts a compaction that ends a new one", async () => {
  const { client, replica } = await openServer({ progress: 0.02 });
  const idle = await client.watch({ key: "quiet", progress_notify: true });
  for (const value of "123") await client.put("a", value);
  while ((await idle.next()).header.revision !== "4");
  await client.call("Compact", { revision: 4 });
  replica.advance(2000);
  const late = await client.watch({ key: "a", start_revision: 3 });
  expect(await late.next()).toMatchObject({ canceled: true, compact_revision: "4" });
  await client.put("quiet");
  expect(await eventsOf(idle, 1)).toMatchObject([{ kv: { mod_revision: "5" } }]);
});

it.each([false, true])("a large revision arrives whole (fragments: %s)", async (fragment) => {
  const { client, run } = await openServer();
  await Promise.all(putsOf("k", 1200).map(run));
  const stream = await client.watch({ ...EVERYTHING, fragment });
  await client.call("DeleteRange", EVERYTHING);
  const responses: Json[] = [await stream.next()];
  while (responses.at(-1).fragment === true) responses.push(await stream.next());
  expect([responses.length > 1, responses.flatMap(({ events }) => events).length]).toEqual([fragment, 1200]);
});

it("a watcher that does not read holds little memory, delays no other, and later gets all events", async () => {
  const { client, metric, url } = await openServer();
  const slow = await (await TestClient.connect(url)).watch(EVERYTHING);
  const quick = await client.watch(EVERYTHING);
  for (let count = 0; count < 100; count++) await Promise.all([client.put("a", "x".repeat(100_000)), quick.next()]);
  expect(await metric("watch_lag_revisions")).toBeGreaterThan(80);
  expect(await metric("client_memory_bytes")).toBeLessThan(1_000_000);
  const revisions = (await eventsOf(slow, 100)).map(({ kv }) => Number(kv.mod_revision));
  expect(revisions).toEqual(Array.from({ length: 100 }, (_, at) => at + 2));
});

it("closed streams leave no watch, call or memory", async () => {
  const { client, metric, server } = await openServer();
  const streams = await Promise.all(["a", "b"].map((key) => client.watch({ key })));
  expect(server.clients!.report().watches).toMatchObject([{ key: "YQ==", end: "YQA=" }, { key: "Yg==" }]);
  for (const stream of streams) stream.cancel();
  await expect.poll(() => Promise.all(["watchers", "calls", "client_memory_bytes"].map(metric))).toEqual([0, 0, 0]);
});

it("without a quorum, only the streams that ask for a leader end", async () => {
  const { client, replica, url } = await openServer();
  const demanding = await TestClient.connect(url);
  demanding.raw.headers["hasleader"] = "true";
  const ending = await demanding.watch({ key: "a" });
  const staying = await client.watch({ key: "a" });
  replica.refuse("no-quorum");
  await expect(ending.next()).rejects.toMatchObject({ code: 14, message: "etcdserver: no leader" });
  replica.refuse(undefined);
  await demanding.put("a");
  expect(await eventsOf(staying, 1)).toHaveLength(1);
});

it("a watch from the revision of an import is refused, because the import has none of its events", async () => {
  const { client, run } = await openServer();
  for (const step of ["BEGIN 900", "KEYS 1 color red 850 900 3 0", "END 1"]) await run(`ETCD.IMPORT ${step}`);
  const watchFrom = (revision: number) => client.watch({ key: "color", start_revision: revision, prev_kv: true });
  const refused = await watchFrom(900);
  const next = await watchFrom(901);
  await client.put("color", "blue");
  expect(await refused.next()).toMatchObject({ canceled: true, compact_revision: "901" });
  expect((await next.next()).events).toMatchObject([{ kv: { value: "blue" }, prev_kv: { value: "red" } }]);
});

it("ETCD.BUMP ends the open watches", async () => {
  const { client, run } = await openServer();
  const stream = await client.watch({ key: "a" });
  await run("ETCD.BUMP 1000");
  expect(await stream.next()).toMatchObject({ canceled: true, compact_revision: "1001" });
});

it.each([false, true])("a watch has no silent gap after a snapshot (compacted: %s)", async (isCompacted) => {
  const { client, replica } = await openServer();
  const stream = await client.watch({ key: "a" });
  await replica.passOver(async () => {
    for (const value of "123") await client.put("a", value);
    if (isCompacted) await client.call("Compact", { revision: 4 });
    replica.advance(600_000);
    await client.put("b");
  });
  if (isCompacted) expect(await stream.next()).toMatchObject({ canceled: true, compact_revision: "4" });
  else expect((await eventsOf(stream, 3)).map(({ kv }) => kv.value)).toEqual(["1", "2", "3"]);
});
