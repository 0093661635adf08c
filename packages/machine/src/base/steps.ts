// Long work that a generator divides into steps. Between two steps the replica can do something else.

/** Runs a generator to its end without pausing, and returns its result. */
export function runSteps<T>(steps: Generator<undefined, T>): T {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}
