// Random DAGs that members could make in an epoch with a window. They come close to each distance in the rules: a member ignores another
// one for a while, prefers the oldest parents that it may use, leaves out rounds, and returns as early as it may after a lost disk.
import type { Committee } from "@quorate/core";
import type { BlockSpec, Rng } from "@quorate/sim";
import type { RandomDagOptions } from "./random-dag.ts";

interface Author {
  readonly blocks: BlockSpec[];
  isLost: boolean;
  /** The member whose blocks this one references only if it lacks a quorum without them. */
  ignores: number;
  clock: number;
}

/** Returns the blocks of a random valid DAG, parents before children. */
export function randomWindowDag(rng: Rng, committee: Committee, { rounds, weakDepth }: RandomDagOptions): BlockSpec[] {
  const { stakes, thresholds, window } = committee;
  const authors = stakes.map((): Author => ({ blocks: [], isLost: false, ignores: -1, clock: rng.integer(50) }));
  const lossShare = rng.pick([0, 0.05, 0.15]);
  const absence = rng.pick([0, 0.1, 0.3]);
  const oldShare = rng.pick([0, 0.3, 0.9]);
  const density = rng.pick([0.3, 0.9]);
  const commandShare = rng.pick([0.1, 0.7]);
  const stakeOf = (parents: readonly BlockSpec[], round: number): number =>
    parents.reduce((sum, parent) => sum + (parent.round >= round - window ? stakes[parent.author]! : 0), 0);

  /** Returns undefined if the rules allow the author no block in this round. */
  const chooseParents = (author: number, round: number): BlockSpec[] | undefined => {
    const { blocks, ignores, isLost } = authors[author]!;
    const parents = isLost ? [] : blocks.slice(-1);
    const others = rng.shuffle([...authors.keys()]).filter((other) => other !== author);
    for (const other of others.sort((a, b) => Number(a === ignores) - Number(b === ignores))) {
      const above = (lowest: number) =>
        authors[other]!.blocks.filter((old) => old.round >= lowest && old.round < round);
      const lacksStrong = round > 1 && !parents.some((parent) => parent.round === round - 1);
      const lacksQuorum = round > window && stakeOf(parents, round) < thresholds.quorum;
      const strong = lacksStrong ? above(round - 1) : [];
      const allowed = strong.length > 0 ? strong : above(round - (lacksQuorum ? window : weakDepth));
      const isWanted = strong.length > 0 || lacksQuorum || (other !== ignores && rng.chance(density));
      if (isWanted && allowed.length > 0) parents.push(rng.chance(oldShare) ? allowed[0]! : allowed.at(-1)!);
    }
    const hasStrong = round === 1 || parents.some((parent) => parent.round === round - 1);
    return hasStrong && (round <= window || stakeOf(parents, round) >= thresholds.quorum) ? parents : undefined;
  };

  const make = (author: number, round: number): BlockSpec[] => {
    const state = authors[author]!;
    const last = state.blocks.at(-1)?.round ?? 0;
    const parents =
      last === round || (state.isLost && round < last + 2 * window) ? undefined : chooseParents(author, round);
    if (parents === undefined) return [];
    state.clock += rng.integer(10);
    const block = {
      author,
      round,
      strongParents: parents.filter((parent) => parent.round === round - 1).map((parent) => parent.author),
      sameRoundVotes: [],
      weakParents: parents
        .filter((parent) => parent.round < round - 1 && parent.author !== author)
        .map((parent) => ({ author: parent.author, round: parent.round }))
        .sort((a, b) => a.author - b.author),
      hasCommands: rng.chance(commandShare),
      isTick: rng.chance(0.2),
      previous: state.isLost ? 0 : last,
      recovered: state.isLost,
      time: state.clock,
    };
    state.blocks.push(block);
    state.isLost = false;
    return [block];
  };

  const all: BlockSpec[] = [];
  for (let round = 1; round <= rounds; round++) {
    for (const state of authors) if (rng.chance(0.5 / window)) state.ignores = rng.integer(authors.length + 1);
    // A recovery needs a quorum without the member, so at most the stake that may crash is lost at a time.
    const victim = rng.integer(authors.length);
    const lost = authors.reduce((sum, { isLost }, at) => sum + (isLost || at === victim ? stakes[at]! : 0), 0);
    if (authors[victim]!.blocks.length > 0 && lost <= thresholds.crash && rng.chance(2 * lossShare))
      authors[victim]!.isLost = true;
    const present = [...authors.keys()].flatMap((author) => (rng.chance(absence) ? [] : make(author, round)));
    if (present.length === 0) present.push(...[...authors.keys()].flatMap((author) => make(author, round)));
    all.push(...present);
  }
  return all;
}
