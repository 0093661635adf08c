// A small model of three members, one of which may lose its disk. It covers every order of blocks, deliveries and recoveries in a
// few rounds, and follows one command in a block W of round 1. The states record only the facts that matter for W.
//
// The model is more permissive than the engine: members may skip rounds, and frames may arrive at any later time, even if their
// sender has lost its disk in the meantime.

export interface ModelRules {
  readonly rounds: number;
  /**
   * The maximum number of disk losses in one run of the model. A loss may happen after the recovery from the previous one, or
   * during it.
   */
  readonly losses: number;
  /**
   * How many rounds a member skips after it has lost its disk. It first asks the other members for their newest blocks. Its next
   * block must be at least this many rounds above the newest block that any replying member has made.
   */
  readonly margin: number;
  /**
   * The number of other members that must report their newest blocks to a member that has lost its disk, before that member may
   * make blocks again.
   */
  readonly replies: number;
  /** Whether a member that has lost its own disk still replies to recovering members and answers reads. */
  readonly lostMembersReply: boolean;
}

export interface ModelResult {
  readonly states: number;
  /** A description of the first safety violation and of the steps that lead to it. Undefined if there is no violation. */
  readonly violation: string | undefined;
}

/**
 * A block in the model of disk losses. The model follows the fate of one command, which is in the block *W* of round 1, so it
 * stores only those facts about a block that matter for W.
 */
interface ModelBlock {
  /** The authors of the block's parents in the previous round, as a bit mask. */
  readonly strong: number;
  /** Whether this is a block of round 1 that votes for W. W is the block of round 1 whose command the model follows. */
  readonly listsW: boolean;
  /** Whether the history of this block contains W, the block of round 1 whose command the model follows. */
  readonly hasW: boolean;
  /**
   * Whether the history of this block, which includes the block itself, contains a block of round 2 that votes for W. W is the
   * block of round 1 whose command the model follows.
   */
  readonly hasVote: boolean;
  /**
   * The set of this block and all its ancestors, as a bit mask with one bit for each pair of a round and an author. It follows
   * from the block's parents in `strong`.
   */
  readonly closure: number;
}

interface ModelMember {
  /** The blocks that this member holds, as a bit mask with one bit for each pair of a round and an author. */
  readonly view: number;
  /**
   * What the other members have reported so far to this member while it recovers from a lost disk, merged over all their replies.
   * The field is set from the loss of the disk until this member makes its next block.
   */
  readonly lost?: {
    readonly from: number;
    /** The highest round in which one of the members that have replied to the recovering member has made a block. */
    readonly newest: number;
    /** For each author, the round of its newest block that any other member has reported to the recovering member. */
    readonly heads: readonly number[];
  };
}

interface State {
  readonly blocks: readonly (ModelBlock | undefined)[];
  readonly members: readonly ModelMember[];
  /** Whether some member has applied the command that the model follows, and so may have shown its result to a client. */
  readonly isApplied: boolean;
  readonly losses: number;
  /**
   * Whether the last transition of the model was an equivocation: a member made a block that contradicts an earlier block of its
   * own, which it had forgotten.
   */
  readonly isTwin: boolean;
  readonly step: string;
  readonly before: State | undefined;
}

const MEMBERS = [0, 1, 2];
const QUORUM = 2;

const has = (mask: number, bit: number): boolean => ((mask >> bit) & 1) === 1;
const positionOf = (round: number, author: number): number => (round - 1) * MEMBERS.length + author;
const W = positionOf(1, 0);

/**
 * Explores every state that the model of three members and disk losses can reach under `rules`, and stops at the first state that
 * violates safety. Returns the number of states, and the violation if there is one.
 */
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

/**
 * Yields each successor of a state of the model in which one more member has reported its newest blocks to `self`, a member that
 * recovers from a lost disk.
 */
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

/**
 * Yields each next state of the model in which member `self` applies the block W, whose command the model tracks. A member can do
 * so once it has received both W and another member's vote for W.
 */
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

/**
 * Returns all sets of blocks that a member can hold after any further blocks arrive, each block together with its ancestors.
 * `view` is the set that the member holds now, and is part of the result. Sets are bit masks.
 */
function extensions(state: State, view: number): ReadonlySet<number> {
  const found = new Set([view]);
  for (const each of found)
    for (const [position, block] of state.blocks.entries())
      if (block !== undefined && !has(each, position)) found.add(each | block.closure);
  return found;
}

/**
 * Returns the highest round, up to `round`, in which the set of blocks `view` (a bit mask) has a block of the author, or 0 if
 * there is none.
 */
function headOf(view: number, author: number, round: number): number {
  let head = round;
  while (head > 0 && !has(view, positionOf(head, author))) head -= 1;
  return head;
}

/** Returns the round of the newest block that the author has ever made, or 0 if there is none. */
function newestOf({ blocks }: State, author: number): number {
  return (
    Math.floor(
      blocks.findLastIndex((block, at) => block !== undefined && at % MEMBERS.length === author) / MEMBERS.length,
    ) + 1
  );
}

/**
 * Returns a string that identifies a state of the model, so that the search visits no state twice. States that differ only by
 * swapping members 1 and 2 have the same key.
 */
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
