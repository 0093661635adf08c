// What a run and its clients know of each other. Clients take time and randomness only from the run, so that a run with the same seed
// repeats exactly.
import { type Command, decodeUtf8, type Level, type Millis } from "@quorate/core";
import type { Cluster, Machine } from "@quorate/machine";
import type { CommandName, CommandResult, Verdict } from "../checkers/types.ts";
import type { HistoryRecorder } from "../history/recorder.ts";
import type { MachineClients } from "../machine/machine-workload.ts";
import type { Rng } from "../rng.ts";
import type { RunRecorder } from "../run/recorder.ts";
import type { Violation } from "../scenario/scenario.ts";
import type { Replica } from "../world/replica.ts";
import type { RequestHost } from "./request-sender.ts";

/** The load of a run. */
export interface WorkloadSpec {
  readonly clients: number;
  /** Keys of each type. Few keys cause conflicts. */
  readonly keys: number;
  /** Share of commands without a session. A client sends these only once. */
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
 * The name of a command in checkers and reports: its session and sequence number, or its words. Therefore a workload must not
 * send the same words twice without a session.
 */
export function commandName({ session, words }: Pick<Command, "session" | "words">): CommandName {
  if (session !== undefined) return `${session.id}/${session.sequence}`;
  return words.map((word) => decodeUtf8(word) ?? "?").join(" ");
}

/** A state machine and its clients. `machineWorkload` creates one. */
export interface Workload {
  /** Returns a new, empty machine. Each start of a replica creates one. */
  createMachine(cluster?: Cluster, levelMax?: Level): Machine;
  /** Creates the clients of a run. */
  open(host: WorkloadHost): MachineClients;
}

/** What a run provides to its clients. */
export interface WorkloadHost extends RequestHost {
  /** The operations that clients observe, for the checkers and `--history`. */
  readonly history: HistoryRecorder;
  readonly spec: WorkloadSpec;
  readonly rng: Rng;
  /** Whether new operations may start. */
  readonly open: boolean;
  /** While this is true, clients start no operation. */
  readonly isPaused: boolean;
  /** Reports that a command is sent for the first time. */
  started(command: CommandName): void;
  /** Reports the result of a command; `info`: unknown. */
  ended(command: CommandName, outcome: "ok" | "fail" | "info"): void;
  /** Reports a result that the client knows for certain. */
  confirmed(result: CommandResult): void;
  /** Reports the time from the start of an operation to its reply. */
  completed(latency: Millis): void;
}

/** A command of a commit. */
export interface CommandEffect {
  readonly command: CommandName;
  /** False for a repetition that its session recognized, and for a rejected command. */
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
  /** How long a key may be readable after its time to live. */
  readonly expiryLateMs: Millis;
  /** Whether to search histories for a linearization. */
  readonly checkHistories: boolean;
  /** Whether another check failed already. A search of the histories would then find nothing new. */
  readonly isViolated: boolean;
  add(violation: Violation): void;
  /** Adds the verdict of a checker. A violation counts as one of this kind. */
  addVerdict(kind: Violation["kind"], checker: string, verdict: Verdict<unknown>): void;
}
