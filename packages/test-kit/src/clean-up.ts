// Cleans up the resources that tests create. `setup.ts` opens a scope for each test and ends the outermost one after each file.

type CleanUp = () => unknown;

const scopes: CleanUp[][] = [[]];

/**
 * Runs `cleanUp` after the current test, even if the test fails. If it is registered outside a test, for instance in `beforeAll`,
 * it runs after the test file.
 */
export function atEnd(cleanUp: CleanUp): void {
  scopes.at(-1)!.push(cleanUp);
}

export function beginScope(): void {
  scopes.push([]);
}

/**
 * Runs the clean-up functions that `atEnd` has registered since the last `beginScope`, in reverse order. If no such scope is
 * open, it runs all remaining ones. Programs other than tests call this before they exit.
 */
export async function endScope(): Promise<void> {
  const cleanUps = scopes.length > 1 ? scopes.pop()! : scopes[0]!.splice(0);
  const errors: unknown[] = [];
  for (const cleanUp of cleanUps.reverse()) {
    try {
      await cleanUp();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors.length === 1 ? errors[0] : new AggregateError(errors, "several clean-ups failed");
}
