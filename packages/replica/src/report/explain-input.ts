// The facts from which `explain` derives its findings.
import type { ExplainReport, StatusReport } from "@quorate/client/api";
import type { SnapshotProblem } from "@quorate/engine";
import type { Stall } from "../ports/status.ts";

/** `explain` reports a stall from this time on, before the replica stops being ready. */
export const UNDECIDED_MS = 5_000;

export interface ExplainInput {
  readonly status: StatusReport;
  /** The oldest undecided rounds, and the core's description of their slots. */
  readonly waiting?: ExplainReport["waiting"];
  readonly stall?: Stall | undefined;
  readonly snapshotProblem?: SnapshotProblem | undefined;
  /** Why the replica cannot serve linearizable operations. */
  readonly notReadyBecause?: string;
  /** Names of the members that recover from a lost disk. */
  readonly recovering?: readonly string[];
  /** The last commit of the epoch before. */
  readonly epochStart?: number;
  /** The user `default` needs no password, and there are other users. */
  readonly isOpenBesideUsers?: boolean;
  /** The number of units of work that have failed, and wait for an administrator. */
  readonly suspendedWork?: number;
  /** The number of feeds that have stopped, in all databases. */
  readonly stoppedFeeds?: number;
  /** The replica still opens its log and its state. */
  readonly isOpening?: boolean;
  /** How long each condition has lasted, if known. */
  readonly since?: {
    readonly modeMs?: number;
    readonly notReadyMs?: number;
    readonly withoutQuorumMs?: number;
    readonly pressureMs?: number;
  };
  /** The reason why the replica has halted or suspects its state. */
  readonly dump?: string;
  /** How far log time is ahead of the members' clocks after a jump. */
  readonly logTimeAheadMs?: number;
  readonly eventLoopLagMs?: { readonly p99: number; readonly max: number };
  /** Why there is no link, by member. */
  readonly linkProblems?: Readonly<Record<string, string>>;
}
