// Records a history, for the simulator and for load generators. Throws if a process has more than one open operation.
import type { HistoryEvent, OperationName, ProcessName, Value } from "./event.ts";

export interface Invocation {
  readonly process: ProcessName;
  readonly f: OperationName;
  /** The key that the operation accesses. Absent for `txn`. */
  readonly key?: string;
  readonly value: Value;
  readonly time: number;
}

export interface Completion {
  readonly process: ProcessName;
  readonly type: "ok" | "fail" | "info";
  /** The result of the operation. Only reads and transactions that complete with `ok` have one. */
  readonly value?: Value;
  readonly time: number;
}

export class HistoryRecorder {
  readonly #events: HistoryEvent[] = [];
  readonly #open = new Map<ProcessName, Invocation>();

  get events(): readonly HistoryEvent[] {
    return this.#events;
  }

  isOpen(process: ProcessName): boolean {
    return this.#open.has(process);
  }

  invoke(invocation: Invocation): void {
    if (this.#open.has(invocation.process)) {
      throw new Error(`process ${invocation.process} already has an open operation`);
    }
    this.#open.set(invocation.process, invocation);
    this.#push(invocation, "invoke", invocation.value, invocation.time);
  }

  complete(completion: Completion): void {
    const invocation = this.#open.get(completion.process);
    if (invocation === undefined) throw new Error(`process ${completion.process} has no open operation`);
    this.#open.delete(completion.process);
    const value = completion.value === undefined ? invocation.value : completion.value;
    this.#push(invocation, completion.type, value, completion.time);
  }

  #push(invocation: Invocation, type: HistoryEvent["type"], value: Value, time: number): void {
    const { process, f, key } = invocation;
    const index = this.#events.length;
    this.#events.push({ process, type, f, ...(key === undefined ? {} : { key }), value, time, index });
  }
}
