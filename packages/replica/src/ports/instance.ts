// One run of a replica on the data of its directory. If the data are corrupt, the replica closes the instance and opens the next
// one, which recovers from the other members.
//
// Nothing is sent before the data are checked. If the state is corrupt, the instance starts with its log and an empty state. It
// then applies the log again, or fetches a snapshot if the log does not reach back that far. If the log is corrupt, or the state
// has diverged, the instance starts as after a lost disk: such a log cannot be trusted.

import { distrustAfter, UnusableData } from "../base/distrust.ts";
import { CorruptState, deviceError, StorageError } from "../base/storage-error.ts";
import { type DataDirectory, openDataDirectory, statePaths } from "../disk/log/data-directory.ts";
import { nodeFiles } from "../disk/log/node-files.ts";
import { type OpenedState, openState } from "../disk/state/open-state.ts";
import { Scrubber } from "../disk/state/scrubber.ts";
import { StateTrial } from "../disk/state/state-trial.ts";
import { removeSuperseded } from "../disk/state/stopped-states.ts";
import { Containment } from "../fatal-work/containment.ts";
import { Consensus } from "./consensus.ts";
import type { InstanceOptions } from "./instance-options.ts";
import { prepareConsensus } from "./prepare.ts";

export interface Instance extends OpenedState {
  readonly data: DataDirectory;
  readonly consensus: Consensus;
  /** Shuts the instance down cleanly. May be called twice. */
  end(): Promise<void>;
  /** Stops this run of the replica immediately, as if its process were killed. Call `KillableFiles.kill` first. */
  abandon(): Promise<void>;
}

export async function openInstance(options: InstanceOptions): Promise<Instance> {
  const { distrust, logger } = options;
  if (distrust?.part === "state") {
    logger.error({ why: distrust.why }, "the state cannot be used; the replica keeps its log, and rebuilds the state");
    options.observer.discardedState();
  } else if (distrust !== undefined)
    logger.error({ why: distrust.why }, "the data cannot be used; the replica rebuilds them from the other members");
  try {
    return await open(options);
  } catch (error) {
    const next = error instanceof UnusableData ? error.distrust : error instanceof CorruptState && distrustAfter(error);
    if (next === false) throw error;
    // New data that are immediately corrupt again indicate a broken disk.
    if (distrust?.part === "all" || distrust?.part === next.part)
      throw new StorageError("corruption", `${next.why}; check the device`, error);
    return await openInstance({ ...options, distrust: next });
  }
}

async function open(options: InstanceOptions): Promise<Instance> {
  const { distrust } = options;
  const { bootId, directory, durability, files, genesis, genesisHash, logger, onLocked, onPressure, rebuild } = options;
  const data = await openDataDirectory({
    directory,
    durability,
    genesisHash,
    clusterId: genesis.clusterId,
    encryptionKeys: options.encryptionKeys,
    rebuild,
    onLocked,
    onPressure,
    onReboot: (statePath) => new StateTrial(statePath).suspect(),
    isStateCorrupt: distrust?.part === "state",
    ...(distrust?.part === "all" ? { distrust: distrust.why } : {}),
    ...(files === undefined ? {} : { files }),
    ...(bootId === undefined ? {} : { bootId }),
  });
  let state: OpenedState | undefined;
  let consensus: Consensus | undefined;
  let containment: Containment | undefined;
  const trial = new StateTrial(data.statePath);
  let isOpen = false;
  let corruption: Error | undefined;
  let hasFailed = false;
  const onFailure = (failure: Error): void => {
    // The store and consensus can both report the same failure.
    if (hasFailed) return;
    hasFailed = true;
    // The commits of the log are applied again during the start, and can read a corrupt record.
    if (!isOpen && failure instanceof StorageError && failure.code === "corruption") corruption = failure;
    else options.onFailure(failure);
  };
  try {
    await options.onDirectory();
    if (data.start.kind === "amnesia") {
      logger.warn({ why: data.start.why }, "this replica starts without its data");
      await removeSuperseded(await statePaths(nodeFiles, directory, data.incarnation), {
        ...options,
        cipher: data.cipher,
      });
    }
    options.onStep("log");
    state = await openState(data, trial, { ...options, onFailure }, (index) => consensus?.flushed(index));
    containment = new Containment(options, data);
    const { consensusOptions, start } = await prepareConsensus(options, data, state, containment);
    options.onStep("records");
    const { store } = state;
    options.recorder?.opened(state.machine, data.start.kind === "amnesia" || data.hasLostState);
    if (data.blockLog !== undefined) data.blockLog.reusableBytes = () => store.reusableBytes;
    consensus = new Consensus({ ...consensusOptions, onFailure });
    await consensus.start(start);
    await containment.watchdog?.started();
    options.onStep("replay");
    if (corruption !== undefined) throw new UnusableData(distrustAfter(corruption));
    isOpen = true;
    return new OpenInstance(data, trial, state, consensus, containment);
  } catch (error) {
    // The first error is the cause of any later one.
    await closeParts(consensus, containment, trial, state?.store, data).catch(() => undefined);
    throw deviceError(`open the data directory ${directory}`, error);
  }
}

/**
 * Closes each component of an instance, even if closing another one fails. A component that fails to close is left as after a
 * crash, which every start can handle.
 */
async function closeParts(
  consensus: Consensus | undefined,
  containment: Containment | undefined,
  trial: StateTrial,
  store: OpenedState["store"] | undefined,
  data: DataDirectory,
): Promise<void> {
  const errors: unknown[] = [];
  for (const close of [
    () => consensus?.stop(),
    () => containment?.close(true),
    () => trial.end(),
    () => store?.close(),
    () => data.close(),
  ]) {
    try {
      await close();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}

class OpenInstance implements Instance {
  readonly data: DataDirectory;
  readonly store: OpenedState["store"];
  readonly machine: OpenedState["machine"];
  readonly consensus: Consensus;
  readonly #containment: Containment;
  readonly #trial: StateTrial;
  readonly #scrubber: Scrubber;
  #ending: Promise<void> | undefined;

  constructor(
    data: DataDirectory,
    trial: StateTrial,
    { machine, store }: OpenedState,
    consensus: Consensus,
    containment: Containment,
  ) {
    this.#containment = containment;
    this.data = data;
    this.store = store;
    this.machine = machine;
    this.consensus = consensus;
    this.#trial = trial;
    this.#scrubber = new Scrubber({
      blockLog: data.blockLog,
      store,
      onFailure: (error) => consensus.fail(error),
      onStateRead: () => trial.end(),
    });
  }

  end(): Promise<void> {
    this.#scrubber.stop();
    this.#ending ??= closeParts(this.consensus, this.#containment, this.#trial, this.store, this.data);
    return this.#ending;
  }

  abandon(): Promise<void> {
    this.#scrubber.stop();
    this.#ending ??= Promise.all([this.consensus.stop(), this.store.abandon()]).then(() =>
      this.#containment.close(false),
    );
    return this.#ending;
  }
}
