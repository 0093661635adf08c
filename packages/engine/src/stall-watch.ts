// Measures for how long commands have waited without any commit: a stall.
//
//   idle ──a command waits──► waiting ──2 s──► the watch requests a tick ──30 s──► stalled
//     ▲──────────────────────────┴─────────────────── any commit is applied ──────────┘
//
// Only a commit ends the wait. So a stall stays visible while clients give up, retry, or move to other replicas. The requested tick
// makes that commit as soon as the cluster can decide, also if no client is left. It also keeps a replica from reporting a stall
// whose commands have failed for another reason. Without a waiting command, the watch requests nothing, and an idle cluster is silent.
//
// Applied commits count, not decided ones: after the last commit of an epoch, the runtime decides commits and discards them.
import type { CommitIndex, Millis } from "@quorate/core";
import type { Supervisor } from "./supervisor-interface.ts";

/** After this time, the replica is not ready. */
export const STALL_MS: Millis = 30_000;
/** The owner calls `run` at this interval. */
export const STALL_CHECK_MS: Millis = 1000;
const TICK_AFTER_MS: Millis = 2000;
/** A longer interval means that the process was busy or paused. The other members' frames may still wait in its sockets. */
const COUNTED_MS_MAX: Millis = 2 * STALL_CHECK_MS;

export interface StallPorts {
  readonly supervisor: Pick<Supervisor, "advanceTime" | "logTime" | "role" | "status">;
  readonly machine: { readonly index: CommitIndex; readonly isApplying: boolean };
  /** Monotonic time. */
  now(): Millis;
  /** Whether other members probably still run a long command. That time does not count. */
  isExcused?(): boolean;
}

export class StallWatch {
  readonly #ports: StallPorts;
  #index: CommitIndex;
  #ranAt: Millis;
  #isExpecting = false;
  /** Undefined while nothing has waited since the last commit. */
  #waitedMs: Millis | undefined;

  constructor(ports: StallPorts) {
    this.#ports = ports;
    this.#index = ports.machine.index;
    this.#ranAt = ports.now();
  }

  /** It is 0 from the moment of the next commit on. */
  get waitedMs(): Millis {
    return this.#ports.machine.index === this.#index ? (this.#waitedMs ?? 0) : 0;
  }

  get isStalled(): boolean {
    return this.waitedMs >= STALL_MS;
  }

  /** Call it when the replica accepts a command, and while reads get no answer. */
  expectCommit(): void {
    this.#isExpecting = true;
  }

  run(): void {
    const { isExcused, machine, now, supervisor } = this.#ports;
    const elapsedMs = Math.min(COUNTED_MS_MAX, now() - this.#ranAt);
    this.#ranAt = now();
    if (machine.index !== this.#index) {
      this.#index = machine.index;
      this.#waitedMs = undefined;
      this.#isExpecting = false;
    }
    if (this.#waitedMs === undefined) {
      // The waiting bytes of an observer include its read barriers, which need no commit.
      const hasCommands = supervisor.role === "member" && supervisor.status().waitingBytes > 0;
      if (this.#isExpecting || hasCommands) this.#waitedMs = 0;
    } else if (!machine.isApplying && isExcused?.() !== true) {
      this.#waitedMs += elapsedMs;
      if (this.#waitedMs >= TICK_AFTER_MS) supervisor.advanceTime(supervisor.logTime + 1);
    }
  }
}
