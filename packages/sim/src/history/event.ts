// A history has one event for each invocation of an operation and one for its completion. The field names are those of Jepsen, so that
// checkers of both can read it. Only `index` orders events, never `time`: clocks of different machines may differ.

/** A JSON value. The order of an object's fields does not matter. */
export type Value = null | boolean | number | string | readonly Value[] | { readonly [name: string]: Value };

/**
 * The type of a history event: the invocation of an operation, or one of three completions.
 * - `ok`: the operation took effect.
 * - `fail`: it did not take effect, and never will.
 * - `info`: the outcome is unknown. The operation may take effect at any time after its invocation, or never.
 */
export type EventType = "invoke" | "ok" | "fail" | "info";

/**
 * The kind of an operation in a history. It determines the `value` of the events:
 * - `read`: the value; `null` at the invocation, and for a missing key.
 * - `write`: the new value.
 * - `cas`: `[expected, next]`. A failed comparison is a `fail`.
 * - `append`: one element, added to the end of the key's list. Reads of the key return the list.
 * - `txn`: a list of steps, which take effect atomically.
 */
export type OperationName = "read" | "write" | "cas" | "append" | "txn";

/** The identifier of a client in a history. A client has at most one operation in progress at a time. */
export type ProcessName = number | string;

/** One read, write or append within a transaction of a history. The value of a read is `null` at the invocation. */
export type Step = readonly [f: "r" | "w" | "append", key: string, value: Value];

export interface HistoryEvent {
  /** Position in the history, from 0. */
  readonly index: number;
  readonly process: ProcessName;
  readonly type: EventType;
  readonly f: OperationName;
  /** The key that the operation accesses. Absent for `txn`, and in histories of a single object. */
  readonly key?: string;
  readonly value: Value;
  /**
   * The time of the event, for display only: checkers order events by `index`. In the simulator, the unit is virtual
   * milliseconds.
   */
  readonly time: number;
}

/** Returns a canonical text for a value. Two values have the same text if and only if they are equal. */
export function valueText(value: Value): string {
  return JSON.stringify(value, sortFields);
}

function sortFields(_name: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const fields = Object.entries(value);
  return Object.fromEntries(fields.sort(([left], [right]) => (left < right ? -1 : left > right ? 1 : 0)));
}

/**
 * Formats an event as one line of JSON, without a line ending. The order of the fields is fixed, so that equal runs give equal
 * bytes.
 */
export function printEvent({ process, type, f, key, value, time, index }: HistoryEvent): string {
  return JSON.stringify({ process, type, f, ...(key === undefined ? {} : { key }), value, time, index });
}

export function printHistory(events: readonly HistoryEvent[]): string {
  return events.map((event) => `${printEvent(event)}\n`).join("");
}
