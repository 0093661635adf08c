import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";

const SCRIPT = "for i = 1, 1e9 do string.format('%15s', 'x') end";
const PROGRAM = `import { endScope, RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
const cluster = await startProcessCluster({ replicas: 1, nodeFlags: ["--max-old-space-size=512"] });
const client = await RespClient.connect(cluster.redisPort(0));
await client.run("SET", "ordinary", "work");
await client.run("EVAL", ${JSON.stringify(SCRIPT)}, "0");
await endScope();
process.exit(0);`;

it("a program with the counter check fails when a counter has decided in a replica that was killed since", () => {
  const flags = ["--conditions=@quorate/source", "--import=../loader.mjs", "--require=./counter-check.cjs"];
  const { status, stderr } = spawnSync(process.execPath, [...flags, "--input-type=module", "--eval", PROGRAM], {
    cwd: import.meta.dirname,
    encoding: "utf8",
  });
  expect(stderr).toContain("a counter has decided in 1 of the commits");
  expect(status).toBe(1);
}, 300_000);
