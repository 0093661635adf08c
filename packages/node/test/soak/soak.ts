// The types that the workloads and the faults of a soak share.
import type { Rng } from "@quorate/sim";
import type { Journal } from "./journal.ts";
import type { KeyHistory } from "./key-history.ts";
import type { Endpoint, Replicas } from "./replicas.ts";

export interface Soak {
  readonly replicas: Replicas;
  readonly journal: Journal;
  readonly history: KeyHistory;
  /** The folder for the results. */
  readonly folder: string;
  /** The random generator. Each workload, and the sequence of faults, has a separate generator. */
  readonly rng: Rng;
}

export interface Workload {
  /** The name under which the soak records and reports the requests of this workload. */
  readonly name: string;
  /**
   * Whether the workload has long pauses between its requests. Before the soak injects the next fault, it waits until every
   * workload has had a request acknowledged, except for such workloads.
   */
  readonly isOccasional?: true;
  /** Runs the workload until the soak is over (`journal.isOver`). */
  run(): Promise<void>;
  /** Adapts the workload to new members or a new version. The soak calls it between two faults, when all members run. */
  adapt?(): Promise<void>;
  /**
   * Reads all data of this workload from one replica, and throws if the data are wrong. The replica may also be one that was
   * restored from a backup.
   */
  check?(endpoint: Endpoint): Promise<void>;
}

/** A function that injects one fault into the soak's cluster, and resolves when the fault is repaired. */
export type Fault = (soak: Soak) => Promise<void>;
