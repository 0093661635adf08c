// Describes where a replica stands, from the status of the engine's runtime.
import type { ExplainReport, MemberReport, StatusReport } from "@quorate/client/api";
import { type Committee, type Epoch, type Millis, stakeWords } from "@quorate/core";
import { type Availability, type Role, type RuntimeStatus, STALL_MS } from "@quorate/engine";
import type { Machine } from "@quorate/machine";
import { describeDivergence } from "./divergence.ts";

export interface ConsensusStatus
  extends Pick<StatusReport, "mode" | "round" | "ownRound" | "undecidedRound" | "commitIndex" | "logTime"> {
  readonly reachableStake: number;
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
  /** Whether the epoch tolerates less Byzantine stake than the configured minimum. */
  readonly isTooWeak: boolean;
  /** How long commands have been waiting at this replica without any commit being applied. */
  readonly stalledMs: Millis;
}

export interface Stall {
  readonly forMs: Millis;
  /**
   * What the stalled replica is waiting for:
   * - `log`: its disk, to sync the block log
   * - `state`: its disk, to flush the state
   * - `end`: the certificate that ends the epoch
   * - `sources`: the replicas that supply this observer with commits
   * - `members`: the blocks of other members
   */
  readonly waitsFor: "log" | "state" | "end" | "sources" | "members";
}

interface Readiness {
  readonly ready: boolean;
  readonly why: string;
}

export const TOO_WEAK = "the newest epoch that it knows tolerates less Byzantine stake than minimum.byzantine";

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
    recovering: committee.members.filter((_, member) => members[member]!.recovers).map(({ name }) => name),
    members: members.map((member, index) => ({
      up: member.linked,
      recovers: member.recovers,
      round: member.round,
      silentMs: Math.round(silentMs[index]!),
      rttMs: member.roundTripMs ?? null,
      clockOffsetMs: member.clockOffset === undefined ? null : Math.round(member.clockOffset),
      ownsSlots: member.ownsSlots,
      isIgnored: member.isIgnored,
      hasOtherState: member.hasOtherState,
      equivocations: member.equivocations,
    })),
  };
}

function modeOf({ availability, isRestoring }: RuntimeStatus, isStopped: boolean): StatusReport["mode"] {
  // The runtime reads its log.
  if (availability === "stopped" && !isStopped) return "recovering";
  return availability === "recovering" && isRestoring ? "restoring" : MODES[availability];
}

/** Whether linearizable operations can be served, and if not, why. */
export function readinessOf(standing: Standing): Readiness {
  const readiness = readinessToAccept(standing);
  if (!readiness.ready || standing.stalledMs < STALL_MS) return readiness;
  const seconds = Math.floor(standing.stalledMs / 1000);
  return { ready: false, why: `commands wait, and nothing was committed for ${seconds} s; run quorate explain` };
}

export function stallOf(
  { role, stalledMs: forMs, status }: Standing,
  { index, membership }: Pick<Machine, "index" | "membership">,
  { epoch }: Epoch,
): Stall {
  if (role === "observer") return { forMs, waitsFor: "sources" };
  if (membership.epoch > epoch) return { forMs, waitsFor: "end" };
  if (status.commitIndex > index) return { forMs, waitsFor: "state" };
  return { forMs, waitsFor: status.isWriting ? "log" : "members" };
}

function readinessToAccept(standing: Standing): Readiness {
  const { committee, isChanging, isStopped, isTooWeak, role, roundsBehindMax, status } = standing;
  const { availability, members, roundsBehind } = status;
  if (availability === "stopped") return { ready: false, why: isStopped ? "it has stopped" : "it is reading its log" };
  if (availability === "removed") return { ready: false, why: "it was removed from the cluster" };
  if (isTooWeak) return { ready: false, why: TOO_WEAK };
  if (role === "learner") return { ready: false, why: "it is not a member yet" };
  if (role === "observer") {
    const ready = availability === "ready";
    return { ready, why: ready ? "" : "no source confirms that this observer is up to date" };
  }
  if (roundsBehind > roundsBehindMax)
    return { ready: false, why: `it is fetching blocks, and is ${roundsBehind} rounds behind` };
  if (availability === "recovering")
    return { ready: false, why: "it is fetching the data that it lost or missed from the other members" };
  if (status.divergence !== undefined) return { ready: false, why: describeDivergence(status.divergence, committee) };
  if (isChanging && availability !== "no-quorum") return { ready: true, why: "" };
  // While the quorum is lost for a moment, commands are accepted and wait.
  const { quorum } = committee.thresholds;
  const linked = stakeOf(committee, (member) => members[member]!.linked);
  const recovering = stakeOf(committee, (member) => members[member]!.linked && members[member]!.recovers);
  const { atLeast, atMost, print } = stakeWords(committee.members);
  if (linked - recovering >= quorum) {
    // Without the clocks of a quorum, the replica cannot stamp blocks.
    if (availability !== "no-quorum") return { ready: true, why: "" };
    return { ready: false, why: `it reaches ${print(atMost(linked))}, but has not heard from a quorum` };
  }
  const names = committee.members.filter((_, member) => members[member]!.recovers).map(({ name }) => name);
  const voteless = `, of which ${atMost(recovering)} recovers from a lost disk and does not count yet (${names.join(", ")}),`;
  const why = `it reaches ${print(atMost(linked))}${recovering > 0 ? voteless : ""} and a quorum is ${atLeast(quorum)}`;
  return { ready: false, why };
}

/** Returns the oldest round with an undecided slot, and the members whose blocks are missing in that round. */
export function waitingOf({ committee, status: { undecidedRound, members } }: Standing): ExplainReport["waiting"] {
  const because = committee.members.flatMap(({ name }, member) => {
    const { ownsSlots, round } = members[member]!;
    return ownsSlots && round < undecidedRound ? [`the slot of ${name} is undecided: its block has not arrived`] : [];
  });
  return because.length === 0 ? [] : [{ round: undecidedRound, because }];
}

function stakeOf({ stakes }: Committee, counts: (member: number) => boolean): number {
  return stakes.reduce((sum, stake, member) => sum + (counts(member) ? stake : 0), 0);
}
