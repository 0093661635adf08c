// A trial uses one private interface of Node.js as the servers do, and fails if the interface is missing or behaves differently.
import { ConfigurationError } from "@quorate/core";

/** The oldest and the newest release of Node.js on which the tests have run. */
export const TESTED_NODE_RELEASES: readonly [oldest: string, newest: string] = ["26.1", "26.15"];

/** Returns the error for a failed trial. `name` is the interface as docs/contributing/node-internals.md lists it. */
export function unusableInterface(name: string, detail: string): ConfigurationError {
  return new ConfigurationError(
    `Quorate relies on ${name}, which does not work as expected in Node.js ${process.versions.node} (${detail})`,
    [`use a tested release of Node.js, ${TESTED_NODE_RELEASES.join(" to ")}, with its default flags`],
  );
}

/** Runs a trial, and turns any exception of it into a `ConfigurationError` that names the interface. */
export async function tryInterface<Result>(name: string, trial: () => Result | Promise<Result>): Promise<Result> {
  try {
    return await trial();
  } catch (error) {
    throw unusableInterface(name, error instanceof Error ? error.message : String(error));
  }
}

/** Fails the running trial unless `holds` is true. */
export function demand(holds: boolean, problem: string): asserts holds {
  if (!holds) throw new Error(problem);
}
