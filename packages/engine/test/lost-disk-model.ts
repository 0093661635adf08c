// A small model of three members, one of which may lose its disk. It has every order of blocks, deliveries and recoveries in a
// few rounds, and follows one command in a block W of round 1. The states say only what matters for W.
//
// The model is more permissive than the engine: frames may arrive at any later time, also those of a member that has lost its
// disk since, and members may leave rounds out.

export interface ModelRules {
  readonly rounds: number;
  /** Lost disks in a run, one after the other or at once. */
  readonly losses: number;
  /** The first block after a lost disk lies this many rounds above the newest block of the members that replied. */
  readonly margin: number;
  /** Replies that a member needs after it lost its disk. */
  readonly replies: number;
  /** Whether members reply and answer reads although they have lost their disk themselves. */
  readonly lostMembersReply: boolean;
}

export interface ModelResult {
  readonly states: number;
  /** The first violation, and the steps that lead to it. */
  readonly violation: string | undefined;
}

/** A block of an author in a round, as far as it matters for W. */
interface ModelBlock {
  /** Authors of the parents in the round before. */
  readonly strong: number;
  /** It votes for W in round 1. */
  readonly listsW: boolean;
  /** W is in its history. */
  readonly hasW: boolean;
  /** A vote of round 2 for W is in its history, or it is one. */
  readonly hasVote: boolean;
  /** The block with its parents, their parents and so on. Follows from `strong`. */
  readonly closure: number;
}

interface ModelMember {
  /** The blocks that are here, by position. */
  readonly view: number;
  /** Set from the loss of the disk until the next own block: what the replies of other members say. */
  readonly lost?: {
    readonly from: number;
    /** Newest round of a block of the members that replied. */
    readonly newest: number;
    /** Newest reported round of each author. */
    readonly heads: readonly number[];
  };
}

interface State {
  readonly blocks: readonly (ModelBlock | undefined)[];
  readonly members: readonly ModelMember[];
  /** A member has applied W, and may have shown it to a client. */
  readonly isApplied: boolean;
  readonly losses: number;
  /** The last step contradicts an earlier block of the same member. */
  readonly isTwin: boolean;
  readonly step: string;
  readonly before: State | undefined;
}

const MEMBERS = [0, 1, 2];
const QUORUM = 2;

const has = (mask: number, bit: number): boolean => ((mask >> bit) & 1) === 1;
const positionOf = (round: number, author: number): number => (round - 1) * MEMBERS.length + author;
const W = positionOf(1, 0);

/** Visits every state that the rules allow, until one violates safety. */
export function explore(rules: ModelRules): ModelResult {
  const first: State = {
    blocks: Array.from({ length: rules.rounds * MEMBERS.length }, () => undefined),
    members: MEMBERS.map(() => ({ view: 0 })),
    isApplied: false,
    losses: 0,
    isTwin: false,
    step: "",
    before: undefined,
  };
  const seen = new Set([keyOf(first)]);
  let open = [first];
  while (open.length > 0) {
    const later: State[] = [];
    for (const state of open)
      for (const next of successors(state, rules)) {
        const key = keyOf(next);
        if (seen.has(key)) continue;
        seen.add(key);
        const problem = violationOf(next, rules);
        if (problem !== undefined) return { states: seen.size, violation: `${stepsOf(next)}: ${problem}` };
        later.push(next);
      }
    open = later;
  }
  return { states: seen.size, violation: undefined };
}

function* successors(state: State, rules: ModelRules): Generator<State> {
  for (const self of MEMBERS) {
    const { lost, view } = state.members[self]!;
    if (state.losses < rules.losses && newestOf(state, self) > 0) {
      const member = { view: 0, lost: { from: 0, newest: 0, heads: MEMBERS.map(() => 0) } };
      yield { ...change(state, self, member, `${self} loses its disk`), losses: state.losses + 1 };
    }
    if (lost !== undefined) yield* replies(state, self, rules);
    else if (!state.isApplied) yield* applications(state, self);
    for (const larger of extensions(state, view)) yield* newBlocks(state, self, larger, rules);
  }
}

/** Another member tells what it has. */
function* replies(state: State, self: number, rules: ModelRules): Generator<State> {
  const lost = state.members[self]!.lost!;
  for (const from of MEMBERS) {
    const other = state.members[from]!;
    if (from === self || has(lost.from, from) || (other.lost !== undefined && !rules.lostMembersReply)) continue;
    const heads = MEMBERS.map((author) => headOf(other.view, author, rules.rounds));
    const merged = {
      from: lost.from | (1 << from),
      newest: Math.max(lost.newest, heads[from]!),
      heads: heads.map((round, author) => Math.max(round, lost.heads[author]!)),
    };
    yield change(state, self, { view: 0, lost: merged }, `${from} replies to ${self}`);
  }
}

/** A member has W and a vote of another member for it, and applies it. */
function* applications(state: State, self: number): Generator<State> {
  for (const voter of [1, 2])
    for (const round of [1, 2]) {
      const vote = positionOf(round, voter);
      const isVote = round === 1 ? state.blocks[vote]?.listsW : has(state.blocks[vote]?.strong ?? 0, 0);
      if (isVote !== true) continue;
      const view = state.members[self]!.view | state.blocks[W]!.closure | state.blocks[vote]!.closure;
      yield { ...change(state, self, { view }, `${self} applies W`), isApplied: true };
    }
}

function* newBlocks(state: State, self: number, view: number, rules: ModelRules): Generator<State> {
  const { lost, view: before } = state.members[self]!;
  const ownHead = headOf(view, self, rules.rounds);
  let least = ownHead + 1;
  if (lost !== undefined) {
    const count = MEMBERS.filter((member) => has(lost.from, member)).length;
    if (count < rules.replies || lost.heads.some((round, author) => headOf(view, author, rules.rounds) < round)) return;
    least = Math.max(least, lost.newest + rules.margin);
  }
  for (let round = least; round <= (lost === undefined ? Math.min(least, rules.rounds) : rules.rounds); round++) {
    const strong = round === 1 ? 0 : (view >> positionOf(round - 1, 0)) & 0b111;
    if (round > 1 && MEMBERS.filter((author) => has(strong, author)).length < QUORUM) continue;
    const namesW = round === 2 && has(strong, 0);
    // A member that lists a block names it in the next round.
    if (round === 2 && ownHead === 1 && state.blocks[positionOf(1, self)]!.listsW && !namesW) continue;
    const own = positionOf(round, self);
    const listsW = round === 1 && has(view, W);
    // The history holds the newest block of each author below this round.
    const parents = MEMBERS.map((author) => positionOf(headOf(view, author, round - 1), author)).filter(
      (at) => at >= 0,
    );
    const block = {
      strong,
      closure: parents.reduce(
        (mask, at) => (at >= positionOf(round - 1, 0) ? mask | state.blocks[at]!.closure : mask),
        1 << own,
      ),
      listsW,
      hasW: own === W || parents.some((at) => state.blocks[at]!.hasW),
      hasVote: namesW || parents.some((at) => state.blocks[at]!.hasVote),
    };
    // Other blocks that arrived make no difference yet, and can as well arrive later.
    let needed = before | (1 << own) | (listsW ? 1 << W : 0);
    for (const at of parents)
      if (lost !== undefined || at >= positionOf(round - 1, 0) || state.blocks[at]!.hasW)
        needed |= state.blocks[at]!.closure;
    const isTwin = newestOf(state, self) >= round;
    const step = `${self} makes ${isTwin ? "another" : "its"} block of round ${round}`;
    yield { ...change(state, self, { view: needed }, step), blocks: state.blocks.with(own, block), isTwin };
  }
}

function violationOf(state: State, { lostMembersReply }: ModelRules): string | undefined {
  if (state.isTwin) return "a member contradicts a block that it has forgotten";
  if (!state.isApplied) return undefined;
  for (const [position, block] of state.blocks.entries())
    if (block !== undefined && position >= positionOf(3, 0) && !block.hasVote) return "an anchor can skip W";
  const unaware = MEMBERS.filter((member) => {
    const { lost, view } = state.members[member]!;
    if (lost !== undefined && !lostMembersReply) return false;
    const head = state.blocks[positionOf(headOf(view, member, state.blocks.length / MEMBERS.length), member)];
    return head?.hasW !== true && head?.listsW !== true;
  });
  return unaware.length >= QUORUM ? "a read misses W" : undefined;
}

function change(state: State, self: number, member: ModelMember, step: string): State {
  return { ...state, members: state.members.with(self, member), step, before: state, isTwin: false };
}

/** Every larger view that a member can have when more blocks arrive. */
function extensions(state: State, view: number): ReadonlySet<number> {
  const found = new Set([view]);
  for (const each of found)
    for (const [position, block] of state.blocks.entries())
      if (block !== undefined && !has(each, position)) found.add(each | block.closure);
  return found;
}

/** The newest round up to `round` with a block of the author; 0 for none. */
function headOf(view: number, author: number, round: number): number {
  let head = round;
  while (head > 0 && !has(view, positionOf(head, author))) head -= 1;
  return head;
}

/** The newest block that a member ever made. */
function newestOf({ blocks }: State, author: number): number {
  return (
    Math.floor(
      blocks.findLastIndex((block, at) => block !== undefined && at % MEMBERS.length === author) / MEMBERS.length,
    ) + 1
  );
}

/** The same text for states that differ only in the names of members 1 and 2. */
function keyOf(state: State): string {
  const [first, second] = [MEMBERS, [0, 2, 1]].map((order) => textOf(state, order));
  return first! < second! ? first! : second!;
}

function textOf({ blocks, isApplied, isTwin, losses, members }: State, order: readonly number[]): string {
  const renamed = (mask: number): number => order.reduce((sum, old, at) => sum | (((mask >> old) & 1) << at), 0);
  const codes = [losses * 4 + Number(isTwin) * 2 + Number(isApplied)];
  for (let row = 0; row < blocks.length; row += MEMBERS.length)
    for (const author of order) {
      const block = blocks[row + author];
      const flags =
        block === undefined ? 0 : 1 + Number(block.listsW) * 2 + Number(block.hasW) * 4 + Number(block.hasVote) * 8;
      codes.push(flags * 8 + renamed(block?.strong ?? 0));
    }
  for (const member of order) {
    const { lost, view } = members[member]!;
    let mask = 0;
    for (let row = 0; row < blocks.length; row += MEMBERS.length) mask |= renamed(view >> row) << row;
    codes.push(mask);
    if (lost !== undefined)
      codes.push(0xffff, renamed(lost.from), lost.newest, ...order.map((author) => lost.heads[author]!));
  }
  return String.fromCharCode(...codes);
}

function stepsOf(state: State): string {
  return state.before === undefined ? "" : [stepsOf(state.before), state.step].filter((text) => text !== "").join(", ");
}
