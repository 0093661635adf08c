// The engine queues 4 MiB of commands. A larger burst waits in front of that queue.
import { RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { TestClient } from "../../../../services/etcd/test/client.ts";

const WRITES = 40;
const VALUE = "v".repeat(256 * 1024);

it("40 writes of 256 KiB that arrive together all succeed, through each server", async () => {
  const cluster = await startProcessCluster({ replicas: 1, etcd: true });
  const burst = async (write: (at: number) => Promise<unknown>) =>
    new Set(await Promise.all(Array.from({ length: WRITES }, (_, at) => write(at))));

  const redis = await Promise.all(Array.from({ length: WRITES }, () => RespClient.connect(cluster.redisPort(0))));
  expect(await burst((at) => redis[at]!.run("SET", `redis${at}`, VALUE))).toEqual(new Set(["OK"]));
  for (const client of redis) client.close();

  const request = { method: "PUT", body: VALUE, headers: { "content-type": "application/octet-stream" } };
  const put = async (at: number) => (await fetch(`${cluster.httpUrl(0)}/v1/kv/http${at}`, request)).status;
  expect(await burst(put)).toEqual(new Set([200]));

  const etcd = await TestClient.connect(cluster.etcdUrl(0));
  expect((await burst((at) => etcd.put(`etcd${at}`, VALUE))).size).toBe(WRITES);
});
