import { execFile } from "node:child_process";
import { appendFileSync, cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

const run = promisify(execFile);

it("a new cluster starts with the content of a backup, also of one made from the last disk", async () => {
  const [node = "", command = ""] = await quorateCommand();
  const quorate = (...args: readonly string[]) => run(node, [command, ...args]);
  const before = await startProcessCluster();
  const client = await RespClient.connect(before.redisPort(0));
  const large = "x".repeat(100_000);
  client.send(["SET", "a", "1"], ["SET", "large", large], ["RPUSH", "list", "b", "c"], ["SET", "late", "1", "PX", "1"]);
  expect((await client.replies(4)).slice(0, 3)).toEqual(["OK", "OK", ":2"]);
  const token = await client.run("LOCK.TRY", "lock", "ann", "3600000");

  const file = join(temporaryDirectory("backup"), "monday.backup");
  const made = await quorate("backup", file, "--url", before.httpUrl(1));
  expect(made.stdout).toContain("commit");
  await expect(quorate("backup", file, "--url", before.httpUrl(1))).rejects.toThrow("exists");
  await expect(quorate("backup", join(`${file}s`, "a"), "--url", before.httpUrl(1))).rejects.toThrow("create it");
  expect((await quorate("backup", "verify", file)).stdout.replace(file, "")).toMatch(/^: intact, [1-9]\d* KiB, commit/);

  // Two disks are lost; the third is copied.
  for (const member of [0, 1]) await before.stop(member);
  const survivor = ["backup", `${file}-stale`, "--url", before.httpUrl(2)];
  await expect(quorate(...survivor)).rejects.toThrow("--stale");
  expect((await quorate(...survivor, "--stale")).stdout).toContain("intact");
  await before.stop(2);
  const last = `${file}-2`;
  await quorate("backup", "--config", join(before.directoryOf(2), "quorate.yaml"), last);

  for (const backup of [file, last]) {
    const after = await startProcessCluster({ backup });
    const reader = await RespClient.connect(after.redisPort(2));
    expect(await reader.run("GET", "large")).toBe(JSON.stringify(large));
    reader.send(
      ["GET", "a"],
      ["LRANGE", "list", "0", "-1"],
      ["EXISTS", "late"],
      ["LOCK.HOLDER", "lock"],
      ["INCR", "a"],
    );
    const replies = await reader.replies(5);
    expect(replies.slice(0, 3)).toEqual(['"1"', '["b" "c"]', ":0"]);
    expect(replies[3]).toContain(token);
    expect(replies[4]).toBe(":2");
    await after.kill(1);
    await after.start(1);
    expect(await (await RespClient.connect(after.redisPort(1))).run("GET", "a")).toBe('"2"');
  }

  appendFileSync(file, "x");
  await expect(quorate("backup", "verify", file)).rejects.toMatchObject({ code: 8 });
  expect(existsSync(`${file}.draft`)).toBe(false);
});

it("the state of a stopped replica gives no backup if it is older than the replica's newest epoch", async () => {
  const [node = "", command = ""] = await quorateCommand();
  const cluster = await startProcessCluster();
  const client = await RespClient.connect(cluster.redisPort(0));
  const data = join(cluster.directoryOf(2), "data");
  const state = join(data, "state-1");
  const old = temporaryDirectory("state");
  await client.run("SET", "a", "1");
  await (await RespClient.connect(cluster.redisPort(2))).run("GET", "a");
  await cluster.stop(2);
  cpSync(state, old, { recursive: true });
  await cluster.start(2);
  await client.run("MEMBER.SET", "r1", "STAKE", "2", "FORCE");
  await waitUntil(async () => (await client.run("SET", "a", "2")) === "OK");
  const reader = await RespClient.connect(cluster.redisPort(2));
  await waitUntil(async () => (await reader.run("GET", "a")) === '"2"');
  await cluster.stop(2);
  cpSync(old, state, { recursive: true });

  const file = join(temporaryDirectory("backup"), "old.backup");
  const backup = run(node, [command, "backup", "--config", join(cluster.directoryOf(2), "quorate.yaml"), file]);
  await expect(backup).rejects.toThrow("lacks commits before epoch 1");
  expect(existsSync(file)).toBe(false);
});
