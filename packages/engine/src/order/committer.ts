// Makes commits from the DAG. The committer passes the slots in their order, and stops at the first one that is undecided. Each
// committed slot orders the blocks in its history that no earlier commit has ordered.
//
// The same graph gives the same commits on every replica, in any order of arrival (safety.md, theorem 2). A block is *empty* if it
// has neither commands nor a tick, and *unordered* if it is not empty, lies above the horizon, and is in no commit yet. The
// *horizon* is `gcDepth` rounds below the first slot that is not passed.
import { type Committee, fromHex, invariant, type Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import { COMMIT, type Dag, SKIP } from "../dag/dag.ts";
import type { Origin, Rules } from "../options.ts";
import { type CommitPoint, EngineCommit } from "./commit.ts";
import { Decider } from "./decider.ts";
import { LogDigest } from "./log-digest.ts";
import { Slots } from "./slots.ts";

export class Committer {
  readonly slots: Slots;
  readonly #dag: Dag;
  readonly #rules: Rules;
  readonly #decider: Decider;
  readonly #digest = new LogDigest();
  /** The blocks of `point.covering`. */
  #covering: Block[] = [];
  /** Rank of the next slot in `undecidedRound`. */
  #rank = 0;
  /** Round of the first slot that is not passed. */
  undecidedRound: Round = 1;
  /** The position after the last commit. */
  point: CommitPoint;
  /** True from a restore until the covering anchors have arrived. Only they show which blocks are ordered. */
  isRestoring = false;
  /** The accepted blocks above the horizon that are neither empty nor ordered, in the order of their arrival. */
  unordered: Block[] = [];

  constructor(committee: Committee, rules: Rules, dag: Dag, origin?: Origin) {
    if (origin !== undefined) this.#digest.addBytes(fromHex(origin.digest));
    this.#dag = dag;
    this.#rules = rules;
    this.slots = new Slots(committee, rules);
    this.#decider = new Decider(committee, dag, this.slots);
    this.point = {
      index: origin?.index ?? 0,
      round: 0,
      author: 0,
      time: origin?.time ?? 0,
      digestHigh: this.#digest.high,
      digestLow: this.#digest.low,
      covering: [],
      credits: this.slots.credits,
      ownersChanged: false,
    };
  }

  /** Blocks of this round and below can never be ordered any more. */
  get horizon(): Round {
    return Math.max(0, this.undecidedRound - this.#rules.gcDepth);
  }

  /** Call it for each block that enters the DAG. */
  accepted(block: Block): void {
    if (!block.isEmpty && block.round > this.horizon) this.unordered.push(block);
  }

  /** Passes slots as far as possible and adds the commits to `commits`. */
  advance(commits: EngineCommit[]): void {
    if (this.isRestoring && !this.#findCovering()) return;
    for (
      let state = this.#dag.at(this.undecidedRound);
      state !== undefined;
      state = this.#dag.at(this.undecidedRound)
    ) {
      const author = this.slots.of(this.undecidedRound)[this.#rank];
      if (author === undefined) {
        this.undecidedRound += 1;
        this.#rank = 0;
        continue;
      }
      const block = state.blocks[author];
      if (block !== undefined && this.#decider.isCommitted(block)) this.#commit(block, commits);
      else if (block !== undefined && this.#cannotOrderAnything(block)) this.#rank += 1;
      else {
        const decision = this.#decider.of(this.undecidedRound, author);
        if (decision === SKIP) this.#rank += 1;
        else if (decision === COMMIT) this.#commit(block, commits);
        else return;
      }
    }
  }

  /** Makes a commit of each unordered block, in the order of the slots. Other members may order them differently. */
  orderRemaining(commits: EngineCommit[]): void {
    const { members } = this.#dag;
    // Members without a slot come last.
    const rankOf = ({ author, round }: Block): number =>
      (this.slots.of(round).indexOf(author) + members + 1) % (members + 1);
    const blocks = this.unordered.splice(0).sort((a, b) => a.round - b.round || rankOf(a) - rankOf(b));
    for (const block of blocks) this.#append(block, [block], commits);
  }

  /** Continues after the commit `point`, as soon as its covering anchors are accepted. The DAG must be empty. */
  restore(point: CommitPoint): void {
    this.point = point;
    this.#digest.high = point.digestHigh;
    this.#digest.low = point.digestLow;
    this.slots.use(point.credits);
    this.undecidedRound = Math.max(1, point.round + (point.ownersChanged ? 1 : 0));
    this.#rank = point.ownersChanged || point.round === 0 ? 0 : this.slots.of(point.round).indexOf(point.author) + 1;
    this.#covering = [];
    this.unordered = [];
    this.isRestoring = true;
  }

  /** Removes the unordered blocks that have fallen below the horizon. */
  expire(): void {
    const { horizon } = this;
    if (this.unordered.some(({ round }) => round <= horizon))
      this.unordered = this.unordered.filter(({ round }) => round > horizon);
  }

  /** Ends a restore if the DAG has all covering anchors: sets `inCommittedHistory` in their histories. */
  #findCovering(): boolean {
    const { covering, round } = this.point;
    const anchors = covering.flatMap((ref) => this.#dag.get(ref.round, ref.author) ?? []);
    if (anchors.length < covering.length) return false;
    for (const anchor of anchors) this.#cover(anchor, round - this.#rules.gcDepth, [], []);
    this.#covering = anchors;
    this.unordered = this.unordered.filter((block) => !block.inCommittedHistory);
    this.isRestoring = false;
    return true;
  }

  /**
   * Whether this block's slot makes no commit, even if a replica commits it (safety.md, rule 8). The committer passes such a slot
   * undecided. Otherwise an idle cluster would need two further rounds for each undecided slot, and these would have new slots.
   *
   * The DAG has the whole history of the block, and all of that history lies in lower rounds. So if the block is empty and no lower
   * block is unordered, a replica that commits the slot finds nothing to order either. If a lower block is unordered, it may be in
   * that history, and a replica that passed the slot would put that block into another commit than the other replicas do.
   */
  #cannotOrderAnything({ isEmpty, round }: Block): boolean {
    if (!isEmpty) return false;
    for (const block of this.unordered) if (block.round < round) return false;
    return true;
  }

  /**
   * Passes the slot of a committed block, and makes a commit if its history has an unordered block (safety.md, rule 9).
   *
   * The commit depends only on the commit before it and on the history of this anchor. So the horizon is counted from the anchor's
   * round, the blocks are sorted by their rounds and authors, and a slot without a commit leaves no trace. Anything that depends on
   * the arrival of blocks would give replicas different commits.
   */
  #commit(anchor: Block | undefined, commits: EngineCommit[]): void {
    invariant(anchor !== undefined, "rule 3: a committed block is missing from the DAG");
    this.#rank += 1;
    if (this.#cannotOrderAnything(anchor)) return;
    const horizon = anchor.round - this.#rules.gcDepth;
    const reached: Block[] = [];
    const within: Block[] = [];
    this.#cover(anchor, horizon, reached, within);
    const blocks = reached.filter((block) => !block.isEmpty);
    if (blocks.length === 0) {
      for (const block of reached) block.inCommittedHistory = false;
      return;
    }
    const { members } = this.#dag;
    blocks.sort(
      (a, b) => a.round - b.round || ((a.author + anchor.round) % members) - ((b.author + anchor.round) % members),
    );
    this.unordered = this.unordered.filter((block) => !block.inCommittedHistory);
    this.#covering = this.#covering.filter((block) => block.round > horizon && !within.includes(block));
    this.#covering.push(anchor);
    this.#append(anchor, blocks, commits);
  }

  #append(anchor: Block, blocks: readonly Block[], commits: EngineCommit[]): void {
    const before = this.point;
    const credits = this.slots.count(this.#dag, anchor, before.round);
    const ownersChanged = this.slots.use(credits);
    const index = before.index + 1;
    const time = Math.max(before.time, anchor.time);
    const covering = this.#covering.map(({ round, author }) => ({ round, author }));
    const digest = this.#digest;
    digest.add(index);
    digest.add(time);
    digest.add(time / 2 ** 32);
    digest.add(anchor.round);
    digest.add(anchor.author);
    for (const block of blocks) {
      digest.add(block.round);
      digest.add(block.author);
      digest.add(block.time);
      digest.add(block.aheadMs);
      if (block.commands > 0) digest.addBytes(block.payload);
    }
    for (const { round, author } of covering) digest.add(round * 128 + author);
    for (const credit of credits) digest.add(credit);
    const { high: digestHigh, low: digestLow } = digest;
    const { round, author } = anchor;
    this.point = { index, round, author, time, digestHigh, digestLow, covering, credits, ownersChanged };
    commits.push(new EngineCommit(this.point, blocks, round > this.#rules.epochRounds));
    if (ownersChanged) this.#changeOwners(round);
  }

  /**
   * Continues with the new owners of the slots in the round after the anchor (safety.md, rule 10).
   *
   * The owners follow from the commits, so all replicas change them at the same slot. But each replica has looked ahead by another
   * number of rounds, and its indirect decisions there used anchors of the old owners. A replica that kept such a decision could
   * differ from one that decides the same slot only now. Blocks and votes do not depend on the owners, so they stay valid.
   */
  #changeOwners(round: Round): void {
    this.undecidedRound = round + 1;
    this.#rank = 0;
    this.#decider.reset(round);
  }

  /**
   * Sets `inCommittedHistory` in the anchor's history above the horizon, and adds the newly set blocks to `reached`.
   * Adds the covering anchors in that history to `within`. The search finds them all, because no covering anchor is in
   * the history of another.
   */
  #cover(anchor: Block, horizon: Round, reached: Block[], within: Block[]): void {
    anchor.inCommittedHistory = true;
    reached.push(anchor);
    for (let at = 0; at < reached.length; at++) {
      for (const parent of reached[at]!.parents) {
        if (parent.round <= horizon) continue;
        if (!parent.inCommittedHistory) {
          parent.inCommittedHistory = true;
          reached.push(parent);
        } else if (this.#covering.includes(parent)) within.push(parent);
      }
    }
  }
}
