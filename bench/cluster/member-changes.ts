// Measures the pause of each kind of membership change: the longest time that a remaining replica takes to answer a command.
import { endScope, pause } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Writers } from "@quorate/test-kit/writers";

const CONNECTIONS = 64;
const PAUSE_MS_MAX = 500;
const WARM_UP_MS = 5_000;
const CALM_MS = 2_000;
/**
 * The time for which the measurement continues after a change of the members, so that it includes the answers to the commands
 * that the change has delayed.
 */
const AFTER_MS = 500;

export async function benchMemberChanges(runs: number): Promise<readonly object[]> {
  try {
    const cluster = await startProcessCluster();
    const writers = new Writers(cluster, CONNECTIONS);
    const pauses = new Map<string, number[]>();
    const measure = async (name: string, change: () => Promise<unknown>, leaving?: number): Promise<void> => {
      await pause(CALM_MS);
      if (leaving !== undefined) writers.excused.add(leaving);
      writers.longestMs = 0;
      await change();
      await pause(AFTER_MS);
      pauses.set(name, [...(pauses.get(name) ?? []), Math.round(writers.longestMs)]);
    };
    const oldest = (): number => Math.min(...cluster.serving);
    await pause(WARM_UP_MS);
    for (let run = 0; run < runs; run++) {
      await measure("none", () => pause(CALM_MS));
      for (const size of [3, 4]) await measure(`add, ${size} to ${size + 1}`, () => cluster.add());
      for (const size of [5, 4])
        await measure(`remove, ${size} to ${size - 1}`, () => cluster.remove(oldest(), "FORCE"), oldest());
      await measure("replace", () => cluster.replace(oldest()), oldest());
      await measure("rotate a key", () => cluster.rotateKey(oldest()));
    }
    const problems = await writers.finish();
    for (const problem of problems) console.error(problem);
    if (problems.length > 0 || Math.max(...[...pauses.values()].flat()) >= PAUSE_MS_MAX) process.exitCode = 1;
    return Array.from(pauses, ([change, all]) => ({
      change,
      "longest answer in the median run, ms": all.toSorted((a, b) => a - b)[all.length >> 1],
      "in all runs, ms": Math.max(...all),
    }));
  } finally {
    await endScope();
  }
}
