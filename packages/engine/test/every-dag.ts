// Every DAG of a few rounds: each choice of absent members and of parents, and each choice of one block with commands. Votes in the same
// round are one pattern of all possible ones for each DAG, so that all patterns occur.

import type { Committee } from "@quorate/core";
import type { BlockSpec } from "@quorate/sim";

export function* everyDag(committee: Committee, rounds: number): Generator<readonly BlockSpec[]> {
  let pattern = 0;
  for (const blocks of grow(committee, rounds, [], () => ++pattern))
    for (const chosen of blocks)
      if (chosen.round < 3) yield blocks.map((block) => (block === chosen ? { ...block, hasCommands: true } : block));
}

/**
 * Returns the DAG after two complete rounds in which only `writer` has commands. Its own rounds then begin with the lone writer's
 * slot. The next member has commands in each of them, so that the order of the slots matters.
 */
export function afterLoneWriter(
  { members }: Committee,
  writer: number,
  dag: readonly BlockSpec[],
): readonly BlockSpec[] {
  const all = [...members.keys()];
  const opening = [1, 2].flatMap((round) =>
    all.map((author) => ({
      author,
      round,
      strongParents: round === 1 ? [] : all,
      sameRoundVotes: [],
      hasCommands: author === writer,
      previous: round - 1,
    })),
  );
  const shifted = dag.map((block) => ({
    ...block,
    round: block.round + 2,
    previous: block.previous + 2,
    strongParents: block.round === 1 ? all : block.strongParents,
    hasCommands: block.hasCommands || block.author === (writer + 1) % all.length,
  }));
  return [...opening, ...shifted];
}

/**
 * Returns each way to add a rider of `member` to the round `round`, which must follow a complete round. The member has kept the
 * rider or has forgotten it. Each member first votes for it within that round, or in the next one, or never.
 */
export function* everyRider(
  { members }: Committee,
  dag: readonly BlockSpec[],
  member: number,
  round: number,
): Generator<readonly BlockSpec[]> {
  const all = [...members.keys()];
  const author = all.length + member;
  const rider = { author, round, strongParents: all, sameRoundVotes: [], hasCommands: true, previous: round - 1 };
  const next = dag.find((block) => block.author === member && block.round >= round);
  const has = (voter: number, at: number): boolean => dag.some((block) => block.author === voter && block.round === at);
  const choices = all.map((voter) => [...[round, round + 1].filter((at) => has(voter, at)), Number.POSITIVE_INFINITY]);
  for (const votesFrom of product(choices)) {
    const blocks = dag.map((block): BlockSpec => {
      const votes = block.round >= votesFrom[block.author]!;
      return {
        ...block,
        ...(votes && block.round === round && { sameRoundVotes: [...block.sameRoundVotes, author] }),
        ...(votes && block.round === round + 1 && { strongParents: [...block.strongParents, author] }),
        ...(block === next && { hasCommands: false, restarted: votesFrom[member] !== round }),
      };
    });
    yield blocks.toSpliced(
      blocks.findIndex((block) => block.round === round),
      0,
      rider,
    );
  }
}

function* grow(
  committee: Committee,
  rounds: number,
  before: readonly BlockSpec[],
  nextPattern: () => number,
): Generator<readonly BlockSpec[]> {
  const round = (before.at(-1)?.round ?? 0) + 1;
  const below = before.filter((block) => block.round === round - 1);
  const members = [...committee.members.keys()];
  /** The options for each author's block in this round: each allowed set of parents, and `undefined` for no block. */
  const choices = members.map((author): (readonly number[] | undefined)[] => {
    if (round === 1) return [undefined, []];
    const own = below.find((block) => block.author === author);
    const required = own === undefined ? [] : [author, ...own.sameRoundVotes];
    const present = below.map((block) => block.author);
    const subsets = Array.from({ length: 1 << present.length }, (_, bits) =>
      present.filter((_, at) => (bits >> at) & 1),
    );
    const allowed = subsets.filter(
      (set) => set.length >= committee.thresholds.quorum && required.every((parent) => set.includes(parent)),
    );
    return [undefined, ...allowed];
  });
  for (const parents of product(choices)) {
    const authors = members.filter((author) => parents[author] !== undefined);
    if (authors.length === 0) continue;
    // Members made their blocks in this order; each lists some of those before it.
    const pattern = nextPattern();
    const order = pattern % 2 === 0 ? authors : authors.toReversed();
    const blocks = order.map(
      (author, at): BlockSpec => ({
        author,
        round,
        strongParents: parents[author]!,
        sameRoundVotes: order.slice(0, at).filter((other) => (pattern >> (1 + at + other)) & 1),
        hasCommands: false,
        previous: before.findLast((block) => block.author === author)?.round ?? 0,
      }),
    );
    const dag = [...before, ...blocks];
    yield dag;
    if (round < rounds && authors.length >= committee.thresholds.quorum)
      yield* grow(committee, rounds, dag, nextPattern);
  }
}

function* product<T>(choices: readonly (readonly T[])[]): Generator<readonly T[]> {
  const [first, ...rest] = choices;
  if (first === undefined) yield [];
  else for (const choice of first) for (const others of product(rest)) yield [choice, ...others];
}
