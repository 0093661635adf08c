import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { backupBytes, backupKeyId, checkBackup, scheduledName } from "@quorate/replica";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { run, start } from "../cli/run.ts";
import { createInitialMembers, formed, type InitialMembers, TOKENS, valueAt } from "./initial-members.ts";

const filesBelow = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true }).flatMap((entry) =>
    entry.isFile() ? join(entry.parentPath, entry.name) : [],
  );

/** Waits until a replica has made a scheduled backup, and resolves with the path of that backup. */
async function scheduled(cluster: InitialMembers, name: string): Promise<string> {
  await cluster.logs(name, /made a backup/);
  return /"path":"([^"]+Z\.backup)"/.exec(cluster.logOf(name))![1]!;
}

/** Starts a replica. Resolves with "runs" if it opens, or with its exit code if it exits first. */
const outcomeOf = (cluster: InitialMembers, name: string, ...flags: string[]) => {
  let outcome: number | string | null | undefined;
  void cluster.start(name, ...flags).code.then((code) => (outcome ??= code));
  return waitUntil(
    () => (outcome ??= /"msg":"open"/.test(cluster.logOf(name)) ? "runs" : undefined) !== undefined,
  ).then(() => outcome);
};

describe("scheduled backups", () => {
  it("of a lost cluster stay when an empty cluster uses the same folder", async () => {
    const cluster = await formed("a");
    const flags = ["--backup-directory", cluster.path("backups"), "--backup-keep", "1", "--backup-hours", "0.00001"];
    await cluster.end("a");
    cluster.start("a", ...flags);
    const precious = await scheduled(cluster, "a");
    await cluster.end("a");
    cluster.lose("a");
    cluster.start("a");
    await cluster.ready("a");
    await cluster.end("a");
    // Names have whole seconds.
    await waitUntil(() => scheduledName() !== basename(precious));
    cluster.start("a", ...flags);
    await scheduled(cluster, "a");
    await cluster.end("a");
    expect(existsSync(precious)).toBe(true);
  });

  it("contain all writes that the cluster has acknowledged before the time in their name", async () => {
    const cluster = await formed();
    await valueAt(cluster, "c");
    await cluster.end("c");
    await cluster.ask("a", "call", "SET", "k", "missed by c");
    await cluster.end("ab");
    cluster.start("c", "--backup-directory", cluster.path("backups"));
    await cluster.waits("c", /reaches/);
    cluster.start("a");
    expect(readFileSync(await scheduled(cluster, "c")).includes("missed by c")).toBe(true);
  });

  it("continue after a backup with a future time, and remove the rest of an interrupted one", async () => {
    const cluster = await formed("a");
    const flags = ["--backup-directory", cluster.path("backups"), "--backup-keep", "1"];
    await cluster.end("a");
    cluster.start("a", ...flags);
    const first = await scheduled(cluster, "a");
    await cluster.end("a");
    const future = join(dirname(first), "quorate-2999-01-01T00-00-00Z.backup");
    renameSync(first, future);
    writeFileSync(join(dirname(first), "quorate-2020-01-01T00-00-00Z.backup.draft"), "");
    cluster.start("a", ...flags);
    await waitUntil(() => /made a backup/.test(cluster.logOf("a")), "a backup", 30_000);
    const second = await scheduled(cluster, "a");
    await cluster.end("a");
    const names = readdirSync(dirname(first)).filter((name) => !name.endsWith(".archive"));
    expect(names.sort()).toEqual([basename(second), basename(future)]);
  });

  it.each([
    [["--observer"], "made a backup"],
    [["--spare", "300"], "a spare makes no backups"],
  ])("of a replica that was added with %j log %j", async (flags, message) => {
    const cluster = await formed("a");
    const token = (await cluster.ask("a", "member", "add", "b", ...flags)).stdout.trim().split(/\s/).at(-1)!;
    const folders = ["--dir", cluster.path("b"), "--backup-directory", cluster.path("backups")];
    const listen = [
      "--peers-listen",
      cluster.peer("b"),
      "--redis-listen",
      cluster.peer("c"),
      "--http-listen",
      cluster.peer("d"),
    ];
    const { code, output, signal } = start(["join", token, ...folders, ...listen]);
    atEnd(() => {
      signal("SIGTERM");
      return code;
    });
    await waitUntil(
      () => output.stderr.includes(message),
      () => output.stderr,
      120_000,
    );
  });

  it("need a key for S3 at the start, and show their failures in the metrics", async () => {
    const cluster = await createInitialMembers({ initialMembers: "a", inProcess: true });
    expect(await outcomeOf(cluster, "a", "--backup-s3-url", "s3://backups")).toBe(EXIT.configuration);
    expect(cluster.logOf("a")).toContain("set AWS_ACCESS_KEY_ID");
    cluster.start("a", "--backup-directory", join(cluster.path("secret"), "below-a-file"));
    await cluster.logs("a", /the scheduled backup failed/);
    await cluster.ready("a");
    const { text } = await cluster.get("a", "/metrics", TOKENS.monitor);
    expect(text).toContain('quorate_backup_failures_total{place="directory"} 1\n');
    expect(Number(/^quorate_backup_overdue_seconds\S+ (.*)$/m.exec(text)?.[1])).toBeGreaterThan(0);
  });
});

describe("join.restore", () => {
  it("forms no empty cluster if the first initial member lacks the setting, and warns if a cluster exists", async () => {
    const old = await formed("a");
    const cluster = await createInitialMembers({ initialMembers: "ab", inProcess: true });
    const restore = ["--join-restore", old.path("backup")];
    await old.ask("a", "backup", old.path("backup"));
    cluster.start("a");
    cluster.start("b", ...restore);
    await cluster.waits("b", /join.restore|^ok$/m);
    expect(cluster.clusterOf("b")).toBeUndefined();
    await cluster.waits(
      "a",
      /only some initial members have join.restore: b; give all initial members the same backup/,
    );
    await cluster.end("a");
    cluster.start("a", ...restore);
    await cluster.ready("ab");
    expect(await valueAt(cluster, "b")).toBe('"kept"\n');
    expect(cluster.logOf("b")).not.toContain("has no effect");

    await old.end("a");
    old.start("a", ...restore);
    await old.logs("a", /join.restore has no effect/);
  });

  it("refuses a backup with stake, whose attesters it cannot replace", async () => {
    const old = await formed("a");
    await old.ask("a", "backup", old.path("backup"));
    await old.end("a");
    old.lose("a");
    const { facts } = await checkBackup(old.path("backup"));
    const services = { ledger: { stake: { attesters: [`0x${"1".repeat(40)}`], code: "0x" } } };
    const snapshot = { level: facts.level, pieces: [Buffer.from("state")] } as never;
    writeFileSync(old.path("staked"), Buffer.concat([...backupBytes(snapshot, { ...facts, services })]));
    expect(await outcomeOf(old, "a", "--join-restore", old.path("staked"))).toBe(EXIT.configuration);
    expect(old.logOf("a")).toContain("use quorate restore");
  });
});

it("with a key, each command refuses a plain backup until the operator has encrypted it on purpose", async () => {
  const old = await formed("a");
  const cluster = await createInitialMembers({ initialMembers: "a", inProcess: true });
  const backup = old.path("backup");
  const key = ["--encryption-file", old.path("data.key")];
  await old.ask("a", "backup", backup);
  await old.end("a");
  await run("encryption", "key", key[1]!);
  const refusal = `${backup} is not an encrypted backup`;
  const commands = [
    ["backup", "verify", backup],
    ["restore", backup, "--members", "a=127.0.0.1:9001", "--dir", old.path("restored")],
    ["encryption", "backups", backup],
  ];
  for (const words of commands)
    expect(await run(...words, ...key)).toMatchObject({
      code: EXIT.corruption,
      stderr: expect.stringContaining(refusal),
    });
  expect(await outcomeOf(cluster, "a", ...key, "--join-restore", backup)).toBe(EXIT.corruption);
  expect(cluster.logOf("a")).toContain(refusal);
  await run("encryption", "backups", "--plain", backup, ...key);
  for (const words of commands) expect(await run(...words, ...key)).toMatchObject({ code: 0 });
});

it("initial members with encryption restore a backup, replace a volume and add a member without writing plain text", async () => {
  const old = await formed("a");
  const cluster = await createInitialMembers({ inProcess: true });
  await old.ask("a", "call", "SET", "k", "swordfish");
  await old.ask("a", "backup", old.path("backup"));
  await old.end("a");
  mkdirSync(cluster.path("keys"));
  // Each replica has a key of its own.
  for (const name of "abcd") await run("encryption", "key", cluster.path("keys", name));
  const keyOf = (name: string) => ["--encryption-file", cluster.path("keys", name)];
  for (const name of "abcd") {
    copyFileSync(old.path("backup"), old.path(`${name}.backup`));
    await run("encryption", "backups", "--plain", ...keyOf(name), old.path(`${name}.backup`));
  }
  const startOne = (name: string) => cluster.start(name, ...keyOf(name), "--join-restore", old.path(`${name}.backup`));
  for (const name of "abc") startOne(name);
  for (const name of "abc") {
    const copy = cluster.path(name, "initial-state");
    await waitUntil(() => existsSync(copy));
    expect(backupKeyId(copy)).toBeDefined();
  }
  await cluster.ready("abc");
  await cluster.ask("a", "call", "SET", "later", "swordfish");
  await cluster.end("c");
  cluster.lose("c");
  for (const name of "cd") startOne(name);
  await cluster.ready("cd");
  for (const name of "abcd") {
    expect(await valueAt(cluster, name)).toBe('"swordfish"\n');
    expect((await cluster.get(name, "/metrics", TOKENS.monitor)).text).toContain("\nquorate_encrypted 1\n");
  }
  await cluster.end("abcd");
  const files = [..."abcd"].flatMap((name) => filesBelow(cluster.path(name)));
  expect(files.filter((path) => readFileSync(path).includes("swordfish"))).toEqual([]);
  expect(await outcomeOf(cluster, "d")).toBe(EXIT.configuration);
  expect(cluster.logOf("d")).toContain("is encrypted with the key");
});
