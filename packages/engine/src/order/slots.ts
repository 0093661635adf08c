// Computes the owners of slots from the committed log. Members that are down or slow lose their slots, so that the
// other members need not wait for them.
import { type AuthorIndex, activeStakeMin, type Committee, type Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import type { Dag } from "../dag/dag.ts";
import { hasMember } from "../dag/mask.ts";
import type { Rules } from "../options.ts";

/** Rounds directly below an anchor are not counted: a single author chooses which votes it shows there. */
export const SLOT_LAG = 3;

/** Rounds from a slot to the first one that may be its anchor, and so decide it indirectly. */
export const WAVE = 2;

export class Slots {
  readonly #committee: Committee;
  readonly #rules: Rules;
  /** One whole number for each member, never 0. Members with a positive credit own slots. */
  credits: readonly number[];
  #rotations: readonly (readonly AuthorIndex[])[] = [];

  constructor(committee: Committee, rules: Rules) {
    this.#committee = committee;
    this.#rules = rules;
    this.credits = committee.members.map(() => rules.slotDrop);
    this.use(this.credits);
  }

  /** The owners of a round's slots, in order. The first one stays the same for a whole wave. */
  of(round: Round): readonly AuthorIndex[] {
    return this.#rotations[Math.floor(round / WAVE) % this.#rotations.length]!;
  }

  owns(member: AuthorIndex): boolean {
    return this.#rotations[0]!.includes(member);
  }

  /** Sets the credits. Returns whether the owners changed. */
  use(credits: readonly number[]): boolean {
    if (credits === this.credits && this.#rotations.length > 0) return false;
    this.credits = credits;
    const owners = ownersOf(credits, this.#committee.stakes, activeStakeMin(this.#committee.thresholds));
    const before = this.#rotations[0];
    if (before !== undefined && before.length === owners.length && owners.every((owner, at) => owner === before[at]))
      return false;
    this.#rotations = owners.map((_, head) => owners.map((_, rank) => owners[(head + rank) % owners.length]!));
    return true;
  }

  /**
   * The credits after a commit, from the history of its anchor alone; the same array if none has changed. `before`: round of the
   * previous commit's anchor.
   */
  count(dag: Dag, anchor: Block, before: Round): readonly number[] {
    const { slotDrop, slotRegain, gcDepth } = this.#rules;
    const first = Math.max(0, before - SLOT_LAG, anchor.round - gcDepth) + 1;
    const last = anchor.round - SLOT_LAG;
    if (first > last) return this.credits;
    dag.search([anchor], first);
    const credits = this.credits.slice();
    for (let round = first; round <= last; round++) {
      for (let member = 0; member < credits.length; member++) {
        const credit = credits[member]!;
        if (this.#isInTime(dag, round, member))
          credits[member] = credit === -1 ? slotDrop : Math.min(slotDrop, credit + 1);
        else credits[member] = credit === 1 ? -slotRegain : Math.max(-slotRegain, credit - 1);
      }
    }
    return credits.every((credit, member) => credit === this.credits[member]) ? this.credits : credits;
  }

  /**
   * Whether a quorum of the next round references the member's block. Counts only blocks that the last search reached.
   */
  #isInTime(dag: Dag, round: Round, member: AuthorIndex): boolean {
    const block = dag.get(round, member);
    if (block === undefined || !dag.isReached(block)) return false;
    let stake = 0;
    for (const vote of dag.at(round + 1)?.blocks ?? [])
      if (vote !== undefined && dag.isReached(vote) && hasMember(vote.strongParents, member))
        stake += this.#committee.stakes[vote.author]!;
    return stake >= this.#committee.thresholds.quorum;
  }
}

/** Members with a positive credit. If these hold too little stake, members with the highest credits join them. */
export function ownersOf(credits: readonly number[], stakes: readonly number[], stakeMin: number): AuthorIndex[] {
  const ranked = credits.map((_, member) => member).sort((a, b) => credits[b]! - credits[a]! || a - b);
  const owners: AuthorIndex[] = [];
  let stake = 0;
  for (const member of ranked) {
    if (credits[member]! < 0 && stake >= stakeMin) break;
    owners.push(member);
    stake += stakes[member]!;
  }
  return owners.sort((a, b) => a - b);
}
