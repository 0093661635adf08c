// Converts an operation to a transaction: for each key, the value that it read from other transactions and the values that it wrote.
// Reads of its own writes are checked here.
import { type Step, type Value, valueText } from "../history/event.ts";
import type { Operation } from "../history/operation.ts";
import { listRead } from "./list-model.ts";
import type { ObjectModel } from "./types.ts";

export interface Transaction {
  readonly operation: Operation;
  /** Whether the transaction has completed successfully, so that its result is known. */
  readonly committed: boolean;
  readonly views: ReadonlyMap<string, View>;
}

/** What one transaction reads from one key and writes to it, with all values as texts. */
export interface View {
  readonly object: ObjectModel;
  /**
   * The data that the transaction has read from this key and that other transactions wrote: the value of a register, or the
   * elements of a list. Undefined if the transaction did not read the key, or if its result is unknown.
   */
  readonly found: readonly string[] | undefined;
  /** The values that the transaction wrote or appended to the key, in order. */
  readonly wrote: readonly string[];
}

/** A transaction whose reads contradict its own earlier reads or writes. */
export interface InternalFault {
  readonly operation: Operation;
  readonly reason: string;
}

/**
 * Returns the single reads, writes and appends of which an operation consists, each as its kind, key and value. A read with an
 * unknown result has the value undefined.
 */
export function stepsOf({
  f,
  key,
  value,
  outcome,
}: Operation): readonly (readonly [Step[0], string, Value | undefined])[] {
  switch (f) {
    case "txn":
      return ((value ?? []) as unknown as readonly Step[]).map(([step, of, argument]) => [
        step,
        of,
        step === "r" && outcome !== "ok" ? undefined : argument,
      ]);
    case "read":
      return [["r", key, outcome === "ok" ? value : undefined]];
    case "cas": {
      // If the operation took effect, it read the expected value, even if its result is unknown.
      const [expected = null, next = null] = (value ?? []) as readonly Value[];
      return [
        ["r", key, expected],
        ["w", key, next],
      ];
    }
    default:
      return [[f === "write" ? "w" : "append", key, value]];
  }
}

export function readTransaction(
  operation: Operation,
  objectOf: (key: string) => ObjectModel,
): { readonly transaction: Transaction; readonly faults: readonly InternalFault[] } {
  const views = new Map<string, Draft>();
  const faults: InternalFault[] = [];
  for (const [f, key, value] of stepsOf(operation)) {
    const view = views.get(key) ?? { object: objectOf(key), found: undefined, wrote: [] };
    views.set(key, view);
    if (f !== "r") view.wrote.push(valueText(value ?? null));
    else if (value !== undefined) {
      const reason = view.object === "register" ? readRegister(view, value) : readList(view, value);
      if (reason !== undefined)
        faults.push({ operation, reason: `it read ${valueText(value)} from ${name(key)} ${reason}` });
    }
  }
  return { transaction: { operation, committed: operation.outcome === "ok", views }, faults };
}

interface Draft {
  readonly object: ObjectModel;
  found: readonly string[] | undefined;
  readonly wrote: string[];
}

function readRegister(view: Draft, value: Value): string | undefined {
  const expected = view.wrote.at(-1) ?? view.found?.[0];
  const read = valueText(value);
  if (expected === undefined) view.found = [read];
  else if (expected !== read) return `but its own earlier steps make that ${expected}`;
  return undefined;
}

function readList(view: Draft, value: Value): string | undefined {
  const read = listRead(value);
  if (read === undefined) return "but that is no list";
  const outside = read.length - view.wrote.length;
  const own = outside < 0 ? undefined : read.slice(outside);
  if (own === undefined || own.some((element, at) => element !== view.wrote[at])) {
    return `but it had itself appended ${view.wrote.join(", ")} before`;
  }
  const found = read.slice(0, outside);
  if (view.found === undefined) view.found = found;
  else if (view.found.length !== found.length || view.found.some((element, at) => element !== found[at])) {
    return `but it had found [${view.found.join(", ")}] before`;
  }
  return undefined;
}

/**
 * Returns the text by which a checker's messages refer to a key. That is the key itself, or "the object" for the empty key, which
 * histories of a single object use.
 */
export function name(key: string): string {
  return key === "" ? "the object" : key;
}
