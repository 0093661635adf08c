// A program for Redis, as a test runs it: against a quiet cluster, and while replicas are killed.

/** How a program runs. */
export interface Run {
  /** The address of the cluster. */
  readonly url: string;
  /** Begins the names of keys and queues. Each run has its own. */
  readonly prefix: string;
  /** Number of jobs, locks or messages. */
  readonly count: number;
  /** How long they take together. */
  readonly workMs: number;
  /** Whether no replica is killed. Then nothing may be repeated. */
  readonly isQuiet: boolean;
}

export interface Program {
  readonly name: string;
  /** Resolves when the program has done everything; rejects if something is wrong. */
  run(run: Run): Promise<void>;
}
