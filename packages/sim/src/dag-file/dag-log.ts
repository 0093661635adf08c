// Computes the sequence of commits for a given DAG, with the commit rules of the engine.
import { type AuthorIndex, type Committee, concatBytes, type Millis, type Round } from "@quorate/core";
import { DEFAULT_RULES, type Rules } from "@quorate/engine";
import {
  addMember,
  authorsOf,
  Block,
  Committer,
  Dag,
  type EngineCommit,
  headerBytesMax,
  makeMask,
  memberOf,
  riderOf,
  writeHeader,
} from "@quorate/engine/internals";

export interface BlockName {
  readonly round: Round;
  /** The member, or for a rider the result of `riderOf`. */
  readonly author: AuthorIndex;
}

/** The description of a block, without its commands. */
export interface BlockSpec extends BlockName {
  /** The authors of the block's parents in the previous round. */
  readonly strongParents: readonly AuthorIndex[];
  /**
   * The members whose block of the same round the author had when it made this block. This block counts as a vote for each of
   * those blocks.
   */
  readonly sameRoundVotes: readonly AuthorIndex[];
  /** The block's parents from rounds before the previous round. The author's own previous block is not listed here. */
  readonly weakParents?: readonly BlockName[];
  /** Whether the block has commands. */
  readonly hasCommands: boolean;
  /** Whether a tick takes the place of those commands. */
  readonly isTick?: boolean;
  /** Round of the author's previous block; 0 if there is none. */
  readonly previous: Round;
  readonly time?: Millis;
  readonly recovered?: boolean;
  readonly restarted?: boolean;
}

/** Builds a DAG from blocks, and collects the commits that follow from it. Add each block after its parents. */
export class DagLog {
  readonly dag: Dag;
  readonly committer: Committer;
  readonly commits: EngineCommit[] = [];

  constructor(committee: Committee, rules: Partial<Rules> = {}) {
    this.dag = new Dag(committee);
    this.committer = new Committer(committee, { ...DEFAULT_RULES, ...rules }, this.dag);
  }

  add(spec: BlockSpec): void {
    const { members } = this.dag;
    const block = makeBlock(spec, members);
    const parents = new Set<Block>();
    const reach = (round: Round, author: AuthorIndex): void => {
      const parent = this.dag.get(round, author);
      if (parent !== undefined) parents.add(parent);
    };
    for (const author of spec.strongParents) reach(spec.round - 1, author);
    if (spec.previous > 0) reach(spec.previous, block.member);
    if (block.hasRider) reach(spec.round, riderOf(spec.author, members));
    block.forEachWeakParent(members, reach);
    this.dag.add(block, [...parents]);
    this.committer.accepted(block);
  }

  advance(): void {
    this.committer.advance(this.commits);
  }
}

function makeBlock(spec: BlockSpec, members: number): Block {
  const {
    author,
    weakParents = [],
    hasCommands,
    isTick = false,
    previous,
    recovered = false,
    restarted = false,
    round,
    sameRoundVotes,
    strongParents,
    time = 0,
  } = spec;
  const authors = authorsOf(members, false);
  const parents = makeMask(authors);
  const votes = makeMask(authors);
  for (const other of strongParents) addMember(parents, other);
  if (previous > 0 && previous === round - 1) addMember(parents, memberOf(author, members));
  for (const other of [author, ...sameRoundVotes]) addMember(votes, other);
  const bytes = new Uint8Array(headerBytesMax(members));
  const commands = Number(hasCommands && !isTick);
  const tick = hasCommands && isTick;
  const header = { epoch: 0, author, round, previous, time, commands, recovered, restarted, tick };
  const start = writeHeader(
    bytes,
    bytes.length,
    { ...header, strongParents: parents, sameRoundVotes: votes, weakParents },
    members,
  );
  return new Block(concatBytes([bytes.subarray(start)]), members);
}
