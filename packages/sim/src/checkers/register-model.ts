// Model of a register, for the search. Its first value is null. A state is the number of a value. The model counts the remaining
// operations that observe each value, and refuses to overwrite a value that is still needed.
import { type Value, valueText } from "../history/event.ts";
import type { Operation } from "../history/operation.ts";
import type { Interval, Model } from "./search.ts";

/** The value that an operation observes, and the value that it writes. */
export interface RegisterEffect {
  readonly observes: string | undefined;
  readonly writes: string | undefined;
}

const NOTHING = "null";

export function registerEffect({ f, value, outcome }: Pick<Operation, "f" | "value" | "outcome">): RegisterEffect {
  switch (f) {
    case "read":
      return { observes: outcome === "ok" ? valueText(value) : undefined, writes: undefined };
    case "write":
      return { observes: undefined, writes: valueText(value) };
    default: {
      const [expected = null, next = null] = Array.isArray(value) ? (value as readonly Value[]) : [];
      return { observes: valueText(expected), writes: valueText(next) };
    }
  }
}

/**
 * Returns the operations on a register that the linearizability search must order, each with the interval in which it can take
 * effect.
 * - Failed operations, and reads with an unknown outcome, are left out.
 * - A write with an unknown outcome is left out if no operation observes its value.
 * - If its value is observed and no other operation writes that value, its interval ends when the first observing operation
 *   completes.
 */
export function registerIntervals(
  operations: readonly Operation[],
): readonly { readonly operation: Operation; readonly interval: Interval }[] {
  const effects = operations.map(registerEffect);
  const writers = new Map<string, number>([[NOTHING, 1]]);
  const observed = new Map<string, number>();
  operations.forEach(({ outcome, end }, at) => {
    const { observes, writes } = effects[at]!;
    if (outcome === "fail") return;
    if (writes !== undefined) writers.set(writes, (writers.get(writes) ?? 0) + 1);
    if (observes !== undefined)
      observed.set(observes, Math.min(end, observed.get(observes) ?? Number.POSITIVE_INFINITY));
  });
  return operations.flatMap((operation, at) => {
    const { start, end, outcome } = operation;
    if (outcome === "fail") return [];
    if (outcome === "ok") return [{ operation, interval: { start, end } }];
    const { writes } = effects[at]!;
    const latest = writes === undefined ? undefined : observed.get(writes);
    if (writes === undefined || latest === undefined) return [];
    const alone = writers.get(writes) === 1 && latest > start;
    return [{ operation, interval: { start, end: alone ? latest : Number.POSITIVE_INFINITY } }];
  });
}

interface NumberedEffect {
  readonly observes: number;
  readonly writes: number;
  readonly open: boolean;
}

const NONE = -1;
/**
 * The state number that stands for every register value that no remaining operation observes. The linearizability search need not
 * tell such values apart.
 */
const UNOBSERVED = -2;

export class RegisterModel implements Model {
  readonly initial: number;
  readonly #effects: readonly NumberedEffect[];
  /**
   * For each register value, the number of completed operations that observe it, and that the linearizability search has not yet
   * placed in its order.
   */
  readonly #mustObserve: number[];
  /**
   * For each register value, the number of operations with an unknown outcome that would observe it, and that the linearizability
   * search has not yet placed in its order.
   */
  readonly #mayObserve: number[];
  /**
   * For each register value, the number of operations that write it, and that the linearizability search has not yet placed in
   * its order.
   */
  readonly #writers: number[];

  constructor(operations: readonly Operation[], intervals: readonly Interval[]) {
    const numbers = new Map<string, number>();
    const numberOf = (text: string | undefined): number => {
      if (text === undefined) return NONE;
      const known = numbers.get(text) ?? numbers.size;
      numbers.set(text, known);
      return known;
    };
    this.initial = numberOf(NOTHING);
    this.#effects = operations.map((operation, at) => {
      const { observes, writes } = registerEffect(operation);
      const open = intervals[at]!.end === Number.POSITIVE_INFINITY;
      return { observes: numberOf(observes), writes: numberOf(writes), open };
    });
    this.#mustObserve = Array.from({ length: numbers.size }, () => 0);
    this.#mayObserve = [...this.#mustObserve];
    this.#writers = [...this.#mustObserve];
    for (const effect of this.#effects) this.#count(effect, 1);
  }

  step(state: number, operation: number): number {
    const { observes, writes, open } = this.#effects[operation]!;
    if (observes !== NONE && observes !== state) return -1;
    if (writes === NONE || writes === state) return state;
    // If no other operation writes the value again, all its observers must be placed before.
    const left = this.#mustObserve[state]! - (observes === state && !open ? 1 : 0);
    return left > 0 && this.#writers[state] === 0 ? -1 : writes;
  }

  harmless(state: number, operation: number): boolean {
    const { observes, writes } = this.#effects[operation]!;
    if (writes === NONE || writes === observes) return true;
    // Both values have no remaining observers.
    return observes === NONE && this.#isUnobserved(state) && this.#isUnobserved(writes);
  }

  classOf(operation: number): string {
    const { observes, writes } = this.#effects[operation]!;
    return `${observes}>${writes}`;
  }

  canonical(state: number): number {
    return this.#isUnobserved(state) ? UNOBSERVED : state;
  }

  enter(operation: number): void {
    this.#count(this.#effects[operation]!, -1);
  }

  leave(operation: number): void {
    this.#count(this.#effects[operation]!, 1);
  }

  #isUnobserved(state: number): boolean {
    return this.#mustObserve[state] === 0 && this.#mayObserve[state] === 0;
  }

  #count({ observes, writes, open }: NumberedEffect, by: number): void {
    const observers = open ? this.#mayObserve : this.#mustObserve;
    if (observes !== NONE) observers[observes] = observers[observes]! + by;
    if (writes !== NONE) this.#writers[writes] = this.#writers[writes]! + by;
  }
}
