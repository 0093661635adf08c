// The interfaces between a run and its clients. Clients take time and randomness only from the run, so that a run with the same
// seed repeats exactly.
import { type Build, type Command, decodeUtf8, type Millis } from "@quorate/core";
import type { Cluster, Machine } from "@quorate/machine";
import type { CommandName, CommandResult, Verdict } from "../checkers/types.ts";
import type { HistoryRecorder } from "../history/recorder.ts";
import type { MachineClients } from "../machine/machine-workload.ts";
import type { Rng } from "../rng.ts";
import type { RunRecorder } from "../run/recorder.ts";
import type { Violation } from "../scenario/scenario.ts";
import type { Replica } from "../world/replica.ts";
import type { RequestHost } from "./request-sender.ts";

/** The parameters of the client load in a simulated run. */
export interface WorkloadSpec {
  readonly clients: number;
  /** The number of keys of each type. Fewer keys cause more conflicts. */
  readonly keys: number;
  /**
   * The share of commands that clients send without a session. A client never repeats such a command if it may have been applied.
   */
  readonly rawShare: number;
  /** Mean pause between two operations of a client. */
  readonly thinkMs: Millis;
  /** After this time without a reply, a client sends the request to another replica. */
  readonly timeoutMs: Millis;
  /** Number of attempts before a client gives up. */
  readonly attempts: number;
  /** Probability that a client changes its replica between two operations. */
  readonly roam: number;
  /** Longest time to live of keys that expire. */
  readonly ttlMs: Millis;
}

export const DEFAULT_WORKLOAD: WorkloadSpec = {
  clients: 4,
  keys: 3,
  rawShare: 0.2,
  thinkMs: 5,
  timeoutMs: 400,
  attempts: 4,
  roam: 0.1,
  ttlMs: 300,
};

/**
 * Returns the name of a command in checkers and reports: its session and sequence number, or its words if it has no session.
 * Therefore a workload must not send the same words twice without a session.
 */
export function commandName({ session, words }: Pick<Command, "session" | "words">): CommandName {
  if (session !== undefined) return `${session.id}/${session.sequence}`;
  return words.map((word) => decodeUtf8(word) ?? "?").join(" ");
}

/** A state machine and its clients. `machineWorkload` creates one. */
export interface Workload {
  /** The number of commits between two comparisons of the replicas' states. Each comparison flushes them. Default: 1. */
  readonly digestCommits?: number;
  /** Returns a new, empty machine. Each start of a replica creates one, with random numbers of its own. */
  createMachine(cluster?: Cluster, build?: Build, rng?: Rng): Machine;
  /** Creates the clients of a run. */
  open(host: WorkloadHost): MachineClients;
}

/** The values and services that a simulated run provides to its clients. */
export interface WorkloadHost extends RequestHost {
  /** The operations that clients observe, for the checkers and `--history`. */
  readonly history: HistoryRecorder;
  readonly spec: WorkloadSpec;
  readonly rng: Rng;
  /** Whether the clients may still start new operations. It becomes false near the end of the run. */
  readonly open: boolean;
  /** Whether the clients are paused. Paused clients start no operation. */
  readonly isPaused: boolean;
  /** Reports that a command is sent for the first time. */
  started(command: CommandName): void;
  /** Reports the outcome of a command. `info` means that the outcome is unknown. */
  ended(command: CommandName, outcome: "ok" | "fail" | "info"): void;
  /** Reports a result that the client knows for certain. */
  confirmed(result: CommandResult): void;
  /** Reports the time from the start of an operation to its reply. */
  completed(latency: Millis): void;
}

/** A command in a commit, and whether it took effect there. */
export interface CommandEffect {
  readonly command: CommandName;
  /**
   * Whether the command took effect in this commit. False for a repetition that its session recognized, and for a rejected
   * command.
   */
  readonly fresh: boolean;
}

/** A finished run, for the checks of a workload. */
export interface FinishedRun {
  readonly recorder: RunRecorder;
  /** All honest members. */
  readonly replicas: readonly Replica[];
  readonly results: readonly CommandResult[];
  /** Whether no fault changed a clock. */
  readonly clocksRight: boolean;
  /** The longest time for which a key may still be readable after its time to live has ended. */
  readonly expiryLateMs: Millis;
  /** Whether to check that the clients' recorded operations are linearizable, which needs an expensive search. */
  readonly checkHistories: boolean;
  /**
   * Whether another checker has already found a violation. The expensive check for linearizability is then skipped, because it
   * would show nothing new.
   */
  readonly isViolated: boolean;
  add(violation: Violation): void;
  /** Adds the verdict of a checker to the result of the run. If the verdict is a violation, it gets the given `kind`. */
  addVerdict(kind: Violation["kind"], checker: string, verdict: Verdict<unknown>): void;
}
