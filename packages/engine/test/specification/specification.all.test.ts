// Checks docs/reference/specification.md: its vectors are those of the engine, and a second implementation agrees with the engine.
import { scaled } from "@quorate/test-kit";
import { hasPython, readVectors, runPython, VECTORS } from "@quorate/test-kit/specification";
import { describe, expect, it } from "vitest";
import { printVectors } from "./cases.ts";
import { randomGraph } from "./graphs.ts";
import { recordRun } from "./recorded.ts";
import { makeVectors } from "./vectors.ts";

const GRAPHS = scaled({ small: 200, all: 200, long: 1_000 });
const RECORDED = scaled({ small: 10, all: 10, long: 1_000 });
const RECORDED_IN_FILE = 10;

const read = (vectors: object): string => runPython("check.py", { cases: [], ...vectors });

it("the engine gives the published vectors", async () => {
  await expect(printVectors(makeVectors())).toMatchFileSnapshot(VECTORS);
});

describe.runIf(hasPython())("the reader in Python", () => {
  it("agrees with the published vectors, and finds exactly one broken rule in each invalid case", () => {
    const { cases, graphs } = readVectors();
    expect(read({ cases, graphs })).toMatch(
      new RegExp(`^ok: ${graphs.length} graphs, \\d+ commits, ${cases.length} cases$`),
    );
  });

  it("notices a missing commit, and a case that breaks two rules", () => {
    const [graph] = readVectors().graphs;
    graph!.commits.pop();
    expect(read({ graphs: [graph] })).toContain("number of commits");
    const input = { stakes: [1, 0], c: 0, f: 0, K: 33 };
    const cases = [{ type: "committee", name: "two faults", input, breaks: "stake of a member" }];
    expect(read({ graphs: [], cases })).toBe("two faults: also breaks the rule 'window range'");
  });

  it("has no mutant that the published vectors miss without a stated reason", () => {
    const output = runPython("mutations.py", readVectors());
    expect(output, output).toMatch(/^ok: \d{3,} mutants, /);
  });

  it("has a surviving mutant if the vectors lack the cases of a rule", () => {
    const { cases, graphs } = readVectors();
    const output = runPython(
      "mutations.py",
      { graphs, cases: cases.filter(({ breaks }) => breaks !== "time range") },
      "check_well_formed",
    );
    expect(output.split("\n")).toEqual([
      "no vector notices check_well_formed: require('time range', b.time <= 2 ** 47) → pass",
      "no vector notices check_well_formed: b.time <= 2 ** 47 → b.time <= 2 ** 47 + 1",
    ]);
  });

  it(`derives the commits of the engine from ${GRAPHS} random graphs`, () => {
    const graphs = Array.from({ length: GRAPHS }, (_, seed) => {
      const window = seed % 4 === 1 ? 2 + (seed % 5) : 1;
      const rounds = 6 * window + (seed % 17);
      const cut = seed % 3 === 0 && { length: 3 * rounds };
      return randomGraph({ seed, rounds, isByzantine: seed % 20 === 0, window, ...cut }).vector();
    });
    const commits = graphs.reduce((sum, graph) => sum + graph.commits.length, 0);
    expect(commits).toBeGreaterThan(5 * GRAPHS);
    expect(read({ graphs })).toMatch(new RegExp(`^ok: ${GRAPHS} graphs, ${commits} commits, `));
  });

  const firstSeeds = Array.from({ length: RECORDED / RECORDED_IN_FILE }, (_, file) => 101 * file);
  it.each(firstSeeds)("derives the commits of simulated replicas from their blocks, from seed %i on", (first) => {
    const graphs = recordRun(first);
    for (let seed = first + 1; graphs.length < RECORDED_IN_FILE; seed++) graphs.push(...recordRun(seed));
    expect(read({ graphs })).toMatch(new RegExp(`^ok: ${graphs.length} graphs, `));
  });

  it("notices a recorded commit with another digest, and a missing commit", () => {
    const graph = recordRun(1).at(-1)!;
    const commits = graph.commits.slice(0, -1);
    const changed = [...commits, { ...graph.commits.at(-1), digest: "0".repeat(16) }];
    expect(read({ graphs: [{ ...graph, commits: changed }] })).toContain("digest of commit");
    expect(read({ graphs: [{ ...graph, commits, mayHaveMoreCommits: false }] })).toContain("number of commits");
  });
});
