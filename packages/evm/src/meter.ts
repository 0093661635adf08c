// Counts the steps of a transaction. Gas does not bound time: the same gas buys 20 times more time in curves than in opcodes.
// A step takes about half a microsecond. The count depends only on the transaction and the state, never on a cache.
import type { ExecuteOptions, Halt } from "./host.ts";

/**
 * The number of work units in one step. The EVM measures the running time of opcodes in work units, which are finer than steps.
 * One work unit is the time that a simple opcode takes per unit of gas.
 */
export const WORK_PER_STEP = 12;
const PORTION = 256 * WORK_PER_STEP;

/**
 * The exception that ends the current call. It does not extend `Error`, because capturing a stack trace would take longer than
 * the gas pays for.
 */
export class Halted {
  readonly reason: Halt;

  constructor(reason: Halt) {
    this.reason = reason;
  }
}

export class Meter {
  /**
   * The work units (fractions of a step) that the transaction may still use before the meter must check the step limit and report
   * the used steps. The interpreter subtracts the work of each opcode from this field.
   */
  credit: number = PORTION;
  steps = 0;
  readonly #options: ExecuteOptions;

  constructor(options: ExecuteOptions) {
    this.#options = options;
  }

  /** Adds steps to the transaction's cost, without checking the step limit. */
  add(steps: number): void {
    this.credit -= Math.ceil(steps * WORK_PER_STEP);
  }

  /**
   * Adds steps to the transaction's cost. Whenever enough steps have accumulated, it also checks the step limit. Call it before
   * doing the work that the steps pay for.
   */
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
