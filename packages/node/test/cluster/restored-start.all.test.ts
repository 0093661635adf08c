import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { LmdbStore } from "@quorate/replica/internals";
import { createMemoryHub, openReplica } from "@quorate/replica/open";
import { call } from "@quorate/server";
import { atEnd, temporaryDirectory } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it, vi } from "vitest";
import { loadConfig } from "../../src/config/load-config.ts";
import { INITIAL_STATE_FILE } from "../../src/config/new-cluster.ts";
import { readReplicaFiles } from "../../src/config/replica-files.ts";
import { whenReady } from "../../src/run/create-replica.ts";
import { allModules } from "../../src/services/services.ts";
import { run } from "../cli/run.ts";

const KEYS = 20;
/**
 * The size of each test value. A backup is read in pieces, and a value of this size fills a whole piece, so that the backup has
 * many pieces.
 */
const VALUE_BYTES = 100_000;

/**
 * Backs up a small cluster, and restores the backup as a new cluster with one member. Returns the folder of that member, which
 * has not been started yet.
 */
async function restoredFolder(): Promise<string> {
  const old = (await startCluster({ replicas: 1 })).replica(0);
  for (let key = 0; key < KEYS; key++) await call(old, "SETRANGE", `k${key}`, VALUE_BYTES - 1, "x");
  const directory = temporaryDirectory("restored");
  const backup = old.backup()!;
  const file = join(directory, "backup");
  const cluster = join(directory, "cluster");
  writeFileSync(file, Buffer.concat([...backup.bytes]));
  backup.close();
  expect(await run("restore", file, "--members", "a=127.0.0.1:9001", "--dir", cluster)).toMatchObject({ code: 0 });
  return join(cluster, "a");
}

it("a restored replica lets its servers answer health checks between the pieces of its backup", async () => {
  const directory = await restoredFolder();
  const { replace } = LmdbStore.prototype;
  const turnsOfPieces = new Set<number>();
  let turn = 0;
  const spy = vi.spyOn(LmdbStore.prototype, "replace").mockImplementation(function (this: LmdbStore) {
    const replacement = replace.call(this);
    const add: typeof replacement.add = (entries) => {
      turnsOfPieces.add(turn);
      setImmediate(() => turn++);
      replacement.add(entries);
    };
    return { ...replacement, add };
  });
  atEnd(() => spy.mockRestore());
  const loaded = await loadConfig({ file: join(directory, "quorate.yaml"), env: {}, flags: new Map(), directory });
  const replica = await openReplica({
    ...(await readReplicaFiles(loaded)),
    member: "a",
    directory: loaded.config.data,
    initialState: join(directory, INITIAL_STATE_FILE),
    createTransport: () => createMemoryHub().transport(0),
    modules: await allModules({}, {}),
  });
  atEnd(() => replica.close());
  expect(turnsOfPieces.size).toBeGreaterThanOrEqual(KEYS);
  await whenReady(replica);
  expect(await call(replica, "DBSIZE")).toBe(KEYS);
});
