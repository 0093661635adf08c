// What the workloads and the faults of a soak share.
import type { Rng } from "@quorate/sim";
import type { Journal } from "./journal.ts";
import type { KeyHistory } from "./key-history.ts";
import type { Endpoint, Replicas } from "./replicas.ts";

export interface Soak {
  readonly replicas: Replicas;
  readonly journal: Journal;
  readonly history: KeyHistory;
  /** Each workload and the sequence of faults have their own. */
  readonly rng: Rng;
}

export interface Workload {
  /** Its name in the journal. */
  readonly name: string;
  /** It has long pauses, so the next fault does not wait for its progress. */
  readonly isOccasional?: true;
  /** Resolves when the journal is over. */
  run(): Promise<void>;
  /** Reads all data of the workload at one replica, which may be restored from a backup. Throws if they are wrong. */
  check?(endpoint: Endpoint): Promise<void>;
}

/** Resolves when the fault is repaired. */
export type Fault = (soak: Soak) => Promise<void>;
