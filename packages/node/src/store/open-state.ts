// Opens the state of a replica.
//
// LMDB has no checksums for its index pages. After the machine crashed, or if an earlier start did not finish, the whole state is
// verified first. Otherwise the files are as they were written; the scrubber reads them later.

import { existsSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { getHeapStatistics } from "node:v8";
import {
  configOf,
  createMachine,
  cryptographicDigester,
  type Digester,
  fastDigester,
  type KeyValueMachine,
  restoreAsNew,
} from "@quorate/machine";
import { backupPieces, checkBackup } from "../backup/backup-file.ts";
import { keyStream } from "../crypto/node-crypto.ts";
import { verifyClient } from "../crypto/verify-client.ts";
import type { InstanceOptions } from "../instance-options.ts";
import type { DataDirectory } from "../storage/data-directory.ts";
import { StorageError } from "../storage/storage-error.ts";
import { compactState, LmdbStore } from "./lmdb-store.ts";
import { StateTrial } from "./state-trial.ts";

/** The state cannot be used: the replica has to begin without its data. */
export class StateLost extends Error {}

export interface OpenedState {
  readonly store: LmdbStore;
  readonly machine: KeyValueMachine;
}

const SCRUB_RECORDS = 1_000;
/** Memory for keys in use. A process with a small heap needs the rest for its commits. */
const CACHE_BYTES_MAX = 128 * 1024 * 1024;
const CACHE_SHARE = 0.15;

/** Throws `StateLost` if the state is corrupt. */
export async function openState(
  data: DataDirectory,
  options: InstanceOptions,
  flushed: (index: number) => void,
): Promise<OpenedState> {
  const { crypto, families, genesis } = options;
  const trial = new StateTrial(data.statePath);
  let store: LmdbStore | undefined;
  try {
    const { isDeadly, wasInterrupted } = await trial.begin();
    if (isDeadly) throw new StateLost(`reading the state in ${data.statePath} ends the process that does it`);
    await compactState(data.statePath);
    store = openStore(data, options, flushed);
    // Segments of the log are removed when the state holds what they brought.
    await data.syncState();
    const digester = genesis.fault.byzantine > 0 ? cryptographicDigester(crypto.hash, keyStream) : fastDigester;
    if (genesis.initialState !== undefined && store.index === 0 && store.isEmpty)
      await fillState(store, digester, options);
    const cacheBytes = Math.min(CACHE_BYTES_MAX, getHeapStatistics().heap_size_limit * CACHE_SHARE);
    const machine = createMachine({
      store,
      config: configOf(genesis.limits),
      digester,
      families,
      verifyClient,
      cacheBytes,
    });
    if (data.start.kind === "restart" && (wasInterrupted || !data.start.isSameBoot))
      await verifyState(store, machine, data.statePath);
    return { store, machine };
  } catch (error) {
    await store?.close();
    throw error;
  } finally {
    trial.end();
  }
}

/** The cluster began with the content of a backup, and this replica has no state yet. */
async function fillState(store: LmdbStore, digester: Digester, options: InstanceOptions): Promise<void> {
  const { genesis, initialState: path } = options;
  const todo = "copy the file that quorate restore wrote beside genesis.json";
  if (path === undefined || !existsSync(path))
    throw new StorageError("configuration", `this cluster starts with a backup, which is missing: ${todo}`);
  const { hash } = await checkBackup(path);
  if (hash !== genesis.initialState)
    throw new StorageError("configuration", `${path} is not the backup that this cluster starts with: ${todo}`);
  restoreAsNew(store, digester, backupPieces(path));
  store.keepRestored();
}

function openStore(
  data: DataDirectory,
  { genesisHash, onFailure }: InstanceOptions,
  flushed: (index: number) => void,
): LmdbStore {
  try {
    return LmdbStore.open({
      path: data.statePath,
      genesisHash,
      onFlushed: flushed,
      onFailure: (error) => onFailure(error instanceof Error ? error : new Error(String(error))),
    });
  } catch (error) {
    if (error instanceof StorageError && error.code !== "corruption") throw error;
    throw new StateLost(`the state in ${data.statePath} cannot be opened: ${String(error)}`);
  }
}

/** Health checks are answered meanwhile. */
async function verifyState(store: LmdbStore, machine: KeyValueMachine, path: string): Promise<void> {
  let isSound = false;
  try {
    const steps = machine.verify();
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done === true) {
        isSound = step.value;
        break;
      }
      await setImmediate();
    }
    for (let from: string | undefined = ""; from !== undefined; await setImmediate())
      from = store.scrub(from, SCRUB_RECORDS);
  } catch (error) {
    throw new StateLost(`the state in ${path} cannot be read: ${String(error)}`);
  }
  if (!isSound) throw new StateLost(`the state in ${path} is not what its commits have made`);
}
