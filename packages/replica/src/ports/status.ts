// Describes where a replica stands, from the status of the engine's runtime.
import type { ExplainReport, MemberReport, StatusReport } from "@quorate/client/api";
import type { Committee, Millis } from "@quorate/core";
import type { Availability, Role, RuntimeStatus } from "@quorate/engine";

export interface ConsensusStatus
  extends Pick<StatusReport, "backlog" | "mode" | "round" | "ownRound" | "undecidedRound" | "commitIndex" | "logTime"> {
  readonly reachableStake: number;
  readonly votingStake: number;
  /** Names of the members that recover from a lost disk. */
  readonly recovering: readonly string[];
  readonly members: readonly Omit<MemberReport, "name" | "index" | "number" | "stake" | "self">[];
}

export interface Standing {
  readonly committee: Committee;
  readonly role: Role;
  /** The maximum number of rounds that a replica may lag behind and still count as ready. */
  readonly roundsBehindMax: number;
  readonly status: RuntimeStatus;
  /** Time since the last frame of each member. */
  readonly silentMs: readonly Millis[];
  /** Whether the epoch has just begun, so that some members may not run it yet. */
  readonly isChanging: boolean;
  readonly isStopped: boolean;
  /** How long commands have been waiting at this replica without any commit being applied. */
  readonly stalledMs: Millis;
}

const MODES: Readonly<Record<Availability, ConsensusStatus["mode"]>> = {
  ready: "normal",
  overloaded: "normal",
  "no-quorum": "normal",
  recovering: "recovering",
  diverged: "suspicious",
  removed: "normal",
  stopped: "halted",
};

export function statusOf({ committee, isStopped, silentMs, status }: Standing): ConsensusStatus {
  const { commitIndex, undecidedRound, logTime, members, round } = status;
  return {
    mode: modeOf(status, isStopped),
    round: Math.max(...members.map((member) => member.round)),
    ownRound: round,
    undecidedRound,
    commitIndex,
    logTime,
    reachableStake: stakeOf(committee, (member) => members[member]!.linked),
    votingStake: stakeOf(committee, (member) => members[member]!.canVote),
    backlog: { bytes: status.backlogBytes, isFull: status.isBacklogFull },
    recovering: committee.members.filter((_, member) => members[member]!.recovers).map(({ name }) => name),
    members: members.map((member, index) => ({
      up: member.linked,
      recovers: member.recovers,
      canVote: member.canVote,
      backlogMs: member.backlogMs ?? 0,
      round: member.round,
      silentMs: Math.round(silentMs[index]!),
      rttMs: member.roundTripMs ?? null,
      clockOffsetMs: member.clockOffset === undefined ? null : Math.round(member.clockOffset),
      ownsSlots: member.ownsSlots,
      isIgnored: member.isIgnored,
      hasOtherState: member.hasOtherState,
      equivocations: member.equivocations,
      deadLinks: member.deadLinks.map((other) => committee.members[other]!.name),
      detourBlocks: member.detourBlocks,
      forwardedBytes: member.forwardedBytes,
    })),
  };
}

function modeOf({ availability, isRestoring }: RuntimeStatus, isStopped: boolean): StatusReport["mode"] {
  // The runtime reads its log.
  if (availability === "stopped" && !isStopped) return "recovering";
  return availability === "recovering" && isRestoring ? "restoring" : MODES[availability];
}

/** Returns the oldest round with an undecided slot, and the members whose blocks are missing in that round. */
export function waitingOf({ committee, status: { undecidedRound, members } }: Standing): ExplainReport["waiting"] {
  const because = committee.members.flatMap(({ name }, member) => {
    const { ownsSlots, round } = members[member]!;
    return ownsSlots && round < undecidedRound ? [`the slot of ${name} is undecided: its block has not arrived`] : [];
  });
  return because.length === 0 ? [] : [{ round: undecidedRound, because }];
}

export function stakeOf({ stakes }: Committee, counts: (member: number) => boolean): number {
  return stakes.reduce((sum, stake, member) => sum + (counts(member) ? stake : 0), 0);
}
