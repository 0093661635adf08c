import { type BlockSpec, createRng, DagLog } from "@quorate/sim";
import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { DEFAULT_RULES } from "../src/options.ts";
import { committeeOf } from "./committee.ts";
import { compareWithOracle } from "./compare-with-oracle.ts";
import { afterLoneWriter, everyDag, everyRider } from "./every-dag.ts";
import { Oracle } from "./oracle.ts";
import { checkPrefix, printEngine, printOracle } from "./print-log.ts";
import { randomWindowCommittee } from "./random-graph.ts";

const committee = committeeOf(3, 1);
const rules = { ...DEFAULT_RULES, gcDepth: 8, weakDepth: 4 };

function logOf(blocks: readonly BlockSpec[]): readonly string[] {
  const replica = new DagLog(committee, rules);
  for (const block of blocks) replica.add(block);
  replica.advance();
  return replica.commits.map(printEngine);
}

function checkAllViews(blocks: readonly BlockSpec[]): void {
  const oracle = new Oracle(committee, rules, blocks);
  const whole = oracle.log(new Set(blocks)).map(printOracle);
  const log = logOf(blocks);
  const where = JSON.stringify(blocks);
  checkPrefix(whole, log, where);
  // By induction over the blocks left out, this covers every view of every DAG.
  checkPrefix(log, whole, where);
  for (const left of blocks)
    if (!blocks.some((block) => block !== left && oracle.historyOf(block).has(left)))
      checkPrefix(logOf(blocks.filter((block) => block !== left)), whole, where);
}

describe("the engine's log", () => {
  it("agrees with the oracle on random DAGs, in every order of arrival", () => {
    let commits = 0;
    let changes = 0;
    for (let seed = 1; seed <= 200; seed++) {
      const compared = compareWithOracle(seed);
      commits += compared.commits;
      changes += compared.changes;
    }
    expect(commits).toBeGreaterThan(500);
    expect(changes).toBeGreaterThan(50);
  });

  it("agrees with the oracle on random DAGs with a window, in every order of arrival", () => {
    const seeds = Array.from({ length: scaled({ small: 100, all: 400, long: 5000 }) }, (_, seed) => seed);
    const compared = seeds.map((seed) => compareWithOracle(seed, randomWindowCommittee(createRng(`window ${seed}`))));
    expect(compared.reduce((sum, { commits }) => sum + commits, 0)).toBeGreaterThan(3 * seeds.length);
    expect(compared.filter(({ changes }) => changes > 0).length).toBeGreaterThan(seeds.length / 5);
  });

  it("agrees with the oracle that a later rider is no vote for a forgotten one", () => {
    const rider = 3;
    const block = (round: number, author: number, strongParents: number[], rest?: Partial<BlockSpec>): BlockSpec => ({
      round,
      author,
      strongParents,
      sameRoundVotes: [],
      previous: round - 1,
      hasCommands: author === rider,
      ...rest,
    });
    checkAllViews([
      ...[0, 1, 2].map((author) => block(1, author, [])),
      block(2, rider, [0, 1]),
      block(2, 0, [0, 1], { restarted: true }),
      ...[1, 2].map((author) => block(2, author, [1, 2])),
      block(3, rider, [0, 2]),
      block(3, 0, [0, 2], { sameRoundVotes: [rider] }),
      block(3, 1, [1, 2, rider]),
    ]);
  });

  it("agrees with the oracle if a mask of members needs two words", () => {
    // The heavy members stand in both words, so each word matters for a quorum.
    const stakes = Array.from({ length: 34 }, (_, member) => ([0, 31, 32, 33].includes(member) ? 30 : 1));
    for (let seed = 1; seed <= scaled({ small: 1, all: 5 }); seed++) compareWithOracle(seed, committeeOf(stakes, 60));
  });

  it.each([undefined, 0, 1, 2])(
    "agrees with the oracle on the DAGs of three rounds of three members, and on all their views, with the lone writer %s",
    (writer) => {
      const oneIn = scaled({ small: writer === undefined ? 13 : 101, all: 1 });
      let count = 0;
      for (const dag of everyDag(committee, 3)) {
        count += 1;
        if (count % oneIn !== 0) continue;
        checkAllViews(writer === undefined ? dag : afterLoneWriter(committee, writer, dag));
      }
      expect(count).toBeGreaterThan(3000);
    },
  );

  it.each([0, 1, 2])("agrees with the oracle on these DAGs with each possible rider of member %i", (member) => {
    const oneIn = scaled({ small: 3001, all: 53, long: 1 });
    let count = 0;
    for (const dag of everyDag(committee, 3))
      if (++count % oneIn === 0)
        for (const blocks of everyRider(committee, afterLoneWriter(committee, 0, dag), member, 3))
          checkAllViews(blocks);
    expect(count).toBeGreaterThan(oneIn);
  });
});
