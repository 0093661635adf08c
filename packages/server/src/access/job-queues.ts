// Runs slow jobs a few at a time. The sources of the jobs take turns, and so do the queues of each source. So a client that fills
// one queue delays each other queue by one job, and a source that fills all its queues delays each other source by one job.

type Queues = Map<string, (() => void)[]>;

export class JobQueues {
  readonly #runningMax: number;
  readonly #waitingMax: number;
  /** The sources and queues that have waiting jobs, in round-robin order: the next job comes from the first of each. */
  readonly #sources = new Map<string, Queues>();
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
  run<T>(queue: string, job: () => Promise<T>, source = ""): Promise<T> | undefined {
    const queues: Queues = this.#sources.get(source) ?? new Map();
    const waiting = queues.get(queue) ?? [];
    if (waiting.length >= this.#waitingMax) return undefined;
    const result = new Promise<void>((resolve) => waiting.push(resolve)).then(job).finally(() => {
      this.#running--;
      this.#startNext();
    });
    this.#sources.set(source, queues.set(queue, waiting));
    this.#startNext();
    return result;
  }

  #startNext(): void {
    if (this.#running >= this.#runningMax) return;
    const [first] = this.#sources;
    if (first === undefined) return;
    const [source, queues] = first;
    const [queue, waiting] = queues.entries().next().value!;
    const start = waiting.shift()!;
    // Deleting and adding an entry moves it to the end of its map.
    queues.delete(queue);
    if (waiting.length > 0) queues.set(queue, waiting);
    this.#sources.delete(source);
    if (queues.size > 0) this.#sources.set(source, queues);
    this.#running++;
    start();
    this.#startNext();
  }
}
