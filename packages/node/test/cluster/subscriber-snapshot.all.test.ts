// A member that catches up from a snapshot has passed over messages. Only the end of its connection tells a subscriber of that.
import { SILENT } from "@quorate/server";
import { RespClient, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { write } from "../power/requests.ts";

it("a member closes its subscribers when it restores a snapshot", async () => {
  let isRestored = false;
  const cluster = await startCluster({
    redis: {},
    limits: { gcDepth: 24, weakDepth: 12, checkpointCommits: 32 },
    logger: { ...SILENT, info: (_, message) => (isRestored ||= message === "restored the state of a peer's snapshot") },
  });
  const publisher = cluster.replica(0);
  const away = cluster.replica(2);
  const subscriber = await RespClient.connect(cluster.redisPort(2));
  await subscriber.run("SUBSCRIBE", "news");
  await write(publisher, "PUBLISH news first");
  expect(await subscriber.reply()).toContain("first");
  cluster.links.isolate(2);
  await write(publisher, "PUBLISH news missed");
  for (let at = 0; at < 600; at++) await write(publisher, `SET filler ${"x".repeat(300_000)}`);
  cluster.links.rejoin(2);
  await waitUntil(() => isRestored && away.ready().ready);
  await write(publisher, "PUBLISH news later");
  expect(await subscriber.end()).toBe("");
}, 120_000);
