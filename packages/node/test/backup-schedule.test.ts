import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkBackup, scheduleBackups } from "@quorate/replica";
import { SILENT } from "@quorate/server";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { createLocalCluster } from "../src/local-cluster.ts";
import { write } from "./power/requests.ts";

it("a replica makes a backup when the last one is old enough, and keeps the newest ones", async () => {
  const directory = temporaryDirectory("backups");
  const days = ["2020-01-01", "2020-01-02", "2020-01-03"];
  for (const day of days) writeFileSync(join(directory, `quorate-${day}T00-00-00Z.backup`), "");
  writeFileSync(join(directory, "other"), "");
  const cluster = await createLocalCluster({ replicas: 1 });
  const options = { directory, everyHours: 1, keep: 2 };
  try {
    await write(cluster.replica(0), "SET a 1");
    const end = scheduleBackups(cluster.replica(0), options, SILENT);
    await waitUntil(() => readdirSync(directory).length === 3);
    await end();
    const [other, old, newest] = readdirSync(directory).sort();
    expect([other, old]).toEqual(["other", "quorate-2020-01-03T00-00-00Z.backup"]);
    expect(await checkBackup(join(directory, newest!))).toMatchObject({
      facts: { cluster: cluster.genesis.clusterId },
    });
    // The next one is not due yet.
    await scheduleBackups(cluster.replica(0), options, SILENT)();
    expect(readdirSync(directory)).toHaveLength(3);
  } finally {
    await cluster.close();
  }
});
