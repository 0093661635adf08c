// Restores archives of real processes to random commits, and compares each result with a backup that a replica made at that commit.
import { execFile } from "node:child_process";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { promisify } from "node:util";
import { LEVEL_MAX } from "@quorate/core";
import {
  checkBackup,
  folderPlace,
  makeEncryptionKey,
  parseEncryptionKeys,
  readCatalog,
  readVersion,
} from "@quorate/replica";
import { createRng } from "@quorate/sim";
import { pause, RespClient, SEED, scaled, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { ledgerOf, Wallet } from "../../../../services/ledger/test/wallet.ts";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { run } from "../cli/run.ts";
import { bundleDefectiveBuild, keepRestarting } from "../fatal-work/defects.ts";
import { bundleNextBuild } from "../levels/bundle-next-build.ts";
import { backupsBy, filesIn, logOf, madeBackups, restore, type State, stateOf } from "./archives.ts";

const STATES_PER_STEP = scaled({ small: 1, all: 1, long: 20 });

it("restores to random commits have the state of that commit, through the life of a cluster", async () => {
  const rng = createRng(SEED);
  const wallet = new Wallet(1);
  const folder = temporaryDirectory("backups");
  const secrets = temporaryDirectory("keys");
  const keyFile = join(secrets, "data.key");
  const first = makeEncryptionKey();
  const second = makeEncryptionKey();
  const keys = parseEncryptionKeys(`${second}\n${first}`);
  writeFileSync(keyFile, first, { mode: 0o600 });
  const flags = ["--backup-directory", folder];
  const cluster = await startProcessCluster({
    entry: await bundleDefectiveBuild(),
    flags,
    encryptionFile: keyFile,
    ledger: ledgerOf([wallet]),
  });
  const ask = async (replica: number, ...words: readonly string[]): Promise<string> => {
    const client = await RespClient.connect(cluster.redisPort(replica));
    return await client.run(...words).finally(() => client.close());
  };
  const name = (): string => `k${rng.integer(50)}`;
  const commands: readonly (() => readonly string[])[] = [
    () => ["SET", name(), "x".repeat(rng.integer(2000)), "PX", String(1 + rng.integer(3000))],
    () => ["INCR", name()],
    () => ["SADD", "set", name(), name()],
    () => ["SPOP", "set"],
    () => ["EVAL", "return redis.call('RPUSH', KEYS[1], redis.call('TIME')[2])", "1", "times"],
    () => ["TIMER.SET", name(), String(1 + rng.integer(500)), "INCR", "timers"],
    () => ["LOCK.TRY", `lock:${name()}`, name(), "200"],
    () => ["ETCD.PUT", name(), name()],
    () => ["ETCD.DELETE", name()],
  ];
  const states: State[] = [];
  const pay = async (): Promise<void> =>
    expect(await ask(0, "ETH.SEND", wallet.sign({ to: new Wallet(2).address, value: 5 }).raw)).toContain("success");
  /** Writes through several members, and notes the state at random moments meanwhile. */
  const work = async (): Promise<void> => {
    let isDone = false;
    const writers = [0, 1].map(async (replica) => {
      const client = await RespClient.connect(cluster.redisPort(replica));
      while (!isDone) await client.run(...rng.pick(commands)());
      client.close();
    });
    for (let count = 0; count < STATES_PER_STEP; count++) {
      await Promise.all([pay(), pause(rng.integer(100))]);
      states.push(await stateOf(cluster.httpUrl(rng.integer(2)), keys));
    }
    isDone = true;
    await Promise.all(writers);
  };

  await pay();
  for (const replica of [0, 1, 2]) await madeBackups(cluster, replica, 1);
  await work();

  await cluster.stop(0);
  await ask(1, "INCR", "missed");
  await cluster.start(0);
  await work();

  await cluster.kill(2);
  rmSync(join(cluster.directoryOf(2), "data"), { recursive: true });
  await cluster.start(2);
  await madeBackups(cluster, 2, 2);
  await work();

  const observer = await cluster.add("OBSERVER");
  await madeBackups(cluster, observer, 1);
  await work();
  await cluster.stop(observer);

  await work();
  const restarting = keepRestarting(cluster);
  await ask(0, "SET", "defect:invariant", "now").catch(() => undefined);
  await waitUntil(
    () => Math.min(...restarting.restarts.slice(0, 3)) > 0 && cluster.serving.length === 3,
    "the skip",
    120_000,
  );
  restarting.stop();
  expect(logOf(cluster, 0)).toContain("have agreed to skip the part of a commit");
  await work();
  // The restarted members do not have the commits that the observer has missed, so the observer copies their state.
  await Promise.all([0, 1, 2].map((replica) => cluster.stop(replica)));
  await Promise.all([0, 1, 2].map((replica) => cluster.start(replica)));
  await work();
  await cluster.start(observer);
  await madeBackups(cluster, observer, 2);
  expect(logOf(cluster, observer)).toContain("has copied the state of another member");
  await work();
  await cluster.remove(observer);

  await cluster.rotateKey(0);
  await cluster.add();
  await work();
  expect(backupsBy(cluster, 0)).toBe(1);

  writeFileSync(keyFile, `${second}\n${first}`);
  cluster.process(0).kill("SIGHUP");
  await madeBackups(cluster, 0, 2);
  await work();

  const operator = (await run("key", "make", join(secrets, "operator.pem"))).stdout.trim();
  const enter = async () =>
    (await ask(0, "MEMBER.FAULTS", "0", "1", "OPERATORS", "MAJORITY", operator)).startsWith(":");
  await waitUntil(enter, "Byzantine mode", 60_000);
  await work();

  // The killed member has flushed commits that it has not archived, or applies them again.
  await cluster.kill(1);
  await cluster.start(1);
  await work();
  await Promise.all(cluster.serving.map((replica) => cluster.stop(replica)));

  const { ranges } = await readCatalog(folderPlace(folder));
  const ofFirst = ranges.filter(({ place }) => basename(place.locate()) === "r1");
  expect(ofFirst).toHaveLength(1);
  const restoreFrom = async (backup: string, state: State): Promise<void> => {
    const { code, stderr, ...result } = await restore(
      [backup, "--until", String(state.index), "--encryption-file", keyFile],
      keys,
    );
    expect({ code, state: result.state }, stderr).toEqual({ code: 0, state });
  };
  for (const state of states) {
    const starts = ranges
      .filter(({ to }) => to.index >= state.index)
      .flatMap(({ files, place }) =>
        files.flatMap(({ backup, index }) => (backup && index <= state.index ? place.locate(backup.name) : [])),
      );
    await restoreFrom(rng.pick([folder, ...starts]), state);
  }
  // One replay passes all events, and one uses the archive of the observer.
  await restoreFrom(filesIn(ofFirst[0]!.place.locate(), ".backup")[0]!, states.at(-1)!);
  const ofObserver = ranges.findLast(({ place }) => basename(place.locate()) === `r${observer + 1}`)!;
  await restoreFrom(ofObserver.place.locate(), states.findLast((state) => state.index <= ofObserver.to.index)!);
  console.info(`${states.length + 2} restores, up to commit ${states.at(-1)!.index}`);
}, 3_600_000);

it("each build restores the parts of an upgrade that it can reproduce, and names the version for the others", async () => {
  const folder = temporaryDirectory("backups");
  const [next, cluster] = await Promise.all([
    bundleNextBuild(),
    startProcessCluster({
      replicas: 1,
      nodeFlags: ["--max-old-space-size=512"],
      flags: ["--backup-directory", folder],
    }),
  ]);
  const runNext = (...argv: readonly string[]) =>
    promisify(execFile)(process.execPath, [next, ...argv]).then(
      ({ stderr }) => ({ code: 0, stderr }),
      (error: { readonly code: number; readonly stderr: string }) => error,
    );
  const after = async (...words: readonly string[]): Promise<State & { readonly reply: string }> => {
    const reply = await (await RespClient.connect(cluster.redisPort(0))).run(...words);
    return { ...(await stateOf(cluster.httpUrl(0))), reply };
  };
  await after("SET", "balance", "90");
  await madeBackups(cluster, 0, 1);
  const early = await after("INCR", "count");
  const script = "redis.call('SET', 'balance', 20) for i = 1, 1e9 do string.format('%15s', 'x') end";
  const refused = await after("EVAL", script, "0");
  expect([refused.reply, await cluster.counterDecisions()]).toEqual([
    expect.stringContaining("allocates more than"),
    1,
  ]);
  await cluster.stop(0);
  await cluster.start(0, [], next);
  await madeBackups(cluster, 0, 2);
  const upgrading = await after("SET", "old", "1");
  expect((await run("level", "raise", "--url", cluster.httpUrl(0))).code).toBe(0);
  await madeBackups(cluster, 0, 3);
  const raised = await after("SET", "new", "1");
  await cluster.stop(0);

  const [oldest, middle, newest] = filesIn(folder, ".backup") as [string, string, string];
  expect((await checkBackup(newest)).facts.level).toBe(LEVEL_MAX + 1);
  expect(readdirSync(dirname(oldest))).toHaveLength(6);
  const outcome = (backup: string, { index }: State, runner?: typeof runNext) =>
    restore([backup, "--until", String(index)], undefined, runner);
  const restored = ({ hash, index }: State) => ({ code: 0, state: { hash, index } });
  const needs = (why: string) => ({
    code: EXIT.configuration,
    stderr: expect.stringMatching(new RegExp(`needs the build of Quorate ${readVersion()} .*${why}`)),
    written: [],
  });
  expect(await outcome(oldest, refused)).toMatchObject(restored(refused));
  expect(await outcome(oldest, upgrading)).toMatchObject(restored(upgrading));
  expect(await outcome(oldest, raised)).toMatchObject(needs("raises the feature level.*give --until"));
  expect(await outcome(folder, raised)).toMatchObject(needs("has feature level"));
  expect(await outcome(oldest, early, runNext)).toMatchObject(restored(early));
  expect(await outcome(oldest, refused, runNext)).toMatchObject(needs(`counters.*give --until ${early.index}`));
  expect(await outcome(middle, raised, runNext)).toMatchObject(restored(raised));
});
