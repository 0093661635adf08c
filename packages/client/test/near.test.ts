// The client prefers a near replica, and returns to it after a failure.
import { setTimeout as sleep } from "node:timers/promises";
import { waitUntil } from "@quorate/test-kit";
import { afterEach, expect, it, vi } from "vitest";
import { connect } from "../src/index.ts";
import { newReplica, Replicas } from "../src/request/replicas.ts";
import { FakeCluster } from "./fake-cluster.ts";

const FAR_MS = 80;

let cluster: FakeCluster | undefined;
afterEach(() => cluster?.stop());

it("uses the near replica, sends it no command while it is not ready, and returns", async () => {
  cluster = await FakeCluster.start(3);
  const near = cluster.replicas[0]!;
  const asked: string[] = [];
  let last = "";
  const client = connect(cluster.urls, {
    async fetch(url, init) {
      const { origin, pathname } = new URL(url as string);
      if (origin === near.url) asked.push(pathname);
      else await sleep(FAR_MS);
      if (init?.method === "POST") last = origin;
      return await fetch(url, init);
    },
  });
  let count = 0;
  const writeUntil = (isDone: () => boolean): Promise<void> =>
    waitUntil(async () => (await client.incr("n")) === ++count && isDone());
  await writeUntil(() => last === near.url);
  near.isolated = true;
  await writeUntil(() => last !== near.url);
  asked.length = 0;
  await writeUntil(() => asked.includes("/readyz"));
  expect(asked.filter((path) => path !== "/readyz" && path !== "/v1/members")).toEqual([]);
  near.isolated = false;
  await writeUntil(() => last === near.url);
  expect(await client.get("n")).toBe(String(count));
  await client.close();
});

it("no longer prefers the near replica when the cluster has changed to Byzantine mode", async () => {
  cluster = await FakeCluster.start(4);
  const ready = vi.spyOn(Replicas.prototype, "ready");
  let byzantine = 0;
  const client = connect(cluster.urls, {
    followMembers: false,
    async fetch(url, init) {
      const report = { cluster: "c", epoch: byzantine, fault: { byzantine }, members: [] };
      const response = String(url).endsWith("/v1/members") ? Response.json(report) : await fetch(url, init);
      return new Response(response.body, {
        status: response.status,
        headers: [...response.headers, ["quorate-epoch", String(report.epoch)]],
      });
    },
  });
  await client.incr("n");
  const replicas = ready.mock.contexts[0] as Replicas;
  ready.mockRestore();
  const [near, far] = replicas.all;
  const firstAfterFar = () => {
    for (const each of replicas.all) Object.assign(each, { isMeasured: true, tripMs: each === near ? 0 : FAR_MS });
    replicas.recordAnswer(far!);
    return replicas.ready()[0];
  };
  expect(firstAfterFar()).toBe(near);
  byzantine = 1;
  await client.incr("n");
  await waitUntil(() => firstAfterFar() === far);
  await client.close();
});

it.each([
  [[4.5, 0.2, 0.3], "a"],
  [[60, 30, 0.2], "c"],
  [[60, Infinity, Infinity], "a"],
])("with the round trips %j, the replica after the first one is %s", (trips, wanted) => {
  const replicas = new Replicas([], () => {});
  replicas.all = trips.map((tripMs, at) => ({ ...newReplica("abc"[at]!), tripMs, isMeasured: tripMs < Infinity }));
  replicas.recordAnswer(replicas.all[0]!);
  expect(replicas.ready()[0]!.url).toBe(wanted);
});

it("quick answers attract no command to a replica that is not measured, as in Byzantine mode", () => {
  const replicas = new Replicas([], () => {});
  replicas.all = [20, 20, 0.1].map((tripMs, at) => ({ ...newReplica("abc"[at]!), tripMs }));
  expect(replicas.ready()).toEqual(replicas.all);
});
