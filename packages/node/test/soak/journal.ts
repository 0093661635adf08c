// Records what happens in a soak: requests with their outcomes, faults, measurements and problems.
import type { Client, Command, Outcome } from "@quorate/client";
import { pause, waitUntil } from "@quorate/test-kit";
import { type Failure, failureOf } from "./failure.ts";

/** How long the cluster may need for anything. On a busy machine, the start of one replica has taken 100 s. */
export const PATIENCE_MS = 360_000;
const RETRY_MS = 200;

export interface Point {
  readonly minute: number;
  readonly value: number;
}

export interface Requests {
  /** Milliseconds. */
  readonly acknowledged: Point[];
  readonly failed: (Point & Pick<Failure, "type" | "code">)[];
  lastError: string;
}

export class Journal {
  readonly requests = new Map<string, Requests>();
  /** Bytes, by names such as `heap of r1`. */
  readonly sizes = new Map<string, Point[]>();
  readonly events: string[] = [];
  readonly problems: string[] = [];
  /** Rejects at the first `abort`. */
  readonly aborted: Promise<never>;
  /** The workloads must end. */
  isOver = false;
  readonly #print: (line: string) => void;
  readonly #start = performance.now();
  #reject: (error: unknown) => void = () => {};

  constructor(print: (line: string) => void) {
    this.#print = print;
    this.aborted = new Promise((_, reject) => {
      this.#reject = reject;
    });
    this.aborted.catch(() => {});
  }

  get minute(): number {
    return (performance.now() - this.#start) / 60_000;
  }

  /** The time of day is that of the replicas' logs. */
  note(text: string): void {
    const line = `${new Date().toISOString().slice(11, 19)}, minute ${this.minute.toFixed(1)}: ${text}`;
    this.events.push(line);
    this.#print(line);
  }

  /** The run fails, but continues. */
  problem(text: string): void {
    if (this.problems.includes(text)) return;
    this.problems.push(text);
    this.note(`PROBLEM: ${text}`);
  }

  abort(error: unknown): void {
    this.#reject(error);
  }

  measure(name: string, bytes: number): void {
    this.sizes.set(name, [...(this.sizes.get(name) ?? []), { minute: this.minute, value: bytes }]);
  }

  requestsOf(name: string): Requests {
    if (!this.requests.has(name)) this.requests.set(name, { acknowledged: [], failed: [], lastError: "none" });
    return this.requests.get(name)!;
  }

  /** Sends one request, and records its outcome. */
  async attempt<T>(
    name: string,
    send: () => Promise<T>,
  ): Promise<{ readonly type: "ok"; readonly value: T } | Failure> {
    const [requests, start] = [this.requestsOf(name), performance.now()];
    try {
      const value = await send();
      requests.acknowledged.push({ minute: this.minute, value: performance.now() - start });
      return { type: "ok", value };
    } catch (error) {
      const failure = failureOf(error);
      const { code, message, type } = failure;
      requests.failed.push({ minute: this.minute, value: performance.now() - start, type, code });
      requests.lastError = message;
      return failure;
    }
  }

  /** Repeats a request that is safe to repeat, until it has a result. Throws an error that no fault explains. */
  async repeat<T>(name: string, send: () => Promise<T>): Promise<T> {
    for (const deadline = performance.now() + PATIENCE_MS; ; await pause(RETRY_MS)) {
      const result = await this.attempt(name, send);
      if (result.type === "ok") return result.value;
      if (!result.isOfFault) throw new Error(`${name}: unexpected error ${result.code}: ${result.message}`);
      if (performance.now() > deadline) throw new Error(`${name}: no result in ${PATIENCE_MS} ms: ${result.message}`);
    }
  }

  /** Applies a command exactly once: resolves an unknown outcome, and sends a rejected command again. */
  commit<T>(name: string, client: Client, command: Command<T>): Promise<T> {
    let resolve: (() => Promise<Outcome<unknown>>) | undefined;
    return this.repeat(name, async () => {
      const outcome = await (resolve?.() ?? client.try(command));
      if (outcome.kind === "committed") return outcome.value as T;
      resolve = outcome.kind === "indeterminate" ? outcome.error.resolve : undefined;
      throw outcome.error;
    });
  }

  /** Resolves when each of these workloads has had a further request acknowledged. */
  async progress(names: readonly string[]): Promise<void> {
    const before = names.map((name) => this.requestsOf(name).acknowledged.length);
    const stalled = () => names.filter((name, at) => this.requestsOf(name).acknowledged.length === before[at]);
    const describe = (name: string): string => `${name} (last error: ${this.requestsOf(name).lastError})`;
    await waitUntil(
      () => stalled().length === 0,
      () => `progress of ${stalled().map(describe).join(", ")}`,
      PATIENCE_MS,
    );
  }
}
