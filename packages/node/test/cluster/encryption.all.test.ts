// Tests encryption at rest on real processes, by searching all their files for plaintext.
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { StatusReport } from "@quorate/client/api";
import { makeEncryptionKey, parseEncryptionKeys } from "@quorate/replica";
import { freePorts, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { run, start } from "../cli/run.ts";

const MARK = "MARKED";
const LARGE = `${MARK} large `.repeat(1000);

const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());

const plainFiles = (...directories: readonly string[]): string[] =>
  directories.flatMap(filesIn).filter((path) => readFileSync(path).includes(MARK));

const idOf = (key: string): string => parseEncryptionKeys(key)[0].id;

async function encryptionOf(cluster: ProcessCluster, index: number) {
  const response = await fetch(`${cluster.httpUrl(index)}/v1/status`);
  return ((await response.json()) as StatusReport).storage.encryption;
}

async function write(port: number, round: string): Promise<void> {
  const client = await RespClient.connect(port);
  const commands = [
    ["SET", `${MARK}:${round}`, `${MARK} value`],
    ["SET", `${MARK}:large:${round}`, LARGE],
    ["HSET", `${MARK}:hash`, `${MARK} ${round}`, MARK],
    ["SET", `${MARK}:deleted`, MARK],
    ["DEL", `${MARK}:deleted`],
  ];
  for (const words of commands) expect(await client.run(...words)).toMatch(/^(OK|:1)$/);
}

async function expectData(port: number, rounds: readonly string[]): Promise<void> {
  const client = await RespClient.connect(port);
  expect(await client.run("HLEN", `${MARK}:hash`)).toBe(`:${rounds.length}`);
  for (const round of rounds) expect(await client.run("GET", `${MARK}:large:${round}`)).toBe(JSON.stringify(LARGE));
}

/** Starts a replica in this process, and returns its Redis port and a function that stops it. */
async function startHere(config: string, env: Record<string, string>) {
  const [redis, peer] = await freePorts(2);
  const listen = [
    "--redis-listen",
    `127.0.0.1:${redis}`,
    "--http-listen",
    "off",
    "--peers-listen",
    `127.0.0.1:${peer}`,
  ];
  const replica = start(["start", "--config", config, ...listen], { env });
  await replica.sent("ready");
  const stop = (): Promise<number> => {
    replica.signal("SIGTERM");
    return replica.code;
  };
  return { port: redis!, stop };
}

it("no file shows a key or a value after encryption, an interrupted rotation, a lost disk, restore and recover", async () => {
  const first = makeEncryptionKey();
  const second = makeEncryptionKey();
  const third = makeEncryptionKey();
  const backups = temporaryDirectory("backups");
  const keyFile = join(temporaryDirectory("keys"), "data.key");
  const setKeys = (...keys: readonly string[]): void => writeFileSync(keyFile, keys.join("\n"), { mode: 0o600 });
  const flags = ["--encryption-file", keyFile];
  const members = [0, 1, 2];
  const cluster = await startProcessCluster();
  const folders = members.map((index) => cluster.directoryOf(index));
  const configOf = (index: number): string => join(folders[index]!, "quorate.yaml");
  await write(cluster.redisPort(0), "plain");

  // One member after the other gets the key.
  setKeys(first);
  for (const index of members) {
    await (index === 1 ? cluster.kill(index) : cluster.stop(index));
    // The search finds plain text: in the log, and after an orderly stop in the state.
    expect(plainFiles(folders[index]!).length).toBeGreaterThanOrEqual(index === 1 ? 1 : 2);
    await cluster.start(index, [...flags, "--backup-directory", join(backups, String(index))]);
    expect(await encryptionOf(cluster, index)).toEqual({ key: idOf(first), remaining: [] });
  }
  await write(cluster.redisPort(1), "first");

  // The second member is killed during its rotation.
  setKeys(second, first);
  for (const index of members) cluster.process(index).kill("SIGHUP");
  await new Promise((resolve) => setTimeout(resolve, 3));
  await cluster.kill(1);
  await write(cluster.redisPort(2), "second");
  await cluster.start(1, flags);
  for (const index of members) await waitUntil(async () => (await encryptionOf(cluster, index))?.key === idOf(second));
  setKeys(second);
  await cluster.kill(0);
  await cluster.start(0, flags);
  await expectData(cluster.redisPort(0), ["plain", "first", "second"]);

  await cluster.kill(2);
  const data = join(folders[2]!, "data");
  const stamps = () =>
    readdirSync(data, { recursive: true }).map((name) => [name, statSync(join(data, String(name))).mtimeMs]);
  const before = stamps();
  for (const wrong of [[], ["--encryption-command", `echo ${first}`, "--rebuild"]]) {
    const { code, stderr } = await run("start", "--config", configOf(2), ...wrong);
    expect([code, stderr]).toEqual([7, expect.stringContaining(`is encrypted with the key ${idOf(second)}`)]);
  }
  expect((await run("recover", "plan", "--config", configOf(2))).code).toBe(7);
  expect((await run("backup", "--config", configOf(2), join(backups, "none"))).code).toBe(7);
  expect(stamps()).toEqual(before);

  for (const name of readdirSync(data)) rmSync(join(data, name), { recursive: true });
  await cluster.start(2, flags);
  await expectData(cluster.redisPort(2), ["plain", "first", "second"]);

  const backup = join(backups, "downloaded");
  expect((await run("backup", backup, "--url", cluster.httpUrl(2))).stdout).toContain(`key ${idOf(second)}; complete`);
  for (const index of members) await cluster.kill(index);
  expect((await run("backup", "--config", configOf(0), ...flags, join(backups, "stopped"))).stdout).toContain("commit");

  // The restored member rotates its key before it reads the backup, and then does not need the old key.
  const restored = temporaryDirectory("restored");
  const restore = ["restore", backup, "--members", "a=127.0.0.1:1", "--dir", restored];
  expect((await run(...restore)).code).toBe(7);
  expect(await start([...restore, "--encryption-variable", "KEYS"], { env: { KEYS: second } }).code).toBe(0);
  const member = await startHere(join(restored, "a/quorate.yaml"), { KEYS: `${third},${second}` });
  await expectData(member.port, ["plain", "first", "second"]);
  await member.stop();
  expect((await run("backup", "verify", join(restored, "a/initial-state"))).stdout).toContain(idOf(third));

  // Its key is lost, and the operator has emptied the data directory.
  for (const name of readdirSync(join(restored, "a/data"))) rmSync(join(restored, "a/data", name), { recursive: true });
  await expect(startHere(join(restored, "a/quorate.yaml"), { KEYS: first })).rejects.toThrow("or replace this member");

  const recovered = temporaryDirectory("recovered");
  const env = { QUORATE_ENCRYPTION_FILE: keyFile };
  expect(await start(["recover", "apply", "--config", configOf(0), "--dir", recovered, "--force"], { env }).code).toBe(
    0,
  );
  const survivor = await startHere(join(recovered, "quorate.yaml"), {});
  await expectData(survivor.port, ["plain", "first", "second"]);
  await survivor.stop();

  expect(plainFiles(...folders, backups, restored, recovered)).toEqual([]);
}, 180_000);

it.each([
  [["--encryption-command", "echo hunter2"], "line 1 of the output of the command is not an encryption key"],
  [["--encryption-command", "echo hunter2; echo denied >&2; exit 3"], "has failed with 3 (denied)"],
  [["--encryption-variable", "UNSET"], "the variable UNSET has no encryption key"],
  [["--encryption-file", "missing.key"], "cannot read the encryption key"],
  [["--encryption-file", "package.json"], "run chmod 600"],
  [["--encryption-file", "a.key", "--encryption-variable", "KEY"], "give only one"],
])("%j gives an error without the secret", async (options, message) => {
  const { stderr } = await run("backup", "verify", "any.backup", ...options);
  expect(stderr).toContain(message);
  expect(stderr).not.toContain("hunter2");
});
