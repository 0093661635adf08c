// Pairs the invocations and completions of a history. An operation precedes another if it completed before the other was invoked. An
// operation without a completion precedes no other.
import type { HistoryEvent, OperationName, ProcessName, Value } from "./event.ts";

export interface Operation {
  readonly process: ProcessName;
  readonly f: OperationName;
  /** The key that the operation accesses. Empty for `txn` and in histories of a single object. */
  readonly key: string;
  /**
   * The value of the operation. For a read or a `txn` with the outcome `ok`, it is the result, taken from the completion event.
   * Otherwise it is the argument, taken from the invocation event.
   */
  readonly value: Value;
  /** The type of the operation's completion. An operation without a completion has the outcome `info`. */
  readonly outcome: "ok" | "fail" | "info";
  /** The index of the operation's invocation event in the history. */
  readonly start: number;
  /** The index of the operation's completion event in the history. It is Infinity if the outcome is unknown. */
  readonly end: number;
}

/** The error for a history whose order of events is impossible. `index` is the index of the offending event. */
export class HistoryError extends Error {
  override readonly name: string = "HistoryError";
  readonly code = "bad-history";
  readonly index: number;

  constructor(index: number, message: string) {
    super(message);
    this.index = index;
  }
}

/** Returns the operations in order of invocation. */
export function pairOperations(events: readonly HistoryEvent[]): readonly Operation[] {
  const operations: Operation[] = [];
  const open = new Map<ProcessName, { readonly place: number; readonly event: HistoryEvent }>();
  for (const event of events) {
    const invocation = open.get(event.process);
    if (event.type === "invoke") {
      if (invocation !== undefined) {
        throw new HistoryError(
          event.index,
          `process ${event.process} invokes ${event.f} while its ${invocation.event.f} (event ${invocation.event.index}) is still open; give each concurrent client a process of its own`,
        );
      }
      open.set(event.process, { place: operations.length, event });
      operations.push(openOperation(event));
      continue;
    }
    if (invocation === undefined) {
      throw new HistoryError(event.index, `process ${event.process} completes ${event.f} without having invoked it`);
    }
    open.delete(event.process);
    operations[invocation.place] = completeOperation(invocation.event, event);
  }
  return operations;
}

function openOperation(invocation: HistoryEvent): Operation {
  const { process, f, key = "", value, index } = invocation;
  return { process, f, key, value, outcome: "info", start: index, end: Number.POSITIVE_INFINITY };
}

function completeOperation(invocation: HistoryEvent, completion: HistoryEvent): Operation {
  const { process, f, key = "" } = invocation;
  if (completion.f !== f) {
    throw new HistoryError(completion.index, `process ${process} completes ${completion.f} but had invoked ${f}`);
  }
  if ((completion.key ?? "") !== key) {
    throw new HistoryError(
      completion.index,
      `process ${process} completes ${f} of key ${JSON.stringify(completion.key ?? "")} but had invoked it for key ${JSON.stringify(key)}`,
    );
  }
  if (completion.type === "info" || completion.type === "invoke") return openOperation(invocation);
  const answers = completion.type === "ok" && (f === "read" || f === "txn");
  return {
    process,
    f,
    key,
    value: answers ? completion.value : invocation.value,
    outcome: completion.type,
    start: invocation.index,
    end: completion.index,
  };
}
