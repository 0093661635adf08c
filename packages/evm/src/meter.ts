// Counts the steps of a transaction. Gas does not bound time: the same gas buys 20 times more time in curves than in opcodes.
// A step takes about half a microsecond. The count depends only on the transaction and the state, never on a cache.
import type { ExecuteOptions, Halt } from "./host.ts";

/** The unit of `work` is the time of one gas of a simple opcode. */
export const WORK_PER_STEP = 12;
const PORTION = 256 * WORK_PER_STEP;

/** Ends the current call. It is no `Error`, because a stack trace would take longer than the gas pays for. */
export class Halted {
  readonly reason: Halt;

  constructor(reason: Halt) {
    this.reason = reason;
  }
}

export class Meter {
  /** The work that is left until `report` is due. The interpreter subtracts from it. */
  credit: number = PORTION;
  steps = 0;
  readonly #options: ExecuteOptions;

  constructor(options: ExecuteOptions) {
    this.#options = options;
  }

  /** Counts steps without a check of the limit. */
  add(steps: number): void {
    this.credit -= Math.ceil(steps * WORK_PER_STEP);
  }

  /** Call it before the work. */
  spend(steps: number): void {
    this.add(steps);
    if (this.credit < 0) this.check();
  }

  check(): void {
    const left = (this.#options.stepsMax ?? Number.POSITIVE_INFINITY) - this.steps;
    if (this.#unreported() <= left) this.report();
    else {
      // The work that exceeds the limit is not done, so the host does not pay for it.
      this.credit = PORTION - Math.max(0, left) * WORK_PER_STEP;
      throw new Halted("out-of-steps");
    }
  }

  report(): void {
    const steps = this.#unreported();
    this.credit = PORTION;
    this.steps += steps;
    this.#options.onSteps?.(steps);
  }

  #unreported(): number {
    return Math.ceil((PORTION - this.credit) / WORK_PER_STEP);
  }
}
