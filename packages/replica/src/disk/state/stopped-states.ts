// The states in a data directory that no replica has open. Each recovery begins a new state, so the newest one can be empty while
// an earlier one is the last copy of the data.
import { rm } from "node:fs/promises";
import { type CommitIndex, type Genesis, LevelError } from "@quorate/core";
import { configOf, createMachine, type Machine, type Module, type Store } from "@quorate/machine";
import { CorruptState, StorageError, stateError } from "../../base/storage-error.ts";
import type { Cipher } from "../../crypto/cipher.ts";
import { LmdbStore } from "./lmdb-store.ts";
import { clusterOf, digestersOf, type OpenedState, verifyState } from "./open-state.ts";
import { examineState } from "./state-trial.ts";

export interface Cluster {
  readonly genesis: Genesis;
  readonly genesisHash: Uint8Array;
  /** Needed to apply commits. */
  readonly modules?: readonly Module[];
  readonly skip?: readonly string[] | undefined;
  /** Needed if the data directory is encrypted. */
  readonly cipher?: Cipher | undefined;
}

export type StoppedState = { readonly path: string } & (
  | { readonly kind: "verified"; readonly index: CommitIndex; readonly keys: number }
  | { readonly kind: "empty" }
  | { readonly kind: "unusable"; readonly error: StorageError }
);

/** Reads and verifies each state completely. */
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

/** The verified state with the highest commit; of equal ones, the last. */
export function bestState(states: readonly StoppedState[]): StoppedState | undefined {
  const verified = states.filter((state) => state.kind === "verified");
  return verified.toSorted((left, right) => left.index - right.index).at(-1);
}

/** Opens a state that was verified. Close its store. */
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
  const { genesis, modules = [], skip } = cluster;
  const config = configOf(genesis.limits);
  return createMachine({ store, config, cluster: clusterOf(cluster), ...digestersOf(genesis), modules, skip });
}

/** Frees the disk after repeated recoveries. Keeps the best state, and each unusable one: it may hold newer data. */
export async function removeSuperseded(paths: readonly string[], cluster: Cluster): Promise<void> {
  if (paths.length < 2) return;
  const states = await verifyStates(paths, cluster);
  const best = bestState(states);
  for (const state of states)
    if (state !== best && state.kind !== "unusable") await rm(state.path, { recursive: true, force: true });
}
