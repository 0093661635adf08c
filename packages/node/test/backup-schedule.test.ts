import { mkdirSync, readdirSync, truncateSync, writeFileSync } from "node:fs";
import { statfs } from "node:fs/promises";
import { join } from "node:path";
import { checkBackup, recorderFor, scheduleBackups, scheduledName } from "@quorate/replica";
import { createMetrics } from "@quorate/replica/open";
import { SILENT } from "@quorate/server";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import { createLocalCluster } from "../src/run/local-cluster.ts";
import { write } from "./power/requests.ts";

const HOUR_MS = 3_600_000;

it("a replica makes a backup when the last one is old enough, and keeps the newest ones", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  const options = { directory: temporaryDirectory("backups"), everyHours: 1, keep: 2 };
  const schedule = (instruments = createMetrics().instruments) =>
    scheduleBackups(cluster.replica(0), options, { instruments, logger: SILENT });
  const directory = join(options.directory, cluster.genesis.clusterId, "r1");
  mkdirSync(directory, { recursive: true });
  const days = ["2020-01-01", "2020-01-02", "2020-01-03"];
  for (const day of days) writeFileSync(join(directory, `quorate-${day}T00-00-00Z.backup`), "");
  writeFileSync(join(directory, "other"), "");
  try {
    await write(cluster.replica(0), "SET a 1");
    const { stop: end } = schedule();
    await waitUntil(() => readdirSync(directory).length === 3);
    await end();
    const [other, old, newest] = readdirSync(directory).sort();
    expect([other, old]).toEqual(["other", "quorate-2020-01-03T00-00-00Z.backup"]);
    expect(await checkBackup(join(directory, newest!))).toMatchObject({
      facts: { cluster: cluster.genesis.clusterId },
    });
    // The next one is not due yet.
    const { instruments } = createMetrics();
    await schedule(instruments).stop();
    expect((await instruments.scrape()).text).toContain('quorate_backup_overdue_seconds{place="directory"} 0\n');
    const time = Date.parse(newest!.replace(/^quorate-(.*T\d\d)-(\d\d)-(\d\dZ).*/, "$1:$2:$3"));
    expect((await instruments.scrape()).text).toContain(`backup_time_seconds{place="directory"} ${time / 1000}\n`);
    expect(readdirSync(directory)).toHaveLength(3);
  } finally {
    await cluster.close();
  }
});

it("a gap in the archive starts no backup if the directory lacks the space for it", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  onTestFinished(() => cluster.close());
  await write(cluster.replica(0), "SET a 1");
  const options = { directory: temporaryDirectory("backups"), everyHours: 1, keep: 2, archive: true };
  const directory = join(options.directory, cluster.genesis.clusterId, "r1");
  const newest = scheduledName();
  mkdirSync(directory, { recursive: true });
  const { bavail, bsize } = await statfs(directory);
  // The file is sparse, so it takes no space.
  writeFileSync(join(directory, newest), "");
  truncateSync(join(directory, newest), bavail * bsize + 2 ** 34);
  const errors: unknown[] = [];
  const logger = { ...SILENT, error: (facts: unknown) => void errors.push(facts) };
  const recorder = recorderFor(options)!;
  recorder.attach({ genesis: "", modules: [], keys: () => undefined, digest: () => undefined });
  const tools = { instruments: createMetrics().instruments, logger, recorder };
  const { close } = scheduleBackups(cluster.replica(0), options, tools);
  await waitUntil(() => errors.length > 0).finally(() => close(0));
  expect(errors).toEqual([{ error: expect.stringContaining("MiB free") }]);
  expect(readdirSync(directory)).toEqual([newest]);
});

it("the backups of a member with the name .. stay in the folder of its cluster", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  onTestFinished(() => cluster.close());
  const replica = cluster.replica(0);
  const directory = temporaryDirectory("backups");
  await write(replica, "SET a 1");
  const name = vi.spyOn(replica, "name", "get").mockReturnValue("..");
  const tools = { instruments: createMetrics().instruments, logger: SILENT };
  const { stop: end } = scheduleBackups(replica, { directory, everyHours: 1, keep: 1 }, tools);
  name.mockRestore();
  const find = () => readdirSync(directory, { recursive: true, encoding: "utf8" }).find((path) => /backup$/.test(path));
  await waitUntil(() => find() !== undefined).finally(end);
  expect(find()).toContain(join(cluster.genesis.clusterId, "%2E%2E", "quorate-"));
});

it("every replica warns two hours after a backup was due, even if none has the schedule any more", async () => {
  const cluster = await createLocalCluster({ replicas: 3 });
  onTestFinished(() => cluster.close());
  await write(cluster.replica(0), "SET a 1");
  const options = { directory: temporaryDirectory("backups"), everyHours: 5, keep: 1 };
  const { stop } = scheduleBackups(cluster.replica(0), options, {
    instruments: createMetrics().instruments,
    logger: SILENT,
  });
  const other = cluster.replica(1);
  const now = Date.now();
  await waitUntil(() => (other.stats()?.backupDueAt ?? 0) > now + HOUR_MS).finally(stop);
  const warnsAfter = (hours: number): boolean => {
    using _ = vi.spyOn(other, "unixTime").mockReturnValue(now + hours * HOUR_MS);
    return other.explain().diagnostics.some(({ kind }) => kind === "backups-missing");
  };
  expect([0, 6.9, 7.1].map(warnsAfter)).toEqual([false, false, true]);
});

it("a replica makes its first backup even if the cluster refuses to remember that", async () => {
  const cluster = await createLocalCluster({ replicas: 1 });
  onTestFinished(() => cluster.close());
  const replica = cluster.replica(0);
  await write(replica, "SET a 1");
  const submit = replica.submit.bind(replica);
  vi.spyOn(replica, "submit").mockImplementation((submission, done) =>
    submit({ ...submission, words: submission.words.with(1, Buffer.from("invalid")) }, done),
  );
  const directory = temporaryDirectory("backups");
  const tools = { instruments: createMetrics().instruments, logger: SILENT };
  const { stop } = scheduleBackups(replica, { directory, everyHours: 1, keep: 1 }, tools);
  const paths = () => readdirSync(directory, { recursive: true, encoding: "utf8" });
  await waitUntil(() => paths().some((path) => path.endsWith(".backup"))).finally(stop);
  expect(replica.stats()?.backupDueAt).toBeUndefined();
});
