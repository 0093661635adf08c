// Runs slow jobs from several queues in turns, a few at a time. A job waits for at most one job of each other queue, so a client
// that fills one queue does not delay the others.

export class JobQueues {
  readonly #runningMax: number;
  readonly #waitingMax: number;
  /** The queues that have waiting jobs, by name, in round-robin order: the next job comes from the first queue. */
  readonly #queues = new Map<string, (() => void)[]>();
  #running = 0;

  /** Creates the queues. At most `runningMax` jobs run at the same time, and at most `waitingMax` jobs wait in each queue. */
  constructor({ runningMax, waitingMax }: { readonly runningMax: number; readonly waitingMax: number }) {
    this.#runningMax = runningMax;
    this.#waitingMax = waitingMax;
  }

  /**
   * Adds a job to a queue, and returns the promise of its result. If the queue is full, returns undefined and does not run the
   * job.
   */
  run<T>(queue: string, job: () => Promise<T>): Promise<T> | undefined {
    const waiting = this.#queues.get(queue) ?? [];
    if (waiting.length >= this.#waitingMax) return undefined;
    const result = new Promise<void>((resolve) => waiting.push(resolve)).then(job).finally(() => {
      this.#running--;
      this.#startNext();
    });
    this.#queues.set(queue, waiting);
    this.#startNext();
    return result;
  }

  #startNext(): void {
    if (this.#running >= this.#runningMax) return;
    const [first] = this.#queues;
    if (first === undefined) return;
    const [queue, waiting] = first;
    const start = waiting.shift()!;
    // Deleting and adding the queue moves it to the end of the map.
    this.#queues.delete(queue);
    if (waiting.length > 0) this.#queues.set(queue, waiting);
    this.#running++;
    start();
    this.#startNext();
  }
}
