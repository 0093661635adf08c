// Records what happens in a soak: requests with their outcomes, faults, measurements and problems.
import type { Client, Command, Outcome } from "@quorate/client";
import { pause, waitUntil } from "@quorate/test-kit";
import type { Counted } from "./coverage.ts";
import { type Failure, failureOf } from "./failure.ts";

/**
 * The time limit for anything that the soak waits for. It is generous because, on a busy machine, the start of one replica has
 * taken 100 s.
 */
export const PATIENCE_MS = 360_000;
const RETRY_MS = 200;

export interface Point {
  readonly minute: number;
  readonly value: number;
}

export interface Requests {
  /** The latency of each acknowledged request, in milliseconds. */
  readonly acknowledged: Point[];
  readonly failed: (Point & Pick<Failure, "type" | "code">)[];
  lastError: string;
}

export class Journal {
  readonly requests = new Map<string, Requests>();
  /** The samples of each measured size in bytes, keyed by names such as `heap of r1`. */
  readonly sizes = new Map<string, Point[]>();
  readonly counts = new Map<Counted, number>();
  readonly events: string[] = [];
  readonly problems: string[] = [];
  /** A promise that rejects when `abort` is first called. */
  readonly aborted: Promise<never>;
  /** Whether the soak is over, which tells the workloads to stop. */
  isOver = false;
  readonly #print: (line: string) => void;
  readonly #start = performance.now();
  readonly #abortion = Promise.withResolvers<never>();

  constructor(print: (line: string) => void) {
    this.#print = print;
    this.aborted = this.#abortion.promise;
    this.aborted.catch(() => {});
  }

  get minute(): number {
    return (performance.now() - this.#start) / 60_000;
  }

  /** Records and prints an event. Its time of day is in UTC, as in the replicas' logs. */
  note(text: string): void {
    const line = `${new Date().toISOString().slice(11, 19)}, minute ${this.minute.toFixed(1)}: ${text}`;
    this.events.push(line);
    this.#print(line);
  }

  /** Records a problem. The run continues, but will count as failed. */
  problem(text: string): void {
    if (this.problems.includes(text)) return;
    this.problems.push(text);
    this.note(`PROBLEM: ${text}`);
  }

  abort(error: unknown): void {
    this.#abortion.reject(error);
  }

  measure(name: string, bytes: number): void {
    this.sizes.set(name, [...(this.sizes.get(name) ?? []), { minute: this.minute, value: bytes }]);
  }

  count(name: Counted, more = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + more);
  }

  requestsOf(name: string): Requests {
    if (!this.requests.has(name)) this.requests.set(name, { acknowledged: [], failed: [], lastError: "none" });
    return this.requests.get(name)!;
  }

  /**
   * Calls `send` once, and records its latency and its success or failure under the workload `name`. Returns the result, or a
   * description of the failure instead of throwing.
   */
  async attempt<T>(
    name: string,
    send: () => Promise<T>,
  ): Promise<{ readonly type: "ok"; readonly value: T } | Failure> {
    const requests = this.requestsOf(name);
    const start = performance.now();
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

  /**
   * Sends a request again and again until it succeeds, and returns its result. The request must be safe to repeat. Throws if it
   * fails with an error that no injected fault can explain, or if it has no result within `PATIENCE_MS`.
   */
  async repeat<T>(name: string, send: () => Promise<T>): Promise<T> {
    for (const deadline = performance.now() + PATIENCE_MS; ; await pause(RETRY_MS)) {
      const result = await this.attempt(name, send);
      if (result.type === "ok") return result.value;
      if (!result.isOfFault) throw new Error(`${name}: unexpected error ${result.code}: ${result.message}`);
      if (performance.now() > deadline) throw new Error(`${name}: no result in ${PATIENCE_MS} ms: ${result.message}`);
    }
  }

  /**
   * Runs a command so that it is applied exactly once despite faults, and returns its result. If the outcome is unknown, it asks
   * the cluster for the outcome. If the command was rejected, it sends the command again.
   */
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
