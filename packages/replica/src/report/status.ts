// The status of a replica as servers report it.
import type { PeerReport, StatusReport, TransferReport } from "@quorate/client/api";
import { createCommittee, type EpochMember, type Genesis, LEVEL_MAX } from "@quorate/core";
import type { Peer } from "@quorate/engine";
import { commonLevel, presentObservers, supportOf } from "@quorate/machine";
import { readVersion } from "../base/version.ts";
import type { Place } from "../members/place.ts";
import type { Instance } from "../ports/instance.ts";
import type { ConsensusStatus } from "../ports/status.ts";

export interface StatusOptions {
  /** The replica's open data directory, state machine and consensus; undefined while they are being opened or reopened. */
  readonly instance: Instance | undefined;
  readonly place: Place;
  readonly genesis: Genesis;
  readonly name: string;
  readonly durability: StatusReport["replica"]["durability"];
  readonly pressure: StatusReport["storage"]["pressure"];
  readonly encryption: StatusReport["storage"]["encryption"];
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
  votingStake: 0,
  backlog: { bytes: 0, isFull: false },
  recovering: [],
  members: [],
};
const NO_MEMBER: ConsensusStatus["members"][number] = {
  up: false,
  recovers: false,
  canVote: false,
  backlogMs: 0,
  round: 0,
  silentMs: 0,
  rttMs: null,
  clockOffsetMs: null,
  ownsSlots: true,
  isIgnored: false,
  hasOtherState: false,
  equivocations: 0,
  deadLinks: [],
  detourBlocks: 0,
  forwardedBytes: 0,
};

export function statusReport(options: StatusOptions): StatusReport {
  const { durability, genesis, instance, isReady, name, place, pressure, servers, uptimeMs } = options;
  const { epoch, role, self } = place;
  const status = instance?.consensus.status() ?? NO_STATUS;
  const { reachableStake } = status;
  const { thresholds } = createCommittee(epoch);
  const learners = peerReports(options, "learner");
  return {
    version: readVersion(),
    cluster: {
      id: genesis.clusterId,
      fault: epoch.fault,
      window: epoch.window,
      stake: thresholds.total,
      quorum: thresholds.quorum,
      services: Object.keys(genesis.services ?? {}),
    },
    replica: {
      name,
      number: self?.number ?? null,
      uptimeSeconds: Math.floor(uptimeMs / 1_000),
      incarnation: instance?.data.incarnation ?? 0,
      durability,
    },
    level: levelReport(options),
    epoch: epoch.epoch,
    role: role === "learner" && isSpare(options, self?.number) ? "spare" : role,
    mode: status.mode,
    ...transferReport(options),
    ready: isReady,
    quorum: {
      reachable: reachableStake,
      voting: status.votingStake,
      needed: thresholds.quorum,
      reached: reachableStake >= thresholds.quorum,
    },
    backlog: status.backlog,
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
      ...(options.encryption && { encryption: options.encryption }),
    },
    servers,
    members: epoch.members.map(({ name, number, stake }, index) => ({
      name,
      index,
      number,
      stake,
      self: number === self?.number,
      ...(status.members[index] ?? NO_MEMBER),
      ...transferReport(options, number),
    })),
    learners: learners.filter(({ number }) => !isSpare(options, number)),
    spares: learners.filter(({ number }) => isSpare(options, number)),
    observers: peerReports(options, "observer").filter(({ self, up }) => up && !self),
    feeders: peerReports(options, "feeder"),
    ageMs: instance?.consensus.ageMs ?? null,
    // No replica knows whether a removed member without a link still runs.
    leaving: peerReports(options, "leaving").filter(({ up }) => up),
  };
}

/**
 * Whether the replica with this number is a spare. If the state lists the replica among the learners and spares, that entry
 * decides. Otherwise the epoch certificate decides, because a former member that has become a spare gets that certificate before
 * its state shows the change.
 */
function isSpare({ instance, place }: StatusOptions, replica: number | undefined): boolean {
  const learner = instance?.machine.membership.learners.find(({ number }) => number === replica);
  return learner === undefined ? place.epoch.spares.includes(replica ?? -1) : learner.spareAfterMs > 0;
}

function levelReport({ genesis, instance, place: { epoch } }: StatusOptions): StatusReport["level"] {
  const record = instance?.machine.levels ?? {
    level: genesis.level,
    counts: genesis.counts,
    counterDecidedAt: 0,
    reports: new Map(),
  };
  const reportOf = ({ name, number }: EpochMember) => ({ name, level: supportOf(record, number) });
  return {
    current: record.level,
    possible: commonLevel(record, epoch.members),
    build: LEVEL_MAX,
    members: epoch.members.map(reportOf),
    observers: instance === undefined ? [] : presentObservers(instance.machine.membership).map(reportOf),
  };
}

/**
 * Returns the `transfer` field of a status report: the progress of the snapshot that this replica, or a peer, is copying. The
 * result is empty if no snapshot is being copied.
 */
function transferReport({ instance, place }: StatusOptions, peer?: number): { readonly transfer?: TransferReport } {
  const status = instance?.consensus.transfer(peer);
  if (status === undefined) return {};
  const { bytes = null, bytesPerSecond, doneBytes } = status;
  const known = [...place.epoch.members, ...place.peers];
  const sources = status.sources.map(({ member, ...rest }) => ({
    name: known.find(({ number }) => number === member)?.name ?? String(member),
    ...rest,
  }));
  const isKnown = bytes !== null && bytes >= doneBytes && bytesPerSecond > 0;
  const remainingMs = isKnown ? Math.round((1000 * (bytes - doneBytes)) / bytesPerSecond) : null;
  return { transfer: { ...status, bytes, remainingMs, sources } };
}

function peerReports(options: StatusOptions, role: Exclude<Peer["role"], "member">): readonly PeerReport[] {
  const { instance, place } = options;
  const own = place.role === role && place.self !== undefined ? [place.self] : [];
  return [...own, ...place.peers.filter((peer) => peer.role === role)].map(({ name, number }: EpochMember) => {
    const self = number === place.self?.number;
    return {
      name,
      number,
      self,
      up: self || instance?.consensus.linked.has(number) === true,
      ...transferReport(options, number),
    };
  });
}
