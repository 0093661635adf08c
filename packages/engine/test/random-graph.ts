// A random committee with its rules and a random DAG, and replicas that get the blocks of that DAG in a random order.
import type { Committee } from "@quorate/core";
import { type BlockSpec, DagLog, type Rng } from "@quorate/sim";
import { DEFAULT_RULES, type Rules } from "../src/options.ts";
import { committeeOf } from "./committee.ts";
import { Oracle } from "./oracle.ts";
import { randomDag } from "./random-dag.ts";
import { randomWindowDag } from "./random-window-dag.ts";

export interface RandomGraph {
  readonly committee: Committee;
  readonly rules: Rules;
  readonly blocks: readonly BlockSpec[];
  readonly oracle: Oracle;
}

/**
 * The committees from which one is chosen at random for each random DAG. Each entry has the number of members or their stakes,
 * the stake that may crash, and optionally the stake that may be Byzantine.
 */
const COMMITTEES: readonly Parameters<typeof committeeOf>[] = [
  [3, 1],
  [3, 1],
  [4, 1],
  [5, 2],
  [5, 1],
  [4, 0, 1],
  [[3, 1, 1, 2], 3],
  [[1, 2, 1, 1, 3], 2, 1],
];

/** Returns one of the committees in crash mode, with a window. The small windows come closest to the distances in the rules. */
export function randomWindowCommittee(rng: Rng): Committee {
  const [members, crash] = rng.pick(COMMITTEES.filter(([, , byzantine]) => byzantine === undefined));
  return committeeOf(members, crash, 0, rng.pick([2, 2, 2, 3, 4, 6]));
}

export function randomGraph(rng: Rng, committee: Committee = committeeOf(...rng.pick(COMMITTEES))): RandomGraph {
  const { window } = committee;
  const weakDepth = window * (2 + rng.integer(4));
  const gcDepth = Math.max(4 * window, weakDepth + rng.integer(6));
  const rules = { ...DEFAULT_RULES, gcDepth, weakDepth, slotDrop: 1 + rng.integer(3), slotRegain: 1 + rng.integer(4) };
  const rounds = 6 * window + rng.integer(14);
  const blocks = (window === 1 ? randomDag : randomWindowDag)(rng, committee, { rounds, weakDepth });
  return { committee, rules, blocks, oracle: new Oracle(committee, rules, blocks) };
}

/** A replica that gets the blocks of a graph in a random order, each one with the missing part of its history. */
export class RandomView extends DagLog {
  readonly view: Set<BlockSpec> = new Set();
  readonly #oracle: Oracle;
  readonly #waiting: BlockSpec[];

  constructor(rng: Rng, { blocks, committee, oracle, rules }: RandomGraph) {
    super(committee, rules);
    const spread = rng.next() * rng.next() * 12;
    this.#oracle = oracle;
    this.#waiting = blocks
      .map((block) => ({ block, at: block.round + spread * rng.next() }))
      .sort((a, b) => a.at - b.at)
      .map(({ block }) => block);
  }

  get isComplete(): boolean {
    return this.#waiting.length === 0;
  }

  /**
   * Delivers the next `count` blocks, each with its missing ancestors. As on a real replica, blocks at or below the horizon are
   * dropped.
   */
  receive(count = 1): void {
    // A rider has a higher author than the block that has it as a parent.
    for (const tip of this.#waiting.splice(0, count))
      for (const block of [...this.#oracle.historyOf(tip)].sort((a, b) => a.round - b.round || b.author - a.author)) {
        if (this.view.has(block)) continue;
        this.view.add(block);
        if (block.round > this.committer.horizon) this.add(block);
      }
    this.advance();
  }
}
