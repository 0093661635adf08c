// Causes the failures in the table "Repair" of docs/repair.md, looks for the symptoms that it names, and runs its commands.
import { execFile } from "node:child_process";
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { StatusReport } from "@quorate/client/api";
import { RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

interface Entry {
  /** The texts that docs/repair.md lists as symptoms of this failure. */
  readonly symptoms: readonly string[];
  readonly commands: readonly string[];
}

const page = readFileSync(new URL("../../../../docs/repair.md", import.meta.url), "utf8");
const START = "quorate start --config quorate.yaml";

/**
 * Returns the symptoms and the commands that docs/repair.md lists for a failure. `what` is the start of that failure's row in the
 * page's table.
 */
function entryOf(what: string): Entry {
  const row = page.split("\n").find((line) => line.startsWith(`| ${what}`));
  if (row === undefined) throw new Error(`docs/repair.md does not say what to do: ${what}`);
  const [, , symptoms = "", commands = ""] = row.split("|");
  const codes = (cell: string): string[] => [...cell.matchAll(/`([^`]+)`/g)].map(([, code]) => code!);
  return { symptoms: codes(symptoms), commands: codes(commands).filter((code) => code.startsWith("quorate ")) };
}

/**
 * Runs a `quorate` command line from docs/repair.md, with the replacements in `names`. Returns its output even if the command
 * fails.
 */
async function run(command: string, names: Readonly<Record<string, string>> = {}): Promise<string> {
  const [node = "", entry = ""] = await quorateCommand();
  const words = command.split(" ").slice(1);
  const outcome = promisify(execFile)(node, [entry, ...words.map((word) => names[word] ?? word)]);
  const { stdout, stderr } = await outcome.catch(
    (error: { readonly stdout: string; readonly stderr: string }) => error,
  );
  return stdout + stderr;
}

const explain = (cluster: ProcessCluster, replica: number): Promise<string> =>
  run("quorate explain --url URL", { URL: cluster.httpUrl(replica) });

const shows = (cluster: ProcessCluster, replica: number, symptom: string): Promise<void> =>
  waitUntil(async () => (await explain(cluster, replica)).includes(symptom), symptom);

/**
 * Starts a replica again with the flags of the `quorate start` command that docs/repair.md gives for this failure, but with the
 * ports of the test.
 */
async function startAgain(cluster: ProcessCluster, replica: number, { commands }: Entry): Promise<void> {
  const command = commands.find((each) => each.startsWith(START))!;
  await cluster.start(replica, command.slice(START.length).split(" ").filter(Boolean));
}

/**
 * Runs the two commands with which docs/repair.md recovers a new cluster from a surviving member, here the first member. Then
 * starts the new cluster on that member's ports.
 */
async function recover(cluster: ProcessCluster, [plan = "", apply = ""]: Entry["commands"]): Promise<void> {
  const recovered = temporaryDirectory("runbook");
  const names = { "quorate.yaml": join(cluster.directoryOf(0), "quorate.yaml"), recovered };
  expect(await run(plan, names)).toContain("newest survivor: r1");
  expect(await run(apply, names)).toContain("the only member of the new cluster");
  await cluster.start(0, ["--config", join(recovered, "quorate.yaml")]);
}

async function ask(cluster: ProcessCluster, replica: number, ...words: readonly string[]): Promise<string> {
  const client = await RespClient.connect(cluster.redisPort(replica));
  try {
    return await client.run(...words);
  } finally {
    client.close();
  }
}

it("members that stopped, hang or lost their disks serve again after the documented commands", async () => {
  const cluster = await startProcessCluster();
  expect(await ask(cluster, 0, "SET", "a", "1")).toBe("OK");

  const stopped = entryOf("One member stopped");
  await cluster.kill(2);
  await shows(cluster, 0, stopped.symptoms[0]!);
  await startAgain(cluster, 2, stopped);
  expect(await ask(cluster, 2, "GET", "a")).toBe('"1"');

  const noQuorum = entryOf("Too many members stopped");
  await cluster.kill(1);
  await cluster.kill(2);
  await shows(cluster, 0, noQuorum.symptoms[0]!);
  expect(await ask(cluster, 0, "SET", "a", "lost")).toContain(noQuorum.symptoms[1]);
  await Promise.all([startAgain(cluster, 1, noQuorum), startAgain(cluster, 2, noQuorum)]);
  expect(await ask(cluster, 1, "GET", "a")).toBe('"1"');

  const hanging = entryOf("A member hangs");
  cluster.process(1).kill("SIGSTOP");
  await shows(cluster, 0, hanging.symptoms[0]!);
  await cluster.kill(1);
  await startAgain(cluster, 1, hanging);

  const lost = entryOf("A member's disk or machine is lost");
  await cluster.kill(2);
  rmSync(join(cluster.directoryOf(2), "data"), { recursive: true });
  await startAgain(cluster, 2, lost);
  expect(readFileSync(join(cluster.directoryOf(2), "log.jsonl"), "utf8")).toContain(lost.symptoms[0]);
  expect(await ask(cluster, 2, "GET", "a")).toBe('"1"');

  const corrupt = entryOf("A member's data are corrupt");
  await cluster.stop(1);
  const log = join(cluster.directoryOf(1), "data", "log-1");
  const segment = join(log, readdirSync(log).sort()[0]!);
  writeFileSync(segment, readFileSync(segment).fill(0xff, 0, 64));
  await expect(cluster.start(1)).rejects.toThrow("ended with 8");
  await startAgain(cluster, 1, corrupt);
  expect(await ask(cluster, 1, "INCR", "a")).toBe(":2");
});

it("a cluster that lost a quorum of disks continues as a new one", async () => {
  const cluster = await startProcessCluster();
  expect(await ask(cluster, 0, "SET", "a", "1")).toBe("OK");
  const { commands, symptoms } = entryOf("More disks are lost");
  for (const member of [1, 2]) {
    await cluster.kill(member);
    rmSync(join(cluster.directoryOf(member), "data"), { recursive: true });
  }
  // They do not become ready.
  for (const member of [1, 2]) void cluster.start(member).catch(() => undefined);
  await shows(cluster, 1, symptoms[0]!);

  for (const member of [0, 1, 2]) await cluster.stop(member);
  await recover(cluster, commands);
  expect(await ask(cluster, 0, "GET", "a")).toBe('"1"');
});

it("a cluster with durability os continues as a new one with all keys after a power cut", async () => {
  const directory = temporaryDirectory("runbook");
  const bootId = join(directory, "boot_id");
  const preload = join(directory, "boot-id.cjs");
  writeFileSync(bootId, "before");
  writeFileSync(
    preload,
    `const fs = require("node:fs");
    const read = fs.readFileSync;
    fs.readFileSync = (path, ...rest) => read(String(path).endsWith("/boot_id") ? ${JSON.stringify(bootId)} : path, ...rest);
    require("node:module").syncBuiltinESMExports();`,
  );
  const cluster = await startProcessCluster({ durability: "os", nodeFlags: ["--require", preload] });
  const keys = Array.from({ length: 200 }, (_, nth) => `order:${nth}`);
  expect(await ask(cluster, 0, "MSET", ...keys.flatMap((key) => [key, "1"]))).toBe("OK");
  await waitUntil(async () => {
    const { appliedIndex, storage } = (await (await fetch(`${cluster.httpUrl(0)}/v1/status`)).json()) as StatusReport;
    return storage.flushedIndex === appliedIndex;
  }, "the flush");

  const { commands, symptoms } = entryOf("A quorum lost power");
  for (const member of [0, 1, 2]) await cluster.kill(member);
  writeFileSync(bootId, "after");
  // They do not become ready.
  for (const member of [0, 1, 2]) void cluster.start(member).catch(() => undefined);
  const log = join(cluster.directoryOf(0), "log.jsonl");
  await waitUntil(() => readFileSync(log, "utf8").includes(symptoms[0]!), "the advice in the log");
  expect(await explain(cluster, 0)).toMatch(new RegExp(`${symptoms[0]}.*quorate recover plan`, "s"));

  for (const member of [0, 1, 2]) await cluster.stop(member);
  const names = { "quorate.yaml": join(cluster.directoryOf(0), "quorate.yaml"), FILE: join(directory, "last.backup") };
  expect(await run("quorate backup --config quorate.yaml FILE", names)).toMatch(
    /state-1: commit \d+, 200 keys\n.*state-2: empty/,
  );
  await recover(cluster, commands);
  expect(await ask(cluster, 0, "DBSIZE")).toBe(":200");
});

it("a backup brings deleted keys back, and a cluster that is restored from it accepts no stolen key", async () => {
  const cluster = await startProcessCluster();
  expect(await ask(cluster, 0, "MSET", "kept", "1", "deleted", "1")).toBe("OK");
  const backup = join(temporaryDirectory("runbook"), "now.backup");
  const [backUp = "", restore = ""] = entryOf("A member's key is lost or stolen").commands.slice(-2);
  expect(await run(`${backUp} --url URL`, { "now.backup": backup, URL: cluster.httpUrl(0) })).toContain("commit");
  expect(await ask(cluster, 0, "DEL", "deleted")).toBe(":1");
  expect(await ask(cluster, 0, "INCR", "kept")).toBe(":2");

  const { commands } = entryOf("Keys were deleted by mistake");
  expect([restore, commands[0]]).toEqual(["quorate restore", "quorate restore"]);
  const copy = await startProcessCluster({ backup });
  const url = (of: ProcessCluster): string => `redis://127.0.0.1:${of.redisPort(0)}`;
  const names = { "redis://127.0.0.1:7101": url(copy), "redis://127.0.0.1:7001": url(cluster) };
  expect(await run(commands[1]!, names)).toContain("copied 1 of 2 keys");
  expect(await ask(cluster, 1, "MGET", "kept", "deleted")).toBe('["2" "1"]');

  // The new cluster accepts no member with a key of the old one.
  await copy.stop(1);
  copyFileSync(join(cluster.directoryOf(1), "key.pem"), join(copy.directoryOf(1), "key.pem"));
  await expect(copy.start(1)).rejects.toThrow("but the key of r2 is not in the genesis");
});
