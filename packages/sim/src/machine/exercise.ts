// An exercise is a set of operations that clients run on the machine, together with the checks that their results must pass. A
// run mixes several exercises.
//
// An exercise checks the results that its clients received. It reads the log only for promises that no client can observe, for
// example that a deadline is due in a certain commit.
import type { CommitIndex, Millis } from "@quorate/core";
import type { Reply } from "@quorate/machine";
import type { FinishedRun, WorkloadSpec } from "../workload/workload.ts";
import type { CommandLog } from "./command-log.ts";
import type { MachineClient, Step } from "./machine-client.ts";

export interface Exercise {
  /**
   * Lets one simulated client perform one turn, that is, one or a few operations of this exercise. The turn must terminate, and
   * must do so soon after `ExerciseContext.closing` becomes true.
   */
  run(client: MachineClient): Step;
  /**
   * The number of additional clients that only observe. Each calls `watch` once, and that call runs from the start until all
   * other clients have ended.
   */
  readonly watchers?: number;
  watch?(client: MachineClient): Step;
  /** Checks the results of the exercise after the simulated run has ended. */
  check?(end: ExerciseEnd): void;
  /** The number of times that each notable event occurred in the exercise, by event name. Coverage tables show these counts. */
  readonly counts?: Readonly<Record<string, number>>;
}

/** The values and services that a simulated run provides to its exercises. */
export interface ExerciseContext {
  readonly now: Millis;
  readonly spec: WorkloadSpec;
  /** Whether the run is about to end, so that clients should finish their work. */
  readonly closing: boolean;
  /** Whether any client is currently executing `Exercise.run`. Clients that only execute `Exercise.watch` do not count. */
  readonly busy: boolean;
  /** Returns a number that is unique in the run. */
  unique(): number;
  /** Returns a larger number at each call, to order events. */
  moment(): number;
  /** Reports a violation. */
  fail(text: string): void;
}

/** An entry of the change log. */
export interface Change {
  readonly event: string;
  readonly key: string;
  readonly index: CommitIndex;
}

export interface ExerciseEnd
  extends Pick<FinishedRun, "clocksRight" | "expiryLateMs" | "checkHistories" | "addVerdict"> {
  readonly log: CommandLog;
  fail(text: string): void;
  /** The retained part of the change log. */
  readonly changes: readonly Change[];
  /**
   * Runs a read command on a replica that has applied every commit. The read sees the data as the last commit left them: it does
   * not hide keys or leases whose time has run out since.
   */
  query(...words: readonly (string | number)[]): Reply;
}

/** The prefix of the keys that hold lists. All other keys in a history are registers. */
export const LIST = "list:";

export type ExerciseFactory = (context: ExerciseContext) => Exercise;
