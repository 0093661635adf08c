// Programs for Redis, unmodified and behind HAProxy with one address: first quietly, then while a replica is killed every five
// seconds.
import { pause } from "@quorate/test-kit";
import { hasHaproxy, startHaproxy } from "@quorate/test-kit/haproxy";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { RollingKills } from "@quorate/test-kit/rolling-kills";
import { beforeAll, describe, expect, it } from "vitest";
import { NODE_PROGRAMS } from "./node-programs.ts";
import { processPrograms } from "./process-programs.ts";
import type { Program } from "./program.ts";

const COUNT = 20;
/** The duration of a program's work while replicas are killed. It is long enough for several kills. */
const WORK_MS = 10_000;
const LIMIT_MS = 180_000;

const ALL: readonly (Program & { readonly isMissing?: boolean })[] = [...NODE_PROGRAMS, ...processPrograms()];
const programs = ALL.filter(({ isMissing }) => !isMissing);

describe.skipIf(!hasHaproxy)("behind HAProxy", () => {
  let cluster: ProcessCluster;
  let url: string;

  beforeAll(async () => {
    cluster = await startProcessCluster({ replicas: 3 });
    url = `redis://127.0.0.1:${await startHaproxy(cluster)}`;
  });

  it.for(ALL)("$name works", async (program, { skip }) => {
    skip(program.isMissing === true, `${program.name} is not installed`);
    await program.run({ url, prefix: "quiet", count: COUNT, workMs: 0, isQuiet: true });
  });

  it("all programs work while replicas are killed", async () => {
    const kills = new RollingKills(cluster, [0, 1, 2]);
    kills.start();
    const run = { url, prefix: "killed", count: COUNT, workMs: WORK_MS, isQuiet: false };
    const limit = pause(LIMIT_MS).then(() => Promise.reject(new Error("it did not end in time")));
    const start = performance.now();
    const results = await Promise.allSettled(
      programs.map(async (program) => {
        await Promise.race([program.run(run), limit]);
        console.log(`${program.name}: ${Math.round((performance.now() - start) / 1000)} s`);
      }),
    );
    await kills.stop();
    for (const [at, result] of results.entries())
      expect
        .soft([programs[at]!.name, "reason" in result ? result.reason : undefined])
        .toEqual([programs[at]!.name, undefined]);
    console.log(`${kills.count} replicas were killed`);
  });
});
