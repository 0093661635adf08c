// A program for Redis, as a test runs it: against a quiet cluster, and while replicas are killed.

/** The parameters of one test run of a Redis program. */
export interface Run {
  /** The address of the cluster. */
  readonly url: string;
  /** The prefix of the names of keys and queues. Each run has its own prefix. */
  readonly prefix: string;
  /**
   * The number of items that the program under test processes in this run. Depending on the program, these are jobs, locks or
   * messages.
   */
  readonly count: number;
  /** How long the program under test should take for all its jobs, locks or messages together. */
  readonly workMs: number;
  /** Whether no replica is killed during this run. If so, the program under test must not repeat any job or message. */
  readonly isQuiet: boolean;
}

export interface Program {
  readonly name: string;
  /** Runs the program. Resolves when it has done all its work, and rejects if a result is wrong. */
  run(run: Run): Promise<void>;
}
