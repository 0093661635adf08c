// What a replica reports while it runs, for metrics.
import type { Outcome } from "@quorate/server";

export interface ReplicaObserver {
  iterated(facts: { readonly tookMs: number }): void;
  synced(facts: { readonly tookMs: number }): void;
  committed(facts: { readonly blocks: number; readonly commands: number; readonly tookMs: number }): void;
  /** A command of an own client was answered. */
  answered(kind: Outcome["kind"], tookMs: number): void;
  /** A linearizable read of an own client was answered. */
  read(kind: Outcome["kind"], tookMs: number): void;
  /** A command or query has become long. */
  ranLong(): void;
  /** A unit of work or a query has exceeded the limit of a counter. */
  counterExceeded(counter: "ticks" | "bytes"): void;
  /** A unit of work has paid for more steps than it has declared. */
  costRaised(): void;
  /** A command of an own client was postponed. */
  postponed(): void;
  /** Called every second with the time for which commands have waited without any commit. */
  stalled(forMs: number): void;
  /** The state cannot be used, so the replica builds a new one. */
  discardedState(): void;
}

export const NO_OBSERVER: ReplicaObserver = {
  iterated() {},
  synced() {},
  committed() {},
  answered() {},
  read() {},
  ranLong() {},
  counterExceeded() {},
  costRaised() {},
  postponed() {},
  stalled() {},
  discardedState() {},
};
