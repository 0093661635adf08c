// etcd's clients repeat no write, and some errors close all watches of a stream. So the server waits where etcd waits.
import { waitUntil } from "@quorate/test-kit";
import { useTestClock } from "@quorate/test-kit/clock";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { expect, it, onTestFinished, vi } from "vitest";
import { etcdModule } from "../../src/module/index.ts";
import type { Call } from "../../src/server/call.ts";
import { Callers } from "../../src/server/callers.ts";
import { startEtcdServer } from "../../src/server/etcd-server.ts";
import { eventsOf, TestClient } from "../client.ts";
import { openServer } from "./open-server.ts";

it.each(["no-quorum", "recovering", "overloaded"] as const)(
  "a write and a read that the replica refuses as %s wait, and the write is applied once",
  async (reason) => {
    const { client, metric, replica } = await openServer();
    await client.put("a");
    replica.refuse(reason);
    const calls = Promise.all([client.put("b"), client.call("Range", { key: "a" })]);
    await expect.poll(() => metric("waiting_calls")).toBe(2);
    replica.refuse(undefined);
    expect(await calls).toMatchObject([3, { count: "1" }]);
    expect([await client.put("c"), await metric("waiting_calls")]).toEqual([4, 0]);
  },
);

it.each([
  ["no-quorum", {}, "request timed out"],
  ["no-quorum", { hasleader: "true" }, "no leader"],
  ["overloaded", { "grpc-timeout": "100m" }, "too many requests"],
] as const)("a write that is refused as %s with the headers %o ends with: %s", async (reason, headers, text) => {
  useTestClock();
  const { client, replica } = await openServer();
  Object.assign(client.raw.headers, headers);
  replica.refuse(reason);
  expect((await client.attempt("Put", { key: "a" })).message).toBe(`etcdserver: ${text}`);
});

it("a write is not repeated after an unknown outcome, or after its client has left", async () => {
  const { client, metric, replica } = await openServer();
  replica.blur("lost");
  await client.attempt("Put", { key: "a" });
  expect(replica.submissions).toHaveLength(1);
  replica.blur(undefined);
  replica.refuse("no-quorum");
  const put = client.open("Put", { key: "b" }, true);
  await expect.poll(() => metric("waiting_calls")).toBe(1);
  put.cancel();
  await expect.poll(() => metric("calls")).toBe(0);
  replica.refuse(undefined);
  expect(await client.put("c")).toBe(3);
});

it("a range that waits for its turn is cancelled when its client disconnects", async () => {
  const { client, replica, server } = await openServer();
  const read = vi.spyOn(replica, "read").mockImplementation(() => {});
  const range = client.attempt("Range", { key: "a" });
  await waitUntil(() => read.mock.calls.length > 0);
  client.raw.close();
  await range;
  await waitUntil(() => server.connections === 0);
  expect(read.mock.calls[0]![3]?.isClosed).toBe(true);
});

it("a read is not repeated after its socket has closed, even if its call has not ended yet", async () => {
  const replica = createSoloReplica({ modules: [etcdModule] });
  const { access, logger } = testHost(replica);
  const read = vi.spyOn(replica, "read");
  replica.refuse("overloaded");
  const call = { client: { socket: { destroyed: true } }, dueAt: Infinity, isOver: false } as Call;
  await expect(new Callers(replica, access, logger, () => false).read(call, ["ETCD.LEASES"])).rejects.toThrow("cancel");
  expect(read).toHaveBeenCalledOnce();
});

it("a replica that starts answers probes, and completes connections of gRPC only when it is ready", async () => {
  const replica = createSoloReplica({ modules: [etcdModule] });
  replica.refuse("recovering");
  const server = await startEtcdServer(testHost(replica));
  onTestFinished(() => server.close());
  const url = `http://${server.address}`;
  let isConnected = false;
  const connecting = TestClient.connect(url).finally(() => (isConnected = true));
  await waitUntil(() => server.connections === 1);
  const early = fetch(`${url}/v3/kv/put`, { method: "POST", body: '{"key":"Yg=="}' });
  expect([(await fetch(`${url}/health`)).status, isConnected]).toEqual([503, false]);
  replica.refuse(undefined);
  const client = await connecting;
  const stream = await client.watch({ key: "a" });
  await client.put("a");
  expect([(await eventsOf(stream, 1)).length, (await early).status]).toEqual([1, 200]);
});

it("without a quorum, a stream gets new watches, and keeps its older ones", async () => {
  const { client, replica } = await openServer();
  await client.put("a");
  const stream = await client.watch({ key: "a" });
  replica.refuse("no-quorum");
  for (const more of [{}, { start_revision: 3 }]) {
    stream.send({ create_request: { key: "a", ...more } });
    expect(await stream.next()).toMatchObject({ created: true, header: { revision: "2" } });
  }
  replica.refuse(undefined);
  await client.put("a");
  expect(await eventsOf(stream, 3)).toMatchObject(Array(3).fill({ kv: { mod_revision: "3" } }));
});

it("a new watch waits while an import copies keys", async () => {
  const { client, replica, run } = await openServer();
  await run("ETCD.IMPORT BEGIN 900");
  const opening = client.watch({ key: "a" });
  await waitUntil(() => replica.reads.length > 0);
  await run("ETCD.IMPORT END 1");
  const stream = await opening;
  await client.put("a");
  expect(await eventsOf(stream, 1)).toMatchObject([{ kv: { mod_revision: "901" } }]);
});
