// Helpers for the tests of the archive: they restore it, and compare the result with backups of running replicas.
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkBackup, type EncryptionKeys } from "@quorate/replica";
import { backupPieces } from "@quorate/replica/internals";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import type { ProcessCluster } from "@quorate/test-kit/process-cluster";
import { run } from "../cli/run.ts";

export interface State {
  readonly index: number;
  /** The hash of all records of the state, including its digests. */
  readonly hash: string;
}

async function stateIn(path: string, keys?: EncryptionKeys): Promise<State> {
  const hash = createHash("sha256");
  for (const piece of backupPieces(path, keys)) hash.update(piece);
  return { index: (await checkBackup(path, keys)).facts.index, hash: hash.digest("hex") };
}

/** Returns the current state of a replica, from a backup that does not depend on the archive. */
export async function stateOf(url: string, keys?: EncryptionKeys): Promise<State> {
  const path = join(temporaryDirectory("state"), "backup");
  await waitUntil(async () => {
    const response = await fetch(`${url}/v1/backup`);
    writeFileSync(path, Buffer.from(await response.arrayBuffer()));
    return response.ok;
  }, "a backup");
  return await stateIn(path, keys);
}

type Runner = (...argv: readonly string[]) => Promise<{ readonly code: number; readonly stderr: string }>;

/** Runs `quorate restore` with these arguments, and returns its outcome with the state that the new cluster would have. */
export async function restore(args: readonly string[], keys?: EncryptionKeys, runner: Runner = run) {
  const dir = temporaryDirectory("restored");
  const { code, stderr } = await runner("restore", ...args, "--members", "a=127.0.0.1:1", "--dir", dir);
  const written = readdirSync(dir);
  const state = code === 0 ? await stateIn(join(dir, "a/initial-state"), keys) : undefined;
  rmSync(join(dir, "a"), { recursive: true, force: true });
  return { code, stderr, state, written };
}

/** Returns the paths of the files below `folder` with this ending, in the order of their names. */
export const filesIn = (folder: string, ending: ".backup" | ".commits"): string[] =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(ending))
    .sort()
    .map((name) => join(folder, name));

export async function metricOf(url: string, name: string): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text();
  return Number(new RegExp(`^quorate_${name}\\S* (.*)$`, "m").exec(text)![1]);
}

export const logOf = (cluster: ProcessCluster, index: number): string =>
  readFileSync(join(cluster.directoryOf(index), "log.jsonl"), "utf8");

export const backupsBy = (cluster: ProcessCluster, index: number): number =>
  logOf(cluster, index).split("made a backup").length - 1;

/** Waits until a replica has made this many scheduled backups since it was created. */
export const madeBackups = (cluster: ProcessCluster, index: number, count: number): Promise<void> =>
  waitUntil(
    () => backupsBy(cluster, index) >= count,
    () => `backup ${count} of r${index + 1}:\n${logOf(cluster, index).slice(-2000)}`,
    120_000,
  );
