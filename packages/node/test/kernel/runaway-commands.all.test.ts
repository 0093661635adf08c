// Commands whose declared prices are too low. Only the counters keep them from ending or stalling a replica with the smallest heap.
import { atEnd, RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

it("a replica with a heap of 512 MB refuses a script that compiles a table with a million items", async () => {
  const cluster = await startProcessCluster({ replicas: 1, nodeFlags: ["--max-old-space-size=512"] });
  const client = await RespClient.connect(cluster.redisPort(0));
  atEnd(() => client.close());
  const script = "loadstring('return {' .. ('a,'):rep(1.5e6) .. '}') return 1";
  for (const name of ["EVAL", "EVAL_RO"])
    expect(await client.run(name, script, "0")).toContain("allocates more than 201326592 bytes");
  expect(await client.run("EVAL", "return 1", "0")).toBe(":1");
  expect(await (await fetch(`${cluster.httpUrl(0)}/metrics`)).text()).toContain(
    'quorate_runaway_commands_total{limit="bytes"} 2',
  );
});
