// Compares the engine's log with the oracle's on a random DAG, while its blocks arrive in random order.
import type { Committee } from "@quorate/core";
import { createRng } from "@quorate/sim";
import { checkPrefix, printEngine, printOracle } from "./print-log.ts";
import { RandomView, randomGraph } from "./random-graph.ts";

/**
 * Generates a random DAG from the seed, and lets both the engine and the *oracle*, a simple reference implementation of the
 * ordering rules, derive the commits from it. Throws if they differ. Returns the number of commits, and how often the owners of
 * the slots changed.
 */
export function compareWithOracle(
  seed: number,
  committee?: Committee,
): { readonly commits: number; readonly changes: number } {
  const rng = createRng(seed);
  const graph = randomGraph(rng, committee);
  const { blocks, oracle } = graph;
  const whole = oracle.log(new Set(blocks)).map(printOracle);
  const replica = new RandomView(rng, graph);
  const step = 1 + rng.integer(2 * graph.committee.members.length);
  for (let count = 1; !replica.isComplete; count++) {
    replica.receive(step);
    const log = replica.commits.map(printEngine);
    checkPrefix(log, whole, `seed ${seed}: the log is not a prefix of the log of all blocks`);
    if (count % 7 === 0 || replica.isComplete)
      checkPrefix(oracle.log(replica.view).map(printOracle), log, `seed ${seed}: the log is too short`);
  }
  // A restart and a snapshot continue from a commit point, and may get the blocks in any other order.
  for (const [at, { point }] of replica.commits.entries()) {
    const restored = new RandomView(rng, graph);
    restored.committer.restore(point);
    while (!restored.isComplete) restored.receive();
    const where = `seed ${seed}, restored after commit ${at + 1}`;
    // An empty log is a prefix too.
    if (restored.committer.isRestoring) throw new Error(`${where}: the restore does not end`);
    checkPrefix(restored.commits.map(printEngine), whole.slice(at + 1), where);
  }
  const changes = replica.commits.filter(({ point }) => point.ownersChanged).length;
  return { commits: whole.length, changes };
}
