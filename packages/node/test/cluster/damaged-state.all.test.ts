// Replicas whose state is damaged or empty: their replies, and the states that stay on their disks.
import { cpSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { genesisHash } from "@quorate/core";
import {
  backupBytes,
  bestState,
  checkBackup,
  createNodeCrypto,
  nodeFiles,
  statePaths,
  verifyStates,
} from "@quorate/replica";
import { removeSuperseded } from "@quorate/replica/internals";
import { SILENT } from "@quorate/server";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";
import { read, replyValue, write } from "../power/requests.ts";

async function startCluster(options: LocalClusterOptions = {}): Promise<{ cluster: LocalCluster; errors: string[] }> {
  const errors: string[] = [];
  const log = {
    ...SILENT,
    error: (facts: object, message: string) => void errors.push(message + JSON.stringify(facts)),
  };
  const cluster = await createLocalCluster({ log, ...options });
  onTestFinished(() => cluster.close());
  return { cluster, errors };
}

const stateFile = (cluster: LocalCluster, member: number): string =>
  join(cluster.directoryOf(member), "state-1", "data.mdb");

/** Flips a bit in the last byte of each occurrence of the text. */
function flip(file: string, text: string): void {
  const bytes = readFileSync(file);
  expect(bytes.includes(text)).toBe(true);
  for (let at = bytes.indexOf(text); at !== -1; at = bytes.indexOf(text, at + 1)) bytes[at + text.length - 1]! ^= 1;
  writeFileSync(file, bytes);
}

/** Makes the state too large for a complete verification at the start. */
async function enlarge(cluster: LocalCluster): Promise<void> {
  for (const key of ["a", "b", "c"]) await write(cluster.replica(0), `SETRANGE ${key} 6000000 x`);
}

it("a replica with a flipped bit in a key of a large state gives no wrong reply, and rebuilds the state", async () => {
  const { cluster } = await startCluster();
  await enlarge(cluster);
  await write(cluster.replica(2), "SET balance:ann 100");
  await cluster.stop(2);
  flip(stateFile(cluster, 2), "balance:ann");
  const replica = await cluster.start(2);
  const replies = new Set<unknown>();
  await waitUntil(async () => {
    const outcomes = [replica.readStale([Buffer.from("GET"), Buffer.from("balance:ann")])];
    // A stale read of the new state may be behind.
    if (replica.status().replica.incarnation !== 1) outcomes.pop();
    outcomes.push(await read(replica, "GET balance:ann"));
    for (const outcome of outcomes) if (outcome.kind === "reply") replies.add(replyValue(outcome));
    return replies.has("100");
  });
  expect([...replies]).toEqual(["100"]);
  expect(replica.status().replica.incarnation).toBe(2);
});

it("a replica rebuilds its state when a commit of its log reads a corrupt record during the start", async () => {
  const { cluster, errors } = await startCluster();
  await enlarge(cluster);
  await write(cluster.replica(2), "SET name corrupt-me");
  await cluster.stop(2);
  const before = join(temporaryDirectory("state"), "data.mdb");
  cpSync(stateFile(cluster, 2), before);
  await cluster.start(2);
  await cluster.ready();
  for (const line of ["APPEND name !", "SET later 1"]) await write(cluster.replica(2), line);
  await cluster.stop(2);
  // The state is behind the log, as after a crash.
  cpSync(before, stateFile(cluster, 2));
  flip(stateFile(cluster, 2), "corrupt-me");
  const replica = await cluster.start(2);
  await cluster.ready();
  expect(replyValue(await read(replica, "GET name"))).toBe("corrupt-me!");
  expect(errors.join()).not.toContain("this commit cannot be applied");
});

it("a replica with a truncated state file names the file, and rebuilds the state before it is ready", async () => {
  const { cluster, errors } = await startCluster();
  await write(cluster.replica(2), `SET a ${"x".repeat(100_000)}`);
  await cluster.stop(2);
  const file = stateFile(cluster, 2);
  truncateSync(file, 4096 * Math.floor(statSync(file).size / 8192));
  const replica = await cluster.start(2);
  expect(replica.status().replica.incarnation).toBe(2);
  expect(errors.join()).toContain(`${file} is truncated`);
  await cluster.ready();
  expect(replyValue(await read(replica, "STRLEN a"))).toBe(100_000);
});

it("a backup without data is refused", async () => {
  const file = join(temporaryDirectory("backup"), "empty.backup");
  const empty = { level: 1, index: 0, digest: "", pieces: [], piecesFrom: () => [], close: () => undefined };
  writeFileSync(file, Buffer.concat([...backupBytes(empty, { cluster: "", index: 0, time: "", valueBytesMax: 1 })]));
  await expect(checkBackup(file)).rejects.toThrow("contains no data");
});

it("of the states in a directory, the verified one with the highest commit is the best, and stays", async () => {
  const { cluster } = await startCluster({ replicas: 1 });
  const directory = temporaryDirectory("state");
  for (const [nth, key] of ["first", "second", "third"].entries()) {
    await write(cluster.replica(0), `SET key:${key} 1`);
    await cluster.stop(0);
    cpSync(stateFile(cluster, 0), join(directory, `state-${[10, 2, 3][nth]}`, "data.mdb"));
    await cluster.start(0);
    await cluster.ready();
  }
  flip(join(directory, "state-3", "data.mdb"), "key:first");
  for (const name of ["state-11", "log-11"]) await nodeFiles.makeDirectory(join(directory, name));
  const { genesis } = cluster;
  const identity = { genesis, genesisHash: genesisHash(genesis, createNodeCrypto({ publicKeys: [] })) };
  const paths = await statePaths(nodeFiles, directory);
  const states = await verifyStates(paths, identity);
  expect(states.map(({ kind }) => kind)).toEqual(["verified", "unusable", "verified", "empty"]);
  expect(bestState(states)).toMatchObject({ path: join(directory, "state-2"), keys: 2 });
  await removeSuperseded(paths, identity);
  expect((await statePaths(nodeFiles, directory)).map((path) => basename(path))).toEqual(["state-2", "state-3"]);
});
