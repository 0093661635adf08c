// Replicas whose state is damaged or empty: their replies, and the states that stay on their disks.
import { cpSync, existsSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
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
import { openSurvivor } from "@quorate/replica/open";
import { SILENT } from "@quorate/server";
import { RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it, onTestFinished } from "vitest";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";
import { allModules } from "../../src/services/services.ts";
import { read, replyValue, write } from "../power/requests.ts";

async function startCluster(options: LocalClusterOptions = {}): Promise<{ cluster: LocalCluster; errors: string[] }> {
  const errors: string[] = [];
  const log = {
    ...SILENT,
    error: (facts: object, message: string) => void errors.push(message + JSON.stringify(facts)),
  };
  const cluster = await createLocalCluster({ logger: log, ...options });
  onTestFinished(() => cluster.close());
  return { cluster, errors };
}

const STATE_REBUILT = "the replica keeps its log, and rebuilds the state";
const SHORT_LOG = { gcDepth: 24, weakDepth: 12, checkpointCommits: 32 };

const stateFile = (cluster: LocalCluster, member: number): string =>
  join(cluster.directoryOf(member), "state-1", "data.mdb");

/** Corrupts a file: wherever `text` occurs in it, flips a bit in the last byte of that text. */
function flip(file: string, text: string): void {
  const bytes = readFileSync(file);
  expect(bytes.includes(text)).toBe(true);
  for (let at = bytes.indexOf(text); at !== -1; at = bytes.indexOf(text, at + 1)) bytes[at + text.length - 1]! ^= 1;
  writeFileSync(file, bytes);
}

/**
 * Writes 18 MB of values. A starting replica verifies all of its state only if that state is small, and this makes it too large
 * for that.
 */
async function enlarge(cluster: LocalCluster): Promise<void> {
  for (const key of ["a", "b", "c"]) await write(cluster.replica(0), `SETRANGE ${key} 6000000 x`);
}

it("a replica with a flipped bit in a key of a large state gives no wrong reply, and rebuilds the state", async () => {
  const { cluster, errors } = await startCluster();
  await enlarge(cluster);
  await write(cluster.replica(2), "SET balance:ann 100");
  await cluster.stop(2);
  flip(stateFile(cluster, 2), "balance:ann");
  const replica = await cluster.start(2);
  const replies = new Set<unknown>();
  await waitUntil(async () => {
    const outcomes = [replica.readStale([Buffer.from("GET"), Buffer.from("balance:ann")])];
    // A stale read of the new state may be behind.
    if (errors.join().includes(STATE_REBUILT)) outcomes.pop();
    outcomes.push(await read(replica, "GET balance:ann"));
    for (const outcome of outcomes) if (outcome.kind === "reply") replies.add(replyValue(outcome));
    return replies.has("100");
  });
  expect([...replies]).toEqual(["100"]);
  expect(errors.join()).toContain(STATE_REBUILT);
  expect(replica.status().replica.incarnation).toBe(1);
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
  expect(replica.status().replica.incarnation).toBe(1);
  expect(errors.join()).toContain(`${file} is truncated`);
  await cluster.ready();
  expect(replyValue(await read(replica, "STRLEN a"))).toBe(100_000);
});

/**
 * Writes until each member has deleted the first segment of its block log. After that, a replica that loses its state cannot
 * rebuild it from the log, and needs a snapshot.
 */
async function shortenLogs(cluster: LocalCluster): Promise<void> {
  const hasStart = (member: number): boolean =>
    existsSync(join(cluster.directoryOf(member), "log-1", "0000000001.log"));
  while (cluster.replicas.some((_, member) => hasStart(member)))
    await write(cluster.replica(0), `SET bulk ${"b".repeat(200_000)}`);
}

const isSetAside = (cluster: LocalCluster, member: number): boolean =>
  existsSync(join(cluster.directoryOf(member), "corrupt-state-1"));

it.each([
  { log: "their complete logs", isShort: false },
  { log: "a snapshot", isShort: true },
])(
  "two of three members with a flipped bit in their states keep their logs, and recover from $log",
  async ({ isShort }) => {
    const { cluster } = await startCluster({ limits: SHORT_LOG });
    await write(cluster.replica(0), "SET name corrupt-me");
    if (isShort) await shortenLogs(cluster);
    expect(replyValue(await write(cluster.replica(1), "SET last 1"))).toBe("OK");
    for (const member of [1, 2, 0]) await cluster.stop(member);
    for (const member of [1, 2]) flip(stateFile(cluster, member), "corrupt-me");
    await Promise.all([1, 2].map((member) => cluster.start(member)));
    expect([1, 2].map((member) => isSetAside(cluster, member))).toEqual([true, true]);
    await cluster.start(0);
    await cluster.ready();
    for (const member of [0, 1, 2]) {
      const replica = cluster.replica(member);
      expect(replyValue(await read(replica, "MGET name last"))).toEqual(["corrupt-me", "1"]);
      expect(replica.status().replica.incarnation).toBe(1);
    }
    // The two members are a quorum again.
    await cluster.stop(0);
    await waitUntil(async () => replyValue(await write(cluster.replica(1), "SET later 1")) === "OK");
    await waitUntil(() => !isSetAside(cluster, 1) && !isSetAside(cluster, 2));
  },
);

it.each([
  { age: "older than its log reaches", endsEpoch: false },
  { age: "of an earlier epoch than its log", endsEpoch: true },
])(
  "a replica whose state is $age does not use the users of that state, and fetches a snapshot",
  async ({ endsEpoch }) => {
    const { cluster } = await startCluster({ limits: SHORT_LOG });
    await write(cluster.replica(2), "SET name old");
    await cluster.stop(2);
    const old = join(temporaryDirectory("state"), "data.mdb");
    cpSync(stateFile(cluster, 2), old);
    await cluster.start(2);
    await write(cluster.replica(0), "SET name new");
    await shortenLogs(cluster);
    if (endsEpoch) {
      await write(cluster.replica(0), "MEMBER.SET r1 STAKE 2 FORCE");
      // The new epoch stays idle, so it has no block. The replica may even stop before it has begun to run that epoch.
      await waitUntil(() => cluster.replica(2).status().epoch === 1 && cluster.replica(2).status().ready);
    }
    for (const member of [2, 1, 0]) await cluster.stop(member);
    cpSync(old, stateFile(cluster, 2));
    const replica = await cluster.start(2);
    expect(replica.appliedIndex).toBeGreaterThan(0);
    expect(replica.usersRevision).toBeUndefined();
    await cluster.start(0);
    await waitUntil(() => replica.ready().ready);
    expect(replica.usersRevision).toBeDefined();
    expect(replyValue(await read(replica, "GET name"))).toBe("new");
    expect(replica.status().replica.incarnation).toBe(1);
  },
);

it("a replica that waits for a snapshot offers no data to a recovery, and names its corrupt state", async () => {
  const { cluster } = await startCluster({ limits: SHORT_LOG });
  await write(cluster.replica(0), "SET name corrupt-me");
  await shortenLogs(cluster);
  for (const member of [2, 1, 0]) await cluster.stop(member);
  flip(stateFile(cluster, 2), "corrupt-me");
  await cluster.start(2);
  await cluster.stop(2);
  const { genesis } = cluster;
  const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
  const opening = openSurvivor({
    directory: cluster.directoryOf(2),
    genesis,
    genesisHash: hash,
    modules: await allModules(genesis, {}),
  });
  await expect(opening).rejects.toMatchObject({
    code: "corruption",
    message: expect.stringContaining("no usable data"),
  });
});

it("a recovery names a log that its state does not reach", async () => {
  const { cluster } = await startCluster({ limits: SHORT_LOG, replicas: 1 });
  await write(cluster.replica(0), "SET name old");
  await cluster.stop(0);
  const old = join(temporaryDirectory("state"), "data.mdb");
  cpSync(stateFile(cluster, 0), old);
  await cluster.start(0);
  await cluster.ready();
  await shortenLogs(cluster);
  await cluster.stop(0);
  cpSync(old, stateFile(cluster, 0));
  const { genesis } = cluster;
  const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
  const modules = await allModules(genesis, {});
  const { problems, store } = await openSurvivor({
    directory: cluster.directoryOf(0),
    genesis,
    genesisHash: hash,
    modules,
  });
  await store.close();
  expect(problems).toEqual([expect.stringContaining("cannot be applied to this state")]);
});

it("a member alone rebuilds a corrupt state from its complete log", async () => {
  const { cluster } = await startCluster({ replicas: 1 });
  await write(cluster.replica(0), "SET name corrupt-me");
  await cluster.stop(0);
  flip(stateFile(cluster, 0), "corrupt-me");
  const replica = await cluster.start(0);
  await cluster.ready();
  expect(replyValue(await read(replica, "GET name"))).toBe("corrupt-me");
});

it("the metrics of a replica show that it has rebuilt its state", async () => {
  const cluster = await startProcessCluster({ replicas: 1 });
  const metrics = async () => (await fetch(`${cluster.httpUrl(0)}/metrics`)).text();
  await (await RespClient.connect(cluster.redisPort(0))).run("SET", "name", "corrupt-me");
  expect(await metrics()).toContain("\nquorate_state_rebuilds_total 0\n");
  await cluster.stop(0);
  flip(join(cluster.directoryOf(0), "data", "state-1", "data.mdb"), "corrupt-me");
  await cluster.start(0);
  await expect.poll(metrics).toContain("\nquorate_state_rebuilds_total 1\n");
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
