// Long work in steps. Between two steps the replica can do something else.

/** Does all steps at once. */
export function runSteps<T>(steps: Generator<undefined, T>): T {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}
