// The event loop has one timer. This class lets the supervisor and its runtime each set a time of their own.
import type { Millis } from "@quorate/core";
import type { Loop } from "../ports.ts";

export class SharedTimer {
  readonly #loop: Loop;
  readonly #wakeSupervisor: () => void;
  #supervisorAt: Millis = Number.POSITIVE_INFINITY;
  #runtime: { readonly time: Millis; readonly run: () => void } | undefined;

  constructor(loop: Loop, wakeSupervisor: () => void) {
    this.#loop = loop;
    this.#wakeSupervisor = wakeSupervisor;
  }

  wakeSupervisorAt(time: Millis): void {
    if (time === this.#supervisorAt) return;
    this.#supervisorAt = time;
    this.#arm();
  }

  wakeRuntimeAt(time: Millis, run: () => void): void {
    this.#runtime = { time, run };
    this.#arm();
  }

  /** Cancels the runtime's wake-up time, because the runtime has stopped. */
  forgetRuntime(): void {
    this.#runtime = undefined;
  }

  #arm(): void {
    this.#loop.wakeAt(Math.min(this.#runtime?.time ?? Number.POSITIVE_INFINITY, this.#supervisorAt), this.#wake);
  }

  readonly #wake = (): void => {
    const now = this.#loop.now();
    const runtime = this.#runtime;
    const isSupervisorDue = this.#supervisorAt <= now;
    if (runtime !== undefined && runtime.time <= now) {
      this.#runtime = undefined;
      runtime.run();
    }
    if (isSupervisorDue) {
      this.#supervisorAt = Number.POSITIVE_INFINITY;
      this.#wakeSupervisor();
    }
    if (isSupervisorDue || this.#runtime === undefined) this.#arm();
  };
}
