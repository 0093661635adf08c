// Applies archived commits to the state of a backup, and writes the result as a new backup.
//
// The replay compares each result that the archive has recorded: the failed commands and the counters' decisions of each commit,
// and the digests of the state. At the first difference it stops, and writes no backup.
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { type Digest, type Genesis, genesisHash, LevelError } from "@quorate/core";
import { commandsOf } from "@quorate/engine";
import { COUNTS, type Machine, type Module, SnapshotError } from "@quorate/machine";
import { backupPieces, checkBackup, openBackup } from "../../backup-format/backup-file.ts";
import { deviceError, REPEAT, StorageError } from "../../base/storage-error.ts";
import { readVersion } from "../../base/version.ts";
import { writeStream } from "../../base/write-stream.ts";
import { Cipher } from "../../crypto/cipher.ts";
import { type EncryptionKeys, KEY_BYTES } from "../../crypto/encryption-key.ts";
import { createNodeCrypto } from "../../crypto/node-crypto.ts";
import { LmdbStore } from "../../disk/state/lmdb-store.ts";
import { type Cluster, machineOf } from "../../disk/state/stopped-states.ts";
import type { Moment } from "../names.ts";
import { type ArchivedCommit, failedPositions, unusable } from "./archive-file.ts";
import { adviceFor, clusterOfPlace, compare, type Plan, type Until } from "./catalog.ts";
import { canReproduce, hasReproduced } from "./decisions.ts";
import { type CheckedFile, readChain } from "./reader.ts";

interface ReplayOptions {
  readonly plan: Plan & { readonly until: Until };
  /** The path of a local copy of the plan's backup. */
  readonly backup: string;
  /** An empty folder for the state and for the new backup. */
  readonly folder: string;
  readonly keys: EncryptionKeys | undefined;
  /** Parses the text of a genesis file, and loads the modules of that cluster. */
  load(genesis: string): Promise<{ readonly genesis: Genesis; readonly modules: readonly Module[] }>;
  /** Called regularly with the last applied commit. */
  onProgress(moment: Moment): void;
}

interface Replayed {
  /** The path of the new backup, which the first of the keys encrypts. */
  readonly path: string;
  readonly last: Moment;
  readonly commands: number;
  /** The number of state digests that were compared. */
  readonly digests: number;
}

/** The size of the changes in memory at which the replay waits for the disk. */
const UNFLUSHED_BYTES_MAX = 32 * 1024 * 1024;
/** The time after which the replay lets downloads, flushes and signals run. */
const WORK_MS = 50;

export async function replayArchive(options: ReplayOptions): Promise<Replayed> {
  const { folder, keys, plan } = options;
  const files = readChain(plan, keys);
  let replay: Replay | undefined;
  try {
    replay = await openReplay((await files.next()).value!, options);
    for await (const file of files) if (!(await replay.applyFile(file))) break;
    return await replay.write(join(folder, "replayed.backup"));
  } catch (cause) {
    const error = deviceError(`replay the archive in ${folder}`, cause, REPEAT);
    if (!(error instanceof StorageError) || !["corruption", "version", "configuration"].includes(error.code))
      throw error;
    const advice =
      replay === undefined ? "Name an earlier backup, or the folder of another member" : adviceFor(replay.trusted);
    const { others, until } = plan;
    const flag = `--until ${until.kind === "commit" ? until.index : new Date(until.time).toISOString()}`;
    const instead =
      others.length === 0
        ? ""
        : `Other archives may be intact, so first try:${others.map((path) => `\n  quorate restore ${path} ${flag}`).join("")}\n`;
    throw new StorageError(error.code, `${error.message}. ${instead}${advice}`, error);
  } finally {
    await replay?.close();
  }
}

async function openReplay(first: CheckedFile, options: ReplayOptions): Promise<Replay> {
  const { backup, folder, keys, load, plan } = options;
  const { head, listed, path } = first;
  const name = plan.place.locate(plan.backup.name);
  if (head.start === undefined || head.digest === undefined) throw unusable(path, "it does not describe a backup");
  // A backup and its archive fit each other even if both were copied from another cluster.
  const owner = clusterOfPlace(plan.place) ?? head.cluster;
  if (owner !== head.cluster)
    throw unusable(path, `it belongs to the cluster ${head.cluster}, but is in the folder of the cluster ${owner}`);
  const { facts, hash } = await checkBackup(backup, keys);
  const foreign = new StorageError("corruption", `${name} is not the backup that the archive file ${path} continues`);
  if (facts.cluster !== head.cluster || facts.index !== listed.index) throw foreign;
  let store: LmdbStore | undefined;
  try {
    const { genesis, modules } = await load(head.start.genesis);
    const missing = head.start.modules.filter((wanted) => !modules.some((module) => module.name === wanted));
    if (missing.length > 0) throw needsVersion(name, head.version, `it needs the modules ${JSON.stringify(missing)}`);
    const cluster = { genesis, genesisHash: genesisHash(genesis, createNodeCrypto({ publicKeys: [] })), modules };
    // The key exists only in this process, so the temporary state is unreadable even if a kill leaves it behind.
    const cipher = keys && new Cipher([randomBytes(KEY_BYTES)]);
    store = LmdbStore.open({ path: join(folder, "state"), genesisHash: cluster.genesisHash, cipher });
    const machine = machineOf(store, cluster);
    const restoration = machine.beginRestore();
    for (const piece of backupPieces(backup, keys, { hash })) {
      restoration.write(piece);
      await setImmediate();
    }
    machine.finishRestore(restoration, { index: listed.index, digest: head.digest });
    store.keepRestored();
    return new Replay(store, machine, cluster, listed, options);
  } catch (error) {
    await store?.abandon();
    if (error instanceof LevelError) throw needsVersion(name, head.version, `it has feature level ${error.level}`);
    throw error instanceof SnapshotError ? foreign : error;
  }
}

const needsVersion = (what: string, version: string, why: string): StorageError =>
  new StorageError(
    "version",
    `${what} needs the build of Quorate ${version} that has archived it, because ${why}; this is another build, of version ${readVersion()}`,
  );

class Replay {
  /** The last commit that the replay can restore, as far as it has found. */
  trusted: Moment;
  readonly #store: LmdbStore;
  readonly #cluster: Cluster;
  readonly #options: ReplayOptions;
  readonly #machine: Machine;
  /** The last commit whose digest was compared. */
  #compared: Moment;
  #commands = 0;
  #digests = 1;
  #pausedAt = performance.now();

  constructor(store: LmdbStore, machine: Machine, cluster: Cluster, start: Moment, options: ReplayOptions) {
    this.#store = store;
    this.#machine = machine;
    this.#cluster = cluster;
    this.#options = options;
    this.trusted = this.#compared = start;
  }

  /** Applies the commits of a file up to the end of the plan. Returns whether the next file may have more. */
  async applyFile(file: CheckedFile): Promise<boolean> {
    const { onProgress, plan } = this.#options;
    for (const commit of file.commits) {
      const moment = { index: commit.index, time: commit.unixTime };
      if (compare(moment, plan.until) > 0) return false;
      this.#apply(commit, file);
      this.trusted = moment;
      this.#compareDigest(commit.stateDigest, file);
      this.#store.release(commit.index);
      if (this.#store.overlayBytes > UNFLUSHED_BYTES_MAX) await this.#store.flush();
      if (performance.now() - this.#pausedAt < WORK_MS) continue;
      onProgress(moment);
      await setImmediate();
      this.#pausedAt = performance.now();
    }
    this.#compareDigest(file.head.digest, file);
    return true;
  }

  #apply(commit: ArchivedCommit, file: CheckedFile): void {
    const { blocks, digest: chainDigest, endsEpoch, index, skips, time } = commit;
    const { version } = file.head;
    if (!canReproduce(commit, this.#machine))
      throw needsVersion(`commit ${index}`, version, "the counters of that build have limited a command in it");
    if (time < this.#machine.time) throw unusable(file.path, `log time goes back in commit ${index}`);
    const groups = blocks.map(({ aheadMs, author, payload, time: timestamp }) => {
      return { author, timestamp, aheadMs, payload: commandsOf(payload) };
    });
    let failed: readonly number[];
    try {
      const context = { index, time, chainDigest, endsEpoch, skips };
      failed = failedPositions(this.#machine.apply(context, groups).replies);
    } catch (error) {
      if (!(error instanceof LevelError)) throw error;
      throw needsVersion(`commit ${index}`, version, `it raises the feature level to ${error.level}`);
    }
    if (!hasReproduced(commit, index, this.#machine) || failed.join() !== commit.failed.join())
      throw this.#difference(`the results of commit ${index} differ`, file);
    for (const { commands } of blocks) this.#commands += commands;
  }

  #compareDigest(expected: Digest | undefined, file: CheckedFile): void {
    if (expected === undefined) return;
    if (this.#machine.digest !== expected)
      throw this.#difference(`the digest of the state after commit ${this.trusted.index} differs`, file);
    if (this.#compared !== this.trusted) this.#digests++;
    this.#compared = this.trusted;
  }

  /** Returns the error for a result that differs from the archived one. Any commit since the last digest may be the cause. */
  #difference(what: string, { head: { counts, version }, path }: CheckedFile): StorageError {
    this.trusted = this.#compared;
    if (counts !== COUNTS || version !== readVersion()) return needsVersion(path, version, `${what} in this build`);
    return new StorageError(
      "corruption",
      `${what} from the archive file ${path}; try the folder of another member, with the build of Quorate ${version} that has written it`,
    );
  }

  async write(path: string): Promise<Replayed> {
    const machine = this.#machine;
    const backup = openBackup(machine.snapshot(), machine, this.#cluster.genesis, this.#options.keys);
    await writeStream(path, backup.bytes).finally(() => backup.close());
    return { path, last: this.trusted, commands: this.#commands, digests: this.#digests };
  }

  close(): Promise<void> {
    return this.#store.abandon();
  }
}
