import { rmSync } from "node:fs";
import { join } from "node:path";
import { isSupervisorFrame } from "@quorate/engine/internals";
import { waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { call } from "quorate";
import { expect, it } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";

it("a member that lost the last certificate keeps its blocks of the epoch after it", async () => {
  let dropsBlocks = false;
  const cluster = await startCluster({
    wrapTransport: (transport) =>
      overridden(transport, {
        send(to, channel, frame) {
          if (!dropsBlocks || isSupervisorFrame(frame)) transport.send(to, channel, frame);
        },
      }),
  });
  await cluster.rotateKey(0);
  for (let count = 0; count < 5; count++) await call(cluster.replica(2), "INCR", "a");
  await cluster.kill(2);
  rmSync(join(cluster.directoryOf(2), "epochs"));
  dropsBlocks = true;
  const restarted = await cluster.start(2);
  await waitUntil(() => restarted.epoch.epoch === 1 && restarted.status().ownRound >= 5, "the own blocks of epoch 1");
  expect(restarted.role).toBe("member");
});
