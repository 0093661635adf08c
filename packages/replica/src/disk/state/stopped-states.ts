// The states in a data directory that no replica has open. Each recovery begins a new state, so the newest one can be empty while
// an earlier one is the last copy of the data.
import { rm } from "node:fs/promises";
import { type CommitIndex, type Counts, type Genesis, LevelError } from "@quorate/core";
import { COUNTS, configOf, createMachine, type Machine, type Module, type Store } from "@quorate/machine";
import { CorruptState, StorageError, stateError } from "../../base/storage-error.ts";
import type { Cipher } from "../../crypto/cipher.ts";
import { LmdbStore } from "./lmdb-store.ts";
import { clusterOf, digestersOf, type OpenedState, verifyState } from "./open-state.ts";
import { examineState } from "./state-trial.ts";

export interface Cluster {
  readonly genesis: Genesis;
  readonly genesisHash: Uint8Array;
  /** The modules of the state machine. They are needed only to apply commits. */
  readonly modules?: readonly Module[];
  /** For tests that apply the log of an earlier build with the counters of this one. Default: the counts of this build. */
  readonly counts?: Counts;
  /** The cipher of the data directory, if it is encrypted. */
  readonly cipher?: Cipher | undefined;
}

export type StoppedState = { readonly path: string } & (
  | { readonly kind: "verified"; readonly index: CommitIndex; readonly keys: number }
  | { readonly kind: "empty" }
  | { readonly kind: "unusable"; readonly error: StorageError }
);

/**
 * Reads each of the states that a stopped replica has stored in `paths`, and checks all its data for corruption. Returns one
 * result for each path. A state that cannot be read is reported as `unusable`, and causes no exception.
 */
export async function verifyStates(paths: readonly string[], cluster: Cluster): Promise<readonly StoppedState[]> {
  const states: StoppedState[] = [];
  for (const path of paths) {
    const state = await verifyStopped(path, cluster).catch((cause: unknown): StoppedState => {
      const error =
        cause instanceof LevelError
          ? new StorageError("version", cause.message, cause)
          : stateError(`read the state in ${path}`, cause);
      return { path, kind: "unusable", error };
    });
    states.push(state);
  }
  return states;
}

async function verifyStopped(path: string, cluster: Cluster): Promise<StoppedState> {
  const { damage } = await examineState(path, true);
  if (damage !== undefined) throw new CorruptState(damage);
  const { machine, store } = await openStopped(path, cluster);
  try {
    await verifyState(store, machine, path);
    if (store.isEmpty) return { path, kind: "empty" };
    return { path, kind: "verified", index: store.index, keys: machine.stats.keys };
  } finally {
    await store.close();
  }
}

/** Returns the verified state with the highest commit. If several have that commit, returns the last. */
export function bestState(states: readonly StoppedState[]): StoppedState | undefined {
  const verified = states.filter((state) => state.kind === "verified");
  return verified.toSorted((left, right) => left.index - right.index).at(-1);
}

/**
 * Opens the store and the state machine of a state folder that no replica has open. The state must already have been checked for
 * corruption. The caller must close the returned store.
 */
export async function openStopped(path: string, cluster: Cluster): Promise<OpenedState> {
  const store = LmdbStore.open({ path, genesisHash: cluster.genesisHash, cipher: cluster.cipher });
  try {
    return { store, machine: machineOf(store, cluster) };
  } catch (error) {
    await store.close();
    throw error;
  }
}

export function machineOf(store: Store, cluster: Cluster): Machine {
  const { counts = COUNTS, genesis, modules = [] } = cluster;
  const config = configOf(genesis.limits);
  return createMachine({ store, config, cluster: clusterOf(cluster), ...digestersOf(genesis), modules, counts });
}

/**
 * Removes the redundant states that repeated recoveries have left in a data directory, to free disk space. Keeps the verified
 * state with the highest commit. Also keeps each state that cannot be read, because it may hold newer data.
 */
export async function removeSuperseded(paths: readonly string[], cluster: Cluster): Promise<void> {
  if (paths.length < 2) return;
  const states = await verifyStates(paths, cluster);
  const best = bestState(states);
  for (const state of states)
    if (state !== best && state.kind !== "unusable") await rm(state.path, { recursive: true, force: true });
}
