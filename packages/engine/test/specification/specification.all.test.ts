// Checks docs/reference/specification.md: its vectors are those of the engine, and a second implementation agrees with the engine.
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { scaled, temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { SAMPLE_FRAMES } from "./frames.ts";
import { makeGraph } from "./graphs.ts";
import { recordRun } from "./recorded.ts";

const pathOf = (name: string): string => join(import.meta.dirname, name);
const VECTORS = pathOf("../../../../docs/reference/vectors.json");
const GRAPHS = scaled({ small: 200, all: 200, long: 1_000 });
const RECORDED = scaled({ small: 10, all: 10, long: 1_000 });
const RECORDED_IN_FILE = 10;
const hasPython = spawnSync("python3", ["-c", "import cryptography"]).status === 0;

function read(vectors: object): string {
  const file = join(temporaryDirectory("vectors"), "vectors.json");
  writeFileSync(file, JSON.stringify(vectors));
  const { stderr, stdout } = spawnSync("python3", [pathOf("reader.py"), file], { encoding: "utf8" });
  return (stdout + stderr).trim();
}

it("the engine gives the published vectors", async () => {
  const graphs = [makeGraph(6, false, 12), makeGraph(1, false, 12), makeGraph(9, true, 4), makeGraph(10, true, 4)];
  graphs.push(makeGraph(2, false, 18, 3));
  // One line for each block and each commit.
  const text = JSON.stringify({ graphs, frames: SAMPLE_FRAMES }).replace(/("\w{60,}"|\}),/g, "$1,\n");
  await expect(`${text}\n`).toMatchFileSnapshot(VECTORS);
});

describe.runIf(hasPython)("the reader in Python", () => {
  it("agrees with the published vectors, and notices a changed commit", () => {
    const vectors = JSON.parse(readFileSync(VECTORS, "utf8"));
    expect(read(vectors)).toMatch(/^ok: 5 graphs, \d+ commits, \d+ refusals, 36 frames$/);
    vectors.graphs[0].commits.pop();
    expect(read(vectors)).toMatch(/^graph 0: /);
  });

  it(`derives the commits of the engine from ${GRAPHS} graphs, and refuses each invalid block and epoch certificate`, () => {
    const graphs = Array.from({ length: GRAPHS }, (_, seed) => {
      const window = seed % 4 === 1 ? 2 + (seed % 5) : 1;
      return makeGraph(seed, seed % 20 === 0, 6 * window + (seed % 17), window);
    });
    const commits = graphs.reduce((sum, graph) => sum + graph.commits.length, 0);
    expect(commits).toBeGreaterThan(5 * GRAPHS);
    expect(read({ graphs, frames: [] })).toMatch(new RegExp(`^ok: ${GRAPHS} graphs, ${commits} commits, `));
  });

  const firstSeeds = Array.from({ length: RECORDED / RECORDED_IN_FILE }, (_, file) => 101 * file);
  it.each(firstSeeds)("derives the commits of simulated replicas from their blocks, from seed %i on", (first) => {
    const graphs = recordRun(first);
    for (let seed = first + 1; graphs.length < RECORDED_IN_FILE; seed++) graphs.push(...recordRun(seed));
    expect(read({ graphs, frames: [] })).toMatch(new RegExp(`^ok: ${graphs.length} graphs, `));
  });

  it("notices a recorded commit with another digest, and a missing commit", () => {
    const graph = recordRun(1).at(-1)!;
    const commits = graph.commits.slice(0, -1);
    const changed = [...commits, { ...graph.commits.at(-1), digest: "0".repeat(16) }];
    expect(read({ graphs: [{ ...graph, commits: changed }], frames: [] })).toContain("has digest");
    expect(read({ graphs: [{ ...graph, commits, mayHaveMoreCommits: false }], frames: [] })).toContain(
      "the rules give",
    );
  });
});
