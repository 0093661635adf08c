// Scheduled backups cannot end in silence: docs/backup.md, "If the backups have ended".
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ExplainReport } from "@quorate/client/api";
import { atEnd, freePorts, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { run, start } from "./run.ts";

const WARNING = "the old cluster had scheduled backups, and the new one makes none";
const WAIT_MS = 60_000;

/** Runs `init` or `restore` for a cluster of one member. */
async function create(...words: readonly string[]): Promise<{ readonly config: string; readonly stderr: string }> {
  const directory = join(temporaryDirectory("cluster"), "new");
  const { code, stderr } = await run(...words, "--members", `a=127.0.0.1:${await freePorts(1)}`, "--dir", directory);
  expect(code, stderr).toBe(0);
  return { config: join(directory, "a/quorate.yaml"), stderr };
}

async function serve(config: string, ...flags: readonly string[]) {
  const [redis = 0, http] = await freePorts(2);
  const listen = ["--redis-listen", `127.0.0.1:${redis}`, "--http-listen", `127.0.0.1:${http}`];
  const replica = start(["start", "--config", config, ...listen, ...flags]);
  const stop = async (): Promise<void> => {
    replica.signal("SIGTERM");
    await replica.code;
  };
  atEnd(stop);
  await replica.sent("ready");
  const get = (path: string) => fetch(`http://127.0.0.1:${http}${path}`);
  return {
    stop,
    log: () => replica.output.stderr,
    client: await RespClient.connect(redis),
    metric: async () => /^quorate_backups_missing (.*)$/m.exec(await (await get("/metrics")).text())?.[1],
    async warns(): Promise<boolean> {
      const { diagnostics } = (await (await get("/v1/explain")).json()) as ExplainReport;
      return diagnostics.some(({ kind, severity }) => kind === "backups-missing" && severity === "warning");
    },
  };
}

/** Returns a stopped cluster that has made its first scheduled backup, and has lost the schedule. */
async function afterFirstBackup() {
  const { config } = await create("init");
  const folder = temporaryDirectory("backups");
  const replica = await serve(config, "--backup-directory", folder);
  await replica.client.run("SET", "a", "1");
  await waitUntil(() => replica.log().includes("made a backup"), "a backup", WAIT_MS);
  expect([await replica.warns(), await replica.metric()]).toEqual([false, "0"]);
  await replica.stop();
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((path) => path.endsWith(".backup"));
  expect(files).toHaveLength(1);
  return { config, folder, file: join(folder, files[0]!) };
}

it("a cluster that is restored from the first scheduled backup warns until it has made one itself", async () => {
  const { file, folder } = await afterFirstBackup();
  const { config, stderr } = await create("restore", file);
  expect(stderr).toContain(WARNING);
  expect((await create("restore", folder)).stderr).toContain(WARNING);

  const without = await serve(config);
  expect([await without.warns(), await without.metric()]).toEqual([true, "1"]);
  expect(without.log()).toContain("the cluster expects scheduled backups");
  await without.stop();

  const blocked = join(temporaryDirectory("backups"), "file");
  writeFileSync(blocked, "");
  const failing = await serve(config, "--backup-directory", blocked);
  await waitUntil(() => failing.log().includes("the scheduled backup failed"), "the failure", WAIT_MS);
  expect(await failing.warns()).toBe(true);
  await failing.stop();

  rmSync(blocked);
  const working = await serve(config, "--backup-directory", blocked);
  await waitUntil(async () => !(await working.warns()), "the end of the warning", WAIT_MS);
  expect(readdirSync(blocked)).toHaveLength(1);
});

it("a recovery warns unless its member has the schedule, and an operator can end the warning for good", async () => {
  const recover = async (config: string) => {
    const directory = join(temporaryDirectory("recovered"), "new");
    const { code, stderr } = await run("recover", "apply", "--config", config, "--dir", directory, "--force");
    expect(code, stderr).toBe(0);
    return { config: join(directory, "quorate.yaml"), stderr };
  };
  const first = await recover((await afterFirstBackup()).config);
  expect(first.stderr).toContain(WARNING);
  const replica = await serve(first.config);
  expect(await replica.warns()).toBe(true);
  expect(await replica.client.run("SETTING.SET", "expect-backups", "no")).toBe("OK");
  expect([await replica.warns(), await replica.metric()]).toEqual([false, "0"]);
  await replica.stop();
  expect((await recover(first.config)).stderr).not.toContain(WARNING);

  const { config, folder } = await afterFirstBackup();
  writeFileSync(config, `${readFileSync(config, "utf8")}\nbackup: { directory: ${JSON.stringify(folder)} }\n`);
  expect((await recover(config)).stderr).not.toContain(WARNING);
});
