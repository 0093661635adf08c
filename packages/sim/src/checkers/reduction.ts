// Reduces a counterexample. If the whole history were linearizable, each reduced one would be too. Therefore a reduced history that
// fails proves that the whole one fails. There are three reductions:
// - Cut: remove everything after a point. Operations that were running there become open.
// - Remove reads, and writes whose value no remaining operation observes.
// - Erase an element of a list from all appends and reads.
import { type Value, valueText } from "../history/event.ts";
import type { Operation } from "../history/operation.ts";
import { listRead } from "./list-model.ts";
import { registerEffect } from "./register-model.ts";
import { stepsOf } from "./transaction.ts";

/** A function that returns whether a history is certainly not linearizable. */
export type Fails = (operations: readonly Operation[]) => boolean;

/** Returns the shortest prefix of a failing history that still fails the check. */
export function shortestFailingPrefix(operations: readonly Operation[], fails: Fails): readonly Operation[] {
  const ends = operations.flatMap(({ outcome, end }) => (outcome === "ok" ? [end] : [])).sort((a, b) => a - b);
  let low = 0;
  let high = ends.length - 1;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (fails(cutAfter(operations, ends[middle]!))) high = middle;
    else low = middle + 1;
  }
  const last = ends[high];
  if (last === undefined) return operations;
  const cut = cutAfter(operations, last);
  return fails(cut) ? cut : operations;
}

function cutAfter(operations: readonly Operation[], last: number): readonly Operation[] {
  return operations.flatMap((operation): readonly Operation[] => {
    if (operation.start > last) return [];
    if (operation.end <= last) return [operation];
    return operation.f === "read" ? [] : [{ ...operation, outcome: "info", end: Number.POSITIVE_INFINITY }];
  });
}

/**
 * Shrinks a history of a register that is not linearizable. It tries to remove halves of the operations, then quarters, and
 * finally single operations, and keeps each removal after which `fails` still holds.
 */
export function reduceRegister(operations: readonly Operation[], fails: Fails): readonly Operation[] {
  return reduce(operations, fails, (kept, chunk) => {
    const dropped = unobserved(kept, new Set(chunk), (operation) => {
      const { observes, writes } = registerEffect(operation);
      return { observes: observes === undefined ? [] : [observes], writes: writes === undefined ? [] : [writes] };
    });
    return dropped.size === 0 ? undefined : kept.filter((operation) => !dropped.has(operation));
  });
}

/**
 * The values that an operation of a history observes and writes, each converted to a text. Values are matched only by this text,
 * so every write of the same text counts as a possible origin of an observed value.
 */
interface Effect {
  readonly observes: readonly string[];
  readonly writes: readonly string[];
}

/**
 * Helps to shrink a history. Of the operations in `chunk`, which the caller would like to remove, returns those that can be
 * removed because no operation that remains in the history observes their writes.
 */
function unobserved(
  operations: readonly Operation[],
  chunk: ReadonlySet<Operation>,
  effectOf: (operation: Operation) => Effect,
): ReadonlySet<Operation> {
  const dropped = new Set(chunk);
  for (;;) {
    const observed = new Set<string>();
    for (const operation of operations) {
      if (!dropped.has(operation)) for (const value of effectOf(operation).observes) observed.add(value);
    }
    let again = false;
    for (const operation of dropped) {
      if (!effectOf(operation).writes.some((value) => observed.has(value))) continue;
      dropped.delete(operation);
      again = true;
    }
    if (!again) return dropped;
  }
}

/**
 * Shrinks a history of transactions that fails its check. It removes transactions whose writes no remaining transaction observes,
 * as long as `fails` still holds.
 */
export function reduceTransactions(operations: readonly Operation[], fails: Fails): readonly Operation[] {
  return reduce(operations, fails, (kept, chunk) => {
    const dropped = unobserved(kept, new Set(chunk), transactionEffect);
    return dropped.size === 0 ? undefined : kept.filter((operation) => !dropped.has(operation));
  });
}

function transactionEffect(operation: Operation): Effect {
  const observes: string[] = [];
  const writes: string[] = [];
  for (const [f, key, value] of stepsOf(operation)) {
    const values =
      f === "r" ? (Array.isArray(value) ? [value, ...value] : value === undefined ? [] : [value]) : [value];
    for (const one of values) (f === "r" ? observes : writes).push(JSON.stringify([key, valueText(one ?? null)]));
  }
  return { observes, writes };
}

/**
 * Shrinks a history of a list that is not linearizable. It removes reads, and erases elements from all appends and reads, as long
 * as `fails` still holds.
 */
export function reduceList(operations: readonly Operation[], fails: Fails): readonly Operation[] {
  const withoutElements = reduceBy(operations, fails, elementsOf, (kept, chunk) => eraseElements(kept, new Set(chunk)));
  const withoutReads = reduce(withoutElements, fails, (kept, chunk) => {
    const dropped = new Set(chunk.filter(({ f }) => f === "read"));
    return dropped.size === 0 ? undefined : kept.filter((operation) => !dropped.has(operation));
  });
  return reduceBy(withoutReads, fails, elementsOf, (kept, chunk) => eraseElements(kept, new Set(chunk)));
}

function elementsOf(operations: readonly Operation[]): readonly string[] {
  const elements = new Set<string>();
  for (const { f, value } of operations) {
    if (f === "append") elements.add(valueText(value));
    else for (const element of listRead(value) ?? []) elements.add(element);
  }
  return [...elements];
}

function eraseElements(operations: readonly Operation[], elements: ReadonlySet<string>): readonly Operation[] {
  return operations.flatMap((operation) => {
    const { f, value } = operation;
    if (f === "append") return elements.has(valueText(value)) ? [] : [operation];
    if (!Array.isArray(value)) return [operation];
    return [{ ...operation, value: (value as readonly Value[]).filter((item) => !elements.has(valueText(item))) }];
  });
}

/**
 * A function that returns the history `kept` without the operations or list elements in `chunk`, as far as they can be removed.
 * It returns undefined if none of them can.
 */
type Without<Unit> = (kept: readonly Operation[], chunk: readonly Unit[]) => readonly Operation[] | undefined;

function reduce(operations: readonly Operation[], fails: Fails, without: Without<Operation>): readonly Operation[] {
  return reduceBy(operations, fails, (kept) => kept, without);
}

function reduceBy<Unit>(
  operations: readonly Operation[],
  fails: Fails,
  unitsOf: (kept: readonly Operation[]) => readonly Unit[],
  without: Without<Unit>,
): readonly Operation[] {
  let kept = operations;
  let size = Math.max(1, unitsOf(kept).length >>> 1);
  for (;;) {
    let smaller = false;
    const units = unitsOf(kept);
    for (let at = 0; at < units.length; at += size) {
      const candidate = without(kept, units.slice(at, at + size));
      if (candidate === undefined || !fails(candidate)) continue;
      kept = candidate;
      smaller = true;
    }
    if (size > 1) size >>>= 1;
    else if (!smaller) return kept;
  }
}
