import { waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { EVERYTHING, eventsOf, type Json } from "../client.ts";
import { putsOf } from "../model.ts";
import { openServer } from "./open-server.ts";

it("a transaction compares, runs one branch in one revision, and nests", async () => {
  const { client } = await openServer();
  await client.put("a", "1");
  const inner = { compare: [{ key: "b", target: "VERSION", version: 0 }], success: [{ request_range: EVERYTHING }] };
  const response = await client.call("Txn", {
    compare: [{ key: "a", target: "VALUE", result: "GREATER", value: "1" }],
    failure: [
      { request_put: { key: "b", value: "2" } },
      { request_delete_range: { key: "a", prev_kv: true } },
      { request_txn: inner },
    ],
  });
  const header = { revision: "3" };
  const [a, b] = [
    ["a", "2", "1"],
    ["b", "3", "2"],
  ].map(([key, revision, value]) => {
    return { key, create_revision: revision, mod_revision: revision, version: "1", value };
  });
  expect(response).toEqual({
    header: { cluster_id: "1", member_id: "1", revision: "3", raft_term: "1" },
    responses: [
      { response_put: { header } },
      { response_delete_range: { header, deleted: "1", prev_kvs: [a] } },
      {
        response_txn: {
          header: {},
          succeeded: true,
          responses: [{ response_range: { header, kvs: [b], count: "1" } }],
        },
      },
    ],
  });
});

it.each<[string, Json, number, string]>([
  ["Put", {}, 3, "key is not provided"],
  ["Put", { key: "a", lease: 9 }, 5, "requested lease not found"],
  ["Put", { key: "a", ignore_value: true }, 3, "key not found"],
  ["Put", { key: "a", value: "x".repeat(1_600_000) }, 3, "request is too large"],
  ["Range", { key: "a", revision: 9 }, 11, "mvcc: required revision is a future revision"],
  ["Range", { key: "a", sort_order: 7 }, 3, "invalid sort option"],
  ["Txn", { success: Array(2).fill({ request_put: { key: "a" } }) }, 3, "duplicate key given in txn request"],
  ["Txn", { compare: Array(129).fill({ key: "a" }) }, 3, "too many operations in txn request"],
  ["LeaseGrant", { TTL: "9000000001" }, 11, "too large lease TTL"],
])("%s fails with the code and the text of etcd (%#)", async (method, request, code, text) => {
  const { client } = await openServer();
  expect(await client.attempt(method, request)).toEqual({ code, message: `etcdserver: ${text}` });
});

it("a refusal and an unknown outcome have different errors, and a full disk still allows deletions", async () => {
  const { client, replica } = await openServer();
  const put = async () => (await client.attempt("Put", { key: "a" })).message;
  replica.blur("lost");
  expect(await put()).toBe("etcdserver: request timed out");
  replica.blur(undefined);
  replica.press("soft");
  expect(await put()).toBe("etcdserver: mvcc: database space exceeded");
  expect((await client.call("Alarm")).alarms).toMatchObject([{ alarm: "NOSPACE" }]);
  expect((await client.call("Txn", { success: [{ request_delete_range: { key: "a" } }] })).succeeded).toBe(true);
  replica.press("none");
  replica.refuse("no-quorum");
  Object.assign(client.raw.headers, { hasleader: "true", "grpc-timeout": "30m" });
  expect(await put()).toBe("etcdserver: no leader");
});

it("a replica without a quorum sends no snapshot", async () => {
  const { client, replica } = await openServer();
  await client.put("a");
  replica.refuse("no-quorum");
  await expect(client.open("Snapshot", {}).next()).rejects.toMatchObject({
    code: 14,
    message: expect.stringContaining("--stale"),
  });
});

it("the id of a lease keeps all 64 bits", async () => {
  const { client } = await openServer();
  for (const ID of ["9223372036854775807", "-9007199254740993"]) {
    await client.call("LeaseGrant", { ID, TTL: 1 });
    await client.put("a", "1", { lease: ID });
    expect(await client.call("LeaseTimeToLive", { ID, keys: true })).toMatchObject({
      ID,
      grantedTTL: "2",
      keys: ["a"],
    });
    expect(await client.open("LeaseKeepAlive", { ID }).next()).toMatchObject({ ID, TTL: "2" });
    expect((await client.call("Range", { key: "a" })).kvs[0].lease).toBe(ID);
  }
});

it("a long range shows one revision, although writes continue between its slices", async () => {
  const { client, run } = await openServer();
  await Promise.all(putsOf("k", 3000).map(run));
  let isReading = true;
  const writing = (async () => {
    for (let at = 2999; isReading; at--) await run(["ETCD.DELETE", `k0${at}`]);
  })();
  const { count, header, kvs } = await client.call("Range", EVERYTHING).finally(() => (isReading = false));
  await writing;
  expect(Number((await client.call("Range", { key: "k" })).header.revision)).toBeGreaterThan(
    Number(header.revision) + 1,
  );
  expect([Number(count), kvs.length]).toEqual(Array(2).fill(3000 - (Number(header.revision) - 31)));
});

it("each page of a list has the count of the rest, and a stream has the same keys", async () => {
  const { client, run } = await openServer();
  await Promise.all(putsOf("k", 5000).map(run));
  const revision = (await client.put("z")) - 1;
  await run("ETCD.DELETE k01 END k02");
  const pages: Json[] = [];
  for (const key of ["k", "k00500", "k01500", "k00100", "k04600"])
    pages.push(await client.call("Range", { key, range_end: "\0", limit: 500, revision }));
  expect(pages.map(({ count, kvs, more }) => [Number(count), kvs.length, more])).toEqual([
    ...[5000, 4500, 3500, 4900].map((count) => [count, 500, true]),
    [400, 400, undefined],
  ]);
  const stream = client.open("RangeStream", { ...EVERYTHING, limit: 1000, revision }, true);
  const parts: Json[] = [];
  for (let part = await stream.next(); part !== undefined; part = await stream.next()) parts.push(part.range_response);
  expect(parts.flatMap(({ kvs }) => kvs)).toEqual([...pages[0].kvs, ...pages[1].kvs]);
  expect(parts.map(({ count, more }) => [count, more]).slice(-2)).toEqual([
    [undefined, undefined],
    ["5000", true],
  ]);
});

it("a sorted range filters, sorts, and then applies its limit", async () => {
  const { client } = await openServer();
  for (const [key, value] of ["a3", "b1", "c2", "d9"]) await client.put(key!, value);
  const request = { ...EVERYTHING, sort_target: "VALUE", sort_order: "DESCEND", max_mod_revision: 4, limit: 2 };
  expect(await client.call("Range", request)).toMatchObject({
    kvs: [{ key: "a" }, { key: "c" }],
    more: true,
    count: "4",
  });
});

it("a large deletion returns the number of its keys, and other writes continue meanwhile", async () => {
  const { client, replica, run } = await openServer();
  await Promise.all(putsOf("k", 3000).map(run));
  const deletion = client.call("DeleteRange", { key: "k", range_end: "l" });
  await waitUntil(() => replica.submissions.length > 30);
  expect([await client.put("k02999", "new"), await client.values()]).toEqual([33, ["new"]]);
  expect(await deletion).toMatchObject({ header: { revision: "32" }, deleted: "3000" });
});

it("the concurrent calls of a client share the turns of its connection", async () => {
  const { client, replica } = await openServer();
  await Promise.all(["a", "b", "c"].map((key) => client.put(key, "v")));
  const connections = new Set(replica.submissions.slice(-3).map(({ connection }) => connection));
  expect([connections.size, connections.has(undefined)]).toEqual([1, false]);
});

it("a large deletion answers before its events are written", async () => {
  const { client, run } = await openServer({ config: { backgroundStepsPerCommit: 50 } });
  await Promise.all(putsOf("k", 3000).map(run));
  await client.call("DeleteRange", { key: "k00100", range_end: "k00200" });
  expect(await client.call("DeleteRange", EVERYTHING)).toMatchObject({ header: { revision: "33" }, deleted: "2900" });
  expect(await run("ETCD.DELETED 33")).toBeNull();
});

it("a large deletion returns the number of its keys even if a compaction passes it", async () => {
  const { client, replica, run } = await openServer();
  await Promise.all(putsOf("k", 3000).map(run));
  replica.hold();
  const deletion = client.call("DeleteRange", EVERYTHING);
  await waitUntil(() => replica.submissions.length > 30);
  void run("ETCD.COMPACT 32");
  replica.release();
  expect(await deletion).toMatchObject({ header: { revision: "32" }, deleted: "3000" });
});

it.each([
  ["DeleteRange", { ...EVERYTHING, prev_kv: true }],
  ["Txn", { success: [{ request_delete_range: EVERYTHING }] }],
  ["Txn", { success: [{ request_put: { key: "a" } }, { request_range: EVERYTHING }] }],
  ["Txn", { success: [{ request_range: EVERYTHING }] }],
])("a large request in one piece ends at the step limit, and changes nothing: %s %j", async (method, request) => {
  const { client, run } = await openServer({ config: { stepsPerCommand: 40_000, stepsPerQuery: 40_000 } });
  await Promise.all(putsOf("k", 4000).map(run));
  expect(await client.attempt(method, request)).toEqual({
    code: 3,
    message: expect.stringMatching(/exceeds the limit of 40000 steps; split it/),
  });
  expect(await client.call("Range", { ...EVERYTHING, count_only: true })).toMatchObject({
    header: { revision: "41" },
    count: "4000",
  });
});

it("the settings raise the limits of requests and of transactions", async () => {
  const { client, url } = await openServer({ request: 4_000_000, operations: 3000 });
  const watch = await client.watch({ key: "a", prev_kv: true });
  const value = "x".repeat(3_900_000);
  await client.put("a", value);
  const body = JSON.stringify({ key: btoa("a"), value: btoa(value) });
  expect((await fetch(`${url}/v3/kv/put`, { method: "POST", body })).status).toBe(200);
  expect((await eventsOf(watch, 2))[1].prev_kv.value.length).toBe(value.length);
  const puts = (count: number) =>
    Array.from({ length: count }, (_, at) => ({ request_put: { key: `k${at}`, value: "v" } }));
  expect((await client.call("Txn", { success: puts(3000) })).responses).toHaveLength(3000);
  const refusals = [
    await client.attempt("Put", { key: "a", value: value + "x".repeat(100_000) }),
    await client.attempt("Txn", { success: puts(3001) }),
    await client.attempt("Txn", { success: [...puts(2000), { request_txn: { success: puts(1000) } }] }),
  ];
  expect(refusals.map(({ message }) => /too \w+/.exec(message)?.[0])).toEqual(["too large", "too many", "too many"]);
});
