// The status of a replica as servers report it.
import type { StatusReport } from "@quorate/client/api";
import type { AuthorIndex, Committee, Genesis } from "@quorate/core";
import type { Instance } from "../instance.ts";
import type { ConsensusStatus } from "../ports/status.ts";
import { readVersion } from "./version.ts";

export interface StatusOptions {
  /** Undefined while the next instance is opened. */
  readonly instance: Instance | undefined;
  readonly committee: Committee;
  readonly genesis: Genesis;
  readonly self: AuthorIndex;
  readonly durability: StatusReport["replica"]["durability"];
  readonly pressure: StatusReport["storage"]["pressure"];
  readonly uptimeMs: number;
  readonly isReady: boolean;
  readonly servers: StatusReport["servers"];
}

const NO_STATUS: ConsensusStatus = {
  mode: "recovering",
  round: 0,
  ownRound: 0,
  undecidedRound: 0,
  commitIndex: 0,
  logTime: 0,
  reachableStake: 0,
  recovering: [],
  members: [],
};
const NO_MEMBER: ConsensusStatus["members"][number] = {
  up: false,
  round: 0,
  silentMs: 0,
  rttMs: null,
  clockOffsetMs: null,
  ownsSlots: true,
  isIgnored: false,
  equivocations: 0,
};

export function statusReport(options: StatusOptions): StatusReport {
  const { committee, durability, genesis, instance, isReady, pressure, self, servers, uptimeMs } = options;
  const status = instance?.consensus.status() ?? NO_STATUS;
  const { reachableStake } = status;
  const { thresholds } = committee;
  return {
    version: readVersion(),
    cluster: {
      id: genesis.clusterId,
      fault: genesis.fault,
      stake: thresholds.total,
      quorum: thresholds.quorum,
    },
    replica: {
      name: committee.members[self]!.name,
      index: self,
      uptimeSeconds: Math.floor(uptimeMs / 1_000),
      incarnation: instance?.data.incarnation ?? 0,
      durability,
    },
    mode: status.mode,
    ready: isReady,
    quorum: {
      reachable: reachableStake,
      needed: thresholds.quorum,
      reached: reachableStake >= thresholds.quorum,
    },
    round: status.round,
    ownRound: status.ownRound,
    undecidedRound: status.undecidedRound,
    commitIndex: status.commitIndex,
    appliedIndex: instance?.machine.index ?? 0,
    logTime: status.logTime,
    storage: {
      logBytes: instance?.data.blockLog?.bytes ?? 0,
      flushedIndex: instance?.store.flushedIndex ?? 0,
      pressure,
    },
    servers,
    members: committee.members.map(({ name, stake }, index) => ({
      name,
      index,
      stake,
      self: index === self,
      ...(status.members[index] ?? NO_MEMBER),
    })),
  };
}
