import { connect } from "@quorate/client";
import { SYSTEM_CLOCK } from "@quorate/replica/internals";
import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { read, replyValue, write } from "../power/requests.ts";
import { openRealCluster } from "./real-cluster.ts";

const DAY_MS = 86_400_000;

it("after all clocks were a day ahead, explain names the jump, keys expire, and Unix times and signed writes work", async () => {
  let errorMs = DAY_MS;
  const clock = { ...SYSTEM_CLOCK, wall: () => Date.now() + errorMs };
  const cluster = await openRealCluster({ replicas: 4, byzantine: 1, clock });
  const replica = cluster.replica(0);
  await write(replica, "SET a 1");
  errorMs = 0;
  await waitUntil(() =>
    cluster.replicas.every((each) =>
      each!.explain().diagnostics.some(({ what }) => what.includes("24 h ahead of the clocks")),
    ),
  );
  expect(Math.abs(replica.unixTime() - Date.now())).toBeLessThan(DAY_MS / 100);

  await write(replica, `SET unix 1 PXAT ${Date.now() + DAY_MS / 2}`);
  await write(replica, "SET short 1 PX 50");
  await waitUntil(async () => replyValue(await read(replica, "EXISTS short")) === 0);
  expect(replyValue(await read(replica, "EXISTS unix"))).toBe(1);

  const client = connect(cluster.urls);
  onTestFinished(() => client.close());
  await expect(client.incr("count")).rejects.toMatchObject({ code: "REJECTED" });
  expect(await client.incr("count")).toBe(1);
});
