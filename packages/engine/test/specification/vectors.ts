// The content of docs/reference/vectors.json.
import { blockGroups } from "./block-cases.ts";
import { formatCases } from "./format-cases.ts";
import { frameCases } from "./frames.ts";
import { type RandomGraphOptions, randomGraph } from "./graphs.ts";
import { certificateGroup, offerGroup } from "./proof-cases.ts";
import { scriptedGraphs } from "./scripted-graphs.ts";

/**
 * Small random graphs that together notice the mutants of the commit rule (`mutations.py`). If a change of a generator lets a mutant
 * survive, try further seeds, or add a graph to `scripted-graphs.ts`.
 */
const RANDOM: readonly RandomGraphOptions[] = [
  { seed: 4, rounds: 8, length: 28 },
  { seed: 81, rounds: 8 },
  { seed: 212, rounds: 7, length: 23 },
  { seed: 412, rounds: 9, length: 33 },
  { seed: 471, rounds: 13 },
  { seed: 553, rounds: 7, length: 21 },
  { seed: 742, rounds: 9, length: 27 },
  { seed: 872, rounds: 7, length: 25 },
  { seed: 1003, rounds: 6, length: 20 },
  { seed: 1144, rounds: 4, length: 15 },
  { seed: 266, rounds: 10, window: 2 },
  { seed: 516, rounds: 15, window: 2 },
  { seed: 565, rounds: 15, window: 2 },
  { seed: 107, rounds: 16, window: 3 },
  { seed: 297, rounds: 17, window: 3 },
  { seed: 897, rounds: 15, window: 3 },
  { seed: 288, rounds: 19, window: 4 },
  { seed: 879, rounds: 26, window: 5 },
];

export function makeVectors() {
  const certificates = certificateGroup();
  const groups = [...blockGroups(), certificates, offerGroup()];
  return {
    graphs: [...RANDOM.map(randomGraph), ...scriptedGraphs(), ...groups.map(({ graph }) => graph)].map((graph) =>
      graph.vector(),
    ),
    cases: [...groups.flatMap(({ cases }) => cases), ...formatCases(certificates.graph), ...frameCases()],
  };
}
