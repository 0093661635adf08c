// Random DAGs that members following the rules could make: absences, sparse and weak parents, votes in the same round, and riders.

import type { Committee } from "@quorate/core";
import type { BlockSpec, Rng } from "@quorate/sim";

export interface RandomDagOptions {
  readonly rounds: number;
  readonly weakDepth: number;
}

/** Returns the blocks of a random valid DAG, parents before children. */
export function randomDag(rng: Rng, committee: Committee, { rounds, weakDepth }: RandomDagOptions): BlockSpec[] {
  const members = [...committee.members.keys()];
  const isQuorum = (authors: Iterable<number>): boolean =>
    [...authors].reduce((sum, author) => sum + (committee.stakes[author] ?? 0), 0) >= committee.thresholds.quorum;
  const made: Map<number, BlockSpec>[] = [new Map()];
  const last = new Map<number, BlockSpec>();
  const awayUntil = members.map(() => 0);
  const density = rng.next();
  const absence = rng.next() * 0.3;
  const listing = rng.next();
  const commandShare = rng.next() * rng.next();
  const forgetting = rng.pick([0, 0, 0.5]);
  const riding = committee.fault.byzantine > 0 ? 0 : rng.pick([0, 0.5, 1]);
  const crashing = rng.pick([0.1, 0.4]);
  const authors = [...members, ...(riding > 0 ? members.map((member) => members.length + member) : [])];
  /** The members whose next block is the first one after a start. */
  const started = new Set<number>();
  const clocks = members.map(() => rng.integer(50));
  // One member writes more than the others, so that it often is the lone writer. That member changes, and sometimes there is none.
  let writer = 0;
  for (let round = 1; round <= rounds; round++) {
    if (round === 1 || rng.chance(0.2)) writer = rng.chance(0.6) ? rng.pick(members) : -1;
    const before = made[round - 1]!;
    const present = new Map<number, BlockSpec>();
    made.push(present);
    const order = rng.shuffle(members);
    // The second time around, members make blocks only while the round lacks a parent quorum.
    for (const [turn, author] of [...order, ...order].entries()) {
      if (turn >= members.length) {
        if (present.has(author) || (isQuorum(present.keys()) && !(started.has(author) && rng.chance(0.5)))) continue;
      } else if (awayUntil[author]! > round) continue;
      else if (rng.chance(absence)) {
        awayUntil[author] = round + rng.integer(6);
        continue;
      }
      const own = last.get(author);
      const strong = new Set(round === 1 ? [] : [...before.keys()].filter(() => rng.chance(density)));
      // A block keeps the votes that its author gave in the round before.
      if (own?.round === round - 1) for (const other of [author, ...own.sameRoundVotes]) strong.add(other);
      for (const other of rng.shuffle([...before.keys()])) if (!isQuorum(strong)) strong.add(other);
      const weakParents = authors.flatMap((other) => {
        if (other === author || strong.has(other) || !rng.chance(0.4)) return [];
        const older = made
          .slice(Math.max(1, round - weakDepth), Math.max(1, round - 1))
          .flatMap((row) => row.get(other) ?? []);
        return older.length === 0 ? [] : [rng.pick(older)];
      });
      // After a gap of two rounds a Byzantine author may leave out what it made before, if it says so.
      const recovered = own !== undefined && own.round < round - 1 && rng.chance(forgetting);
      clocks[author]! += rng.integer(10);
      const restarted = started.delete(author) || (riding > 0 && rng.chance(0.05));
      let block: BlockSpec = {
        author,
        round,
        strongParents: [...strong],
        sameRoundVotes: [...present.keys()].filter(() => rng.chance(listing)),
        weakParents,
        hasCommands: rng.chance(author === writer ? 0.9 : commandShare),
        isTick: rng.chance(0.2) || restarted,
        previous: recovered ? 0 : (own?.round ?? 0),
        recovered,
        restarted,
        time: clocks[author]!,
      };
      if (own?.round === round - 1 && block.hasCommands && !block.isTick && rng.chance(riding)) {
        const rider = members.length + author;
        present.set(rider, { ...block, author: rider, sameRoundVotes: [] });
        // A crash erases the block. The member makes another one later in this round, or in a later round.
        if (turn < members.length && rng.chance(crashing)) {
          started.add(author);
          continue;
        }
        block = { ...block, hasCommands: false, sameRoundVotes: [...block.sameRoundVotes, rider] };
      }
      present.set(author, block);
      last.set(author, block);
    }
  }
  return made.flatMap((row) => [...row.values()]);
}
