// Measures for how long commands have waited without any commit: a stall.
//
//   idle ──a command waits──► waiting ──2 s──► the watch requests a tick ──30 s──► stalled
//     ▲──────────────────────────┴─────────────────── any commit is applied ──────────┘
//
// Only a commit ends the wait. So a stall stays visible while clients give up, retry, or move to other replicas. The requested
// tick makes that commit as soon as the cluster can decide, even if no client is left. It also keeps a replica from reporting a
// stall whose commands have failed for another reason. Without a waiting command, the watch requests nothing, and an idle cluster
// is silent.
//
// Applied commits count, not decided ones: after the last commit of an epoch, the runtime decides commits and discards them.
import type { CommitIndex, Millis } from "@quorate/core";
import type { Supervisor } from "./supervisor-interface.ts";

/** The time that commands may wait without any commit before the replica counts as stalled, and therefore as not ready. */
export const STALL_MS: Millis = 30_000;
/** The interval at which `StallWatch.run` must be called. */
export const STALL_CHECK_MS: Millis = 1000;
const TICK_AFTER_MS: Millis = 2000;
/**
 * The most time that one interval between two checks adds to the measured wait for a commit. A longer interval means that this
 * process was busy or paused. That does not show that the cluster is stalled, because the other members' frames may be waiting
 * unread in the sockets.
 */
const COUNTED_MS_MAX: Millis = 2 * STALL_CHECK_MS;

export interface StallPorts {
  readonly supervisor: Pick<Supervisor, "advanceTime" | "logTime" | "role" | "status">;
  readonly machine: { readonly index: CommitIndex; readonly isApplying: boolean };
  /** Returns the monotonic time. */
  now(): Millis;
  /**
   * Whether the other members are probably still running a long command. While this is true, the time without a commit does not
   * count towards a stall.
   */
  isExcused?(): boolean;
}

export class StallWatch {
  readonly #ports: StallPorts;
  #index: CommitIndex;
  #ranAt: Millis;
  /**
   * The index of the last applied commit when `expectCommit` was last called. As long as no later commit is applied, the expected
   * commit is still outstanding.
   */
  #expectedAfter: CommitIndex | undefined;
  /** How long commands have waited for a commit; undefined if nothing has waited since the last commit. */
  #waitedMs: Millis | undefined;

  constructor(ports: StallPorts) {
    this.#ports = ports;
    this.#index = ports.machine.index;
    this.#ranAt = ports.now();
  }

  /** How long commands have waited without any commit. It returns to 0 as soon as the next commit is applied. */
  get waitedMs(): Millis {
    return this.#ports.machine.index === this.#index ? (this.#waitedMs ?? 0) : 0;
  }

  get isStalled(): boolean {
    return this.waitedMs >= STALL_MS;
  }

  /**
   * Records that a commit is expected, which starts the measurement of a stall. Call it when the replica accepts a command, and
   * while reads get no answer.
   */
  expectCommit(): void {
    this.#expectedAfter = this.#ports.machine.index;
  }

  run(): void {
    const { isExcused, machine, now, supervisor } = this.#ports;
    const elapsedMs = Math.min(COUNTED_MS_MAX, now() - this.#ranAt);
    this.#ranAt = now();
    if (machine.index !== this.#index) {
      this.#index = machine.index;
      this.#waitedMs = undefined;
    }
    if (this.#waitedMs === undefined) {
      // The waiting bytes of an observer include its read barriers, which need no commit.
      const hasCommands = supervisor.role === "member" && supervisor.status().waitingBytes > 0;
      if (this.#expectedAfter === machine.index || hasCommands) this.#waitedMs = 0;
    } else if (!machine.isApplying && isExcused?.() !== true) {
      this.#waitedMs += elapsedMs;
      if (this.#waitedMs >= TICK_AFTER_MS) supervisor.advanceTime(supervisor.logTime + 1);
    }
  }
}
