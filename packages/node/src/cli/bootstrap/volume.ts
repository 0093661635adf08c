// The files of a replica with a join secret. `bootstrap.json` exists until the replica may run, and is written before the key. So
// while that file exists, a new key has never signed a block, and the replica may start a new history with it.
import type { KeyObject } from "node:crypto";
import { existsSync, readFileSync, statSync } from "node:fs";
import { chmod, mkdir, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Genesis } from "@quorate/core";
import { KeyError, nextKeyPath, readPrivateKey, syncPath } from "@quorate/replica";
import type { Logger } from "@quorate/server";
import { z } from "zod";
import { printGenesis, readGenesis } from "../../config/genesis-file.ts";
import { makeDataDirectory } from "../../config/new-cluster.ts";
import type { ReplicaConfig } from "../../config/replica-config.ts";
import { readOrMakeKey, writeWholeFile } from "../../config/whole-file.ts";
import { configProblem, EMPTY_VOLUME } from "./problem.ts";

const RECORD_FILE = "bootstrap.json";

const recordSchema = z.union([
  z.object({ phase: z.literal("new") }),
  z.object({ phase: z.enum(["proposed", "formed", "retired"]), genesis: z.string() }),
]);

export type VolumeState =
  | { readonly phase: "new" }
  /**
   * The state of a replica's storage once it has a genesis. The phases are:
   * - `proposed`: the genesis is a proposal, which not all initial members may have stored yet.
   * - `formed`: the initial members have agreed on the genesis, but this replica may not run yet.
   * - `complete`: the replica can run.
   * - `retired`: the cluster has removed the replica.
   */
  | { readonly phase: "proposed" | "formed" | "complete" | "retired"; readonly genesis: Genesis };

export class Volume {
  readonly #config: ReplicaConfig;
  readonly #record: string;

  constructor(config: ReplicaConfig) {
    this.#config = config;
    this.#record = join(dirname(config.genesis), RECORD_FILE);
  }

  /**
   * Returns the bootstrap state that is stored in the replica's folder, and the replica's private key. It generates the key if
   * there is none yet. If the cluster has removed the replica, it first renames the old key and data, so that the replica joins
   * again with a new key.
   */
  async open(logger: Logger): Promise<{ readonly state: VolumeState; readonly privateKey: KeyObject }> {
    const { join: settings, key } = this.#config;
    let state = this.#read() ?? (await this.#begin());
    const pinned = settings?.cluster;
    if (state.phase !== "new" && pinned !== undefined && pinned !== state.genesis.clusterId)
      throw configProblem(
        "join.cluster",
        `the volume belongs to cluster ${state.genesis.clusterId}, not to ${pinned}; mount the volume of this replica, or ${EMPTY_VOLUME}`,
      );
    if (state.phase === "retired") {
      await this.#moveAside(logger);
      state = await this.write({ ...state, phase: "formed" });
    }
    await repairMode(key);
    const privateKey = await (state.phase === "complete" ? readPrivateKey : readOrMakeKey)(key).catch(
      (error: unknown) => {
        if (!(error instanceof KeyError) || error.code === "key-permissions") throw error;
        const why = (error.cause as NodeJS.ErrnoException | undefined)?.code ?? "it is not an Ed25519 key";
        throw configProblem("key", `cannot read ${key} (${why}); restore the file and its owner, or ${EMPTY_VOLUME}`);
      },
    );
    return { state, privateKey };
  }

  async write<State extends VolumeState>(state: State): Promise<State> {
    const genesis = state.phase === "new" ? undefined : printGenesis(state.genesis);
    await writeWholeFile(this.#record, `${JSON.stringify({ phase: state.phase, genesis })}\n`);
    return state;
  }

  /** Creates the data directory of a member of the genesis, unless it exists already. So the call may be repeated. */
  async beginHistory(genesis: Genesis): Promise<void> {
    if (!this.#hasData) await makeDataDirectory(this.#config.data, genesis);
  }

  async complete(genesis: Genesis): Promise<void> {
    await writeWholeFile(this.#config.genesis, printGenesis(genesis));
    await rm(this.#record);
    syncPath(dirname(this.#record));
  }

  get #hasData(): boolean {
    return existsSync(join(this.#config.data, "meta.json"));
  }

  #read(): VolumeState | undefined {
    const { genesis: path } = this.#config;
    if (!existsSync(this.#record))
      return existsSync(path) ? { phase: "complete", genesis: readGenesis(readText(path), path) } : undefined;
    const record = parseRecord(readText(this.#record));
    if (record === undefined) throw configProblem("", `${this.#record} is corrupt; ${EMPTY_VOLUME}`);
    return record.phase === "new" ? record : { ...record, genesis: readGenesis(record.genesis, this.#record) };
  }

  async #begin(): Promise<VolumeState> {
    const { data, genesis, key } = this.#config;
    const used = this.#hasData ? data : existsSync(key) ? key : undefined;
    if (used !== undefined)
      throw configProblem(
        "genesis",
        `${used} exists, but ${genesis} does not; copy it from a member, or ${EMPTY_VOLUME}`,
      );
    try {
      for (const path of [genesis, key]) await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      return await this.write({ phase: "new" });
    } catch (error) {
      const why = `${(error as NodeJS.ErrnoException).code}`;
      const todo = `mount a volume there that user ${process.getuid?.()} can write`;
      throw configProblem("", `cannot write to ${dirname(genesis)} (${why}); ${todo}`);
    }
  }

  async #moveAside(logger: Logger): Promise<void> {
    const { data, key } = this.#config;
    const suffix = `.removed-${new Date().toISOString().replace(/[-:.]/g, "")}`;
    const paths = [data, nextKeyPath(key), key].filter((path) => existsSync(path));
    for (const path of paths) {
      await rename(path, path + suffix);
      syncPath(dirname(path));
    }
    const moved = paths.map((path) => path + suffix);
    logger.warn({ moved, todo: "delete these files when the replica is ready" }, "joining again with a new key");
  }
}

function readText(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    const why = `${(error as NodeJS.ErrnoException).code}`;
    throw configProblem("", `cannot read ${path} (${why}); give the files of the volume to user ${process.getuid?.()}`);
  }
}

function parseRecord(text: string): z.infer<typeof recordSchema> | undefined {
  try {
    return recordSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

/**
 * Removes the group permissions from the private key's file. Kubernetes gives the pod's group access to all files of a volume,
 * and the replica would refuse such a key. If all users can access the file, the function leaves it unchanged, so the replica
 * still refuses it.
 */
async function repairMode(path: string): Promise<void> {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined || found.uid !== process.getuid?.() || !process.getgroups?.().includes(found.gid)) return;
  if ((found.mode & 0o070) !== 0 && (found.mode & 0o007) === 0) await chmod(path, 0o600);
}
