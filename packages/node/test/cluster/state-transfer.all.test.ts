// A member whose part of the log was reclaimed by the others restores a snapshot of many pieces. It is killed at
// different points of the transfer, with and without a power loss.
import { readdirSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { genesisHash } from "@quorate/core";
import { createMachine, cryptographicDigester, fastDigester } from "@quorate/machine";
import { createNodeCrypto, nodeFiles } from "@quorate/replica";
import { LmdbStore } from "@quorate/replica/internals";
import { type RunningReplica, SILENT } from "@quorate/server";
import { pause } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { volatileFiles } from "../../../replica/test/disk/log/volatile-files.ts";
import { stateOf } from "../../../replica/test/disk/state/state-copies.ts";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { createLocalCluster, type LocalCluster } from "../../src/run/local-cluster.ts";
import { read, replyValue, within, write } from "../power/requests.ts";

const READY_MS = 60_000;
const LIMITS = { gcDepth: 24, weakDepth: 12, checkpointCommits: 32 };
const RESTORED = "restored the state of a peer's snapshot";

/** The data that the test writes and expects: large values under a few keys, and small values under many keys. */
class Content {
  readonly values = new Map<string, string>();
  #step = 0;

  /** Writes through all running replicas. */
  async write(replicas: readonly RunningReplica[]): Promise<void> {
    this.#step += 1;
    const large = `large:${this.#step % 50}`;
    const lines = replicas.map((replica, nth) => {
      if (nth === 0) return this.#set(replica, [[large, `${this.#step}:`.padEnd(150_000, "y")]]);
      return this.#set(
        replica,
        Array.from({ length: 20 }, (_, at) => [`small:${(this.#step * 20 + at) % 3_000}`, String(this.#step)]),
      );
    });
    for (const outcome of await Promise.all(lines)) expect(outcome).toBe("OK");
  }

  async compare(replica: RunningReplica): Promise<void> {
    const keys = [...this.values.keys()];
    for (let at = 0; at < keys.length; at += 500) {
      const part = keys.slice(at, at + 500);
      const found = replyValue(await read(replica, `MGET ${part.join(" ")}`)) as string[];
      for (const [place, key] of part.entries()) {
        if (found[place] !== this.values.get(key)) expect.unreachable(`${key} is not what it was on ${replica.name}`);
      }
    }
  }

  async #set(replica: RunningReplica, entries: readonly (readonly [string, string])[]): Promise<unknown> {
    for (const [key, value] of entries) this.values.set(key, value);
    return replyValue(await write(replica, `MSET ${entries.flat().join(" ")}`));
  }
}

/** Returns the numbers of the segments of a member's block log that the member has not deleted yet, oldest first. */
const segmentsOf = (cluster: LocalCluster, index: number): number[] =>
  readdirSync(join(cluster.directoryOf(index), "log-1"))
    .filter((name) => /^\d+\.log$/.test(name))
    .sort()
    .map((name) => Number.parseInt(name, 10));

describe.each([
  { name: "a cluster of three", replicas: 3, byzantine: 0 },
  { name: "a cluster of four that tolerates a Byzantine member", replicas: 4, byzantine: 1 },
])("$name", ({ byzantine, replicas }) => {
  const away = replicas - 1;

  it("restores a member from a snapshot, even if it is killed during the transfer", async () => {
    const directory = await mkdtemp(join(tmpdir(), "quorate-transfer-"));
    const disk = volatileFiles(nodeFiles);
    let pieces = 0;
    let onPiece = (): void => undefined;
    let onRestored = (): void => undefined;
    const cluster = await createLocalCluster({
      replicas,
      byzantine,
      directory,
      limits: LIMITS,
      absenceBytesMax: 0,
      files: disk,
      logger: { ...SILENT, info: (_, message) => (message === RESTORED ? onRestored() : undefined) },
      wrapTransport: (transport, member) =>
        overridden(transport, {
          send: (to, channel, bytes) => {
            transport.send(to, channel, bytes);
            // Only pieces of snapshots are that large.
            if (member === away || to !== away || channel !== "bulk" || bytes.length < 200_000) return;
            pieces += 1;
            onPiece();
          },
        }),
    });
    onTestFinished(async () => {
      await cluster.close();
      await rm(directory, { recursive: true, force: true });
    });
    const content = new Content();
    for (let times = 0; times < 5; times++) await content.write(cluster.replicas.map((_, at) => cluster.replica(at)));
    await cluster.kill(away);
    const others = cluster.replicas.flatMap((replica) => (replica === undefined ? [] : [replica]));
    /** Writes until the others have deleted the segment that is now at this place of their logs. */
    const reclaim = async (place: 0 | -1): Promise<void> => {
      const doomed = others.map((_, index) => segmentsOf(cluster, index).at(place)!);
      while (doomed.some((segment, index) => segmentsOf(cluster, index)[0]! <= segment)) await content.write(others);
    };
    await reclaim(0);

    const powerless = (): void => {
      disk.losePower(() => 0, cluster.directoryOf(away));
      void cluster.kill(away);
    };
    // During the transfer.
    for (const after of [1, 6]) {
      pieces = 0;
      onPiece = () => {
        if (pieces === after) powerless();
      };
      await cluster.start(away);
      expect(await within(READY_MS, () => cluster.replicas[away] === undefined)).toBe(true);
      await cluster.kill(away);
    }
    onPiece = () => undefined;
    // After the restore: at once, while the records are written, and when they are durable.
    for (const turns of [0, 1, 4, 30]) {
      // The member can continue from the state of the last turn, until the others have deleted the blocks after it.
      if (turns > 0) await reclaim(-1);
      onRestored = () => {
        let left = turns;
        const wait = (): void => {
          if (left-- === 0) powerless();
          else setImmediate(wait);
        };
        wait();
      };
      await cluster.start(away);
      const restoring = within(READY_MS, () => cluster.replicas[away] === undefined);
      // The others continue, so that there is always a newer state.
      for (let times = 0; times < 3; times++) await content.write(others);
      if (turns < 30) expect(await restoring).toBe(true);
      else await Promise.race([restoring, cluster.ready()]);
      onRestored = () => undefined;
      await cluster.kill(away);
      await pause(5);
    }
    const back = await cluster.start(away);
    expect(await within(READY_MS, () => back.ready().ready)).toBe(true);
    // The state was never ahead of the log, so no disk counted as lost.
    expect(back.status().replica.incarnation).toBe(1);
    await content.write(cluster.replicas.map((_, at) => cluster.replica(at)));
    for (const replica of cluster.replicas) await content.compare(replica!);
    await sameDigests(cluster);
  });
});

/** Stops all replicas at the same commit, and asserts that their states have the same digest. */
async function sameDigests(cluster: LocalCluster): Promise<void> {
  const { genesis } = cluster;
  const replicas = cluster.replicas.map((_, index) => cluster.replica(index));
  const indexes = (): Set<number> => new Set(replicas.map(({ appliedIndex }) => appliedIndex));
  expect(await within(READY_MS, () => indexes().size === 1)).toBe(true);
  const flushed = (): boolean =>
    replicas.every((replica) => replica.status().storage.flushedIndex === replica.appliedIndex);
  expect(await within(READY_MS, flushed)).toBe(true);
  const directories = replicas.map((_, index) => cluster.directoryOf(index));
  await cluster.stop(0);
  for (const index of replicas.keys()) await cluster.kill(index);
  const crypto = createNodeCrypto({ publicKeys: [] });
  const digests = new Set<string>();
  for (const directory of directories) {
    const store = LmdbStore.open({ path: stateOf(directory)!, genesisHash: genesisHash(genesis, crypto) });
    const digester = genesis.fault.byzantine > 0 ? cryptographicDigester(crypto.hash) : fastDigester;
    const machine = createMachine({ store, digester });
    expect(machine.scrub()).toBe(true);
    digests.add(`${machine.index} ${machine.digest}`);
    await store.close();
  }
  expect([...digests]).toHaveLength(1);
}
