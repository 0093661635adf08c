// Reads the log, and connects the ports of `@quorate/engine` with the log, the state and the links of the replica.
import { randomInt } from "node:crypto";
import { join } from "node:path";
import { concatBytes } from "@quorate/core";
import {
  DEFAULT_RULES,
  DEFAULT_TUNING,
  divergenceIn,
  firstCheckpoint,
  type LogRecord,
  type Start,
} from "@quorate/engine";
import { type DataDirectory, DEFAULT_LOG_TUNING } from "../disk/log/data-directory.ts";
import { nodeFiles } from "../disk/log/node-files.ts";
import { type OpenedState, StateLost } from "../disk/state/open-state.ts";
import type { InstanceOptions } from "../instance-options.ts";
import type { ConsensusOptions } from "./consensus.ts";
import { DivergenceError, describeDivergence } from "./divergence.ts";

/** Throws `StateLost` if the log does not reach back to the state, or if a diverged replica is to be rebuilt. */
export async function prepareConsensus(
  options: InstanceOptions,
  data: DataDirectory,
  { machine, store }: OpenedState,
): Promise<{ readonly consensusOptions: ConsensusOptions; readonly start: Start<never> }> {
  const { committee, crypto, directory, files = nodeFiles, genesis, genesisHash } = options;
  const records: LogRecord[] = [];
  for await (const { bytes, round, sequence } of data.blockLog?.range() ?? [])
    records.push({ position: sequence, round, bytes });
  const divergence = divergenceIn(records);
  if (divergence?.isFinal === true)
    throw options.rebuild
      ? new StateLost(describeDivergence(divergence, committee))
      : new DivergenceError(divergence, committee);
  const first = records[0]?.position === 1 ? 0 : firstCheckpoint(records);
  const isNew = records.length === 0 && machine.index === 0;
  if (first > machine.index && !isNew)
    throw new StateLost(`the state in ${data.statePath} is of commit ${machine.index}, and the log does not follow it`);
  const { checkpointCommits, gcDepth, payloadBytesMax, weakDepth } = genesis.limits;
  const consensusOptions: ConsensusOptions = {
    ...options,
    marker: join(directory, "applying"),
    machine,
    store,
    blockLog: data.blockLog,
    transport: options.createTransport(randomInt(1, 2 ** 31)),
    crypto: { ...crypto, hash: (bytes) => crypto.hash(concatBytes([genesisHash, bytes])) },
    engine: {
      committee,
      self: options.self,
      rules: { ...DEFAULT_RULES, checkpointCommits, gcDepth, payloadBytesMax, weakDepth },
      tuning: DEFAULT_TUNING,
    },
    // Servers refuse commands that add data below the same limit.
    room: () => files.freeBytes(directory) - DEFAULT_LOG_TUNING.softFreeBytes,
  };
  return { consensusOptions, start: { records, lostDisk: data.start.kind === "amnesia" } };
}
