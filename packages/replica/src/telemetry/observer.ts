// What a replica reports while it runs, for metrics.
import type { Outcome } from "@quorate/server";

export interface ReplicaObserver {
  iterated(facts: { readonly tookMs: number }): void;
  synced(facts: { readonly tookMs: number }): void;
  /** Called when commands leave in a rider, before their sync. */
  sentRider(): void;
  committed(facts: { readonly blocks: number; readonly commands: number; readonly tookMs: number }): void;
  /** Called when a command of a local client has been answered. */
  answered(kind: Outcome["kind"], tookMs: number): void;
  /** Called when a linearizable read of a local client has been answered. */
  read(kind: Outcome["kind"], tookMs: number): void;
  /**
   * Called when a command or query has used so many steps that it counts as a long command, which blocks the replica noticeably.
   */
  ranLong(): void;
  /**
   * Called when a unit of work has exceeded a limit of the counters in counted code: that for work (`ops`), or that for
   * allocated memory (`bytes`).
   */
  counterExceeded(counter: "ops" | "bytes"): void;
  /**
   * Called when the automatic counters show that a unit of work has done more work than its module has charged for, so that the
   * unit pays the higher, counted number of steps.
   */
  costRaised(): void;
  /** Called when a command of a local client was postponed, because it or an earlier command exceeded the commit budget or the rate limit. */
  postponed(): void;
  /** Called every second with the number of commands that wait for their turn to enter the log. */
  held(count: number): void;
  /** Called when commands are refused because their turn has not come in time. */
  refusedOverdue(count: number): void;
  /** Called every second with the time for which commands have waited without any commit. */
  stalled(forMs: number): void;
  /** Called when the replica discards a state that cannot be used, and builds a new one. */
  discardedState(): void;
}

export const NO_OBSERVER: ReplicaObserver = {
  iterated() {},
  synced() {},
  sentRider() {},
  committed() {},
  answered() {},
  read() {},
  ranLong() {},
  counterExceeded() {},
  costRaised() {},
  postponed() {},
  held() {},
  refusedOverdue() {},
  stalled() {},
  discardedState() {},
};
