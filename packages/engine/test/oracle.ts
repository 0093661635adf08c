// The rules of the log written down once more, as plainly as possible: sets of blocks, no increments, no shortcuts. The engine
// must agree with it on every DAG. Of n members, member m makes its riders as author n + m.

import { activeStakeMin, type Committee } from "@quorate/core";
import type { BlockSpec } from "@quorate/sim";
import type { Rules } from "../src/options.ts";

export interface OracleCommit {
  readonly anchor: BlockSpec;
  readonly blocks: readonly BlockSpec[];
  readonly covering: readonly BlockSpec[];
  readonly time: number;
  readonly credits: readonly number[];
  readonly owners: readonly number[];
}

type Decision = "commit" | "skip" | "undecided";

export class Oracle {
  readonly #committee: Committee;
  readonly #rules: Rules;
  readonly #histories = new Map<BlockSpec, ReadonlySet<BlockSpec>>();
  readonly #blocks = new Map<number, BlockSpec>();

  /**
   * Creates the oracle, a simple reference implementation of the rules that derive commits from a DAG. `blocks` lists all blocks
   * of the DAG, parents before children.
   */
  constructor(committee: Committee, rules: Rules, blocks: readonly BlockSpec[]) {
    this.#committee = committee;
    this.#rules = rules;
    for (const block of blocks) {
      const history = new Set([block]);
      for (const parent of this.#parentsOf(block)) for (const older of this.#histories.get(parent)!) history.add(older);
      this.#histories.set(block, history);
      this.#blocks.set(block.round * 100 + block.author, block);
    }
  }

  historyOf(block: BlockSpec): ReadonlySet<BlockSpec> {
    return this.#histories.get(block)!;
  }

  /** Returns the commits of a replica that holds the blocks in `view`. */
  log(view: ReadonlySet<BlockSpec>): OracleCommit[] {
    const { members, window } = this.#committee;
    const { gcDepth } = this.#rules;
    const commits: OracleCommit[] = [];
    const ordered = new Set<BlockSpec>();
    let credits: readonly number[] = members.map(() => this.#rules.slotDrop);
    let owners = this.#ownersOf(credits);
    let decisions = this.#decider(view, owners);
    const top = Math.max(0, ...[...view].map(({ round }) => round));
    for (let round = 1; round <= top; round++) {
      const list = owners;
      const writer = this.#loneWriter(commits);
      const first = list.includes(writer) ? list.indexOf(writer) : Math.floor(round / (2 * window));
      const rotation = list.map((_, rank) => list[(first + rank) % list.length]!);
      const hasRiders = this.#committee.fault.byzantine === 0 && window === 1;
      for (const author of rotation.flatMap((owner) => (hasRiders ? [members.length + owner, owner] : [owner]))) {
        if (owners !== list) break;
        const block = this.#at(view, round, author);
        const decision = decisions(round, author);
        if (decision === "skip") continue;
        const fresh = [...(block === undefined ? [] : this.historyOf(block))].filter(
          (older) => older.hasCommands && !ordered.has(older) && older.round > round - gcDepth,
        );
        if (decision === "undecided") {
          if (block === undefined || fresh.length > 0) return commits;
          continue;
        }
        if (fresh.length === 0) continue;
        for (const older of fresh) ordered.add(older);
        const turn = (older: BlockSpec) => (older.author + round) % members.length;
        fresh.sort((a, b) => a.round - b.round || turn(a) - turn(b) || b.author - a.author);
        const before = commits.at(-1);
        const covering = (before?.covering ?? []).filter(
          (old) => old.round > round - gcDepth && !this.historyOf(block!).has(old),
        );
        credits = this.#count(credits, block!, before?.anchor.round ?? 0);
        const next = this.#ownersOf(credits);
        if (next.join() !== owners.join()) {
          owners = next;
          decisions = this.#decider(view, owners);
        }
        const time = Math.max(before?.time ?? 0, block!.time ?? 0);
        commits.push({ anchor: block!, blocks: fresh, covering: [...covering, block!], time, credits, owners });
      }
    }
    return commits;
  }

  /** Returns the member that made the last two blocks with commands, or -1. */
  #loneWriter(commits: readonly OracleCommit[]): number {
    const [last, before] = commits.flatMap(({ blocks }) => blocks.filter(({ isTick }) => !isTick)).reverse();
    if (this.#committee.fault.byzantine > 0 || before === undefined) return -1;
    return this.#memberOf(last!.author) === this.#memberOf(before.author) ? this.#memberOf(before.author) : -1;
  }

  #memberOf(author: number): number {
    return author % this.#committee.members.length;
  }

  #parentsOf({ round, author, sameRoundVotes, strongParents, weakParents = [], previous }: BlockSpec): BlockSpec[] {
    const names = [...strongParents.map((other) => ({ round: round - 1, author: other })), ...weakParents];
    if (previous > 0) names.push({ round: previous, author: this.#memberOf(author) });
    const rider = this.#committee.members.length + author;
    if (sameRoundVotes.includes(rider)) names.push({ round, author: rider });
    return names.map((name) => this.#blocks.get(name.round * 100 + name.author)!);
  }

  /** Whether `block` is the author's block of this round, or follows it in the author's chain. Riders form no chain. */
  #continues(block: BlockSpec | undefined, round: number, author: number): boolean {
    if (block?.author !== author) return false;
    if (block.round === round) return true;
    const isRider = author !== this.#memberOf(author);
    return !isRider && this.#continues(this.#blocks.get(block.previous * 100 + author), round, author);
  }

  #at(view: ReadonlySet<BlockSpec>, round: number, author: number): BlockSpec | undefined {
    const block = this.#blocks.get(round * 100 + author);
    return block !== undefined && view.has(block) ? block : undefined;
  }

  /**
   * Returns a function that tells for any slot whether it is committed, skipped or still undecided. The function considers only
   * the blocks in `view`, and assumes that the members in `owners` own the slots of all rounds.
   */
  #decider(view: ReadonlySet<BlockSpec>, owners: readonly number[]): (round: number, author: number) => Decision {
    const { stakes, thresholds, window } = this.#committee;
    const wave = 2 * window;
    const known = new Map<number, Decision>();
    const top = Math.max(0, ...[...view].map(({ round }) => round));
    const authorsAt = (round: number) => stakes.flatMap((_, author) => this.#at(view, round, author) ?? []);
    const stakeOf = (blocks: readonly BlockSpec[]) =>
      [...new Set(blocks.map(({ author }) => author))].reduce((sum, author) => sum + stakes[author]!, 0);
    const names = ({ strongParents, previous, author, round }: BlockSpec, other: number) =>
      strongParents.includes(other) || (author === other && previous === round - 1);

    const decide = (round: number, author: number): Decision => {
      const block = this.#at(view, round, author);
      const above = authorsAt(round + 1);
      const open = Array.from({ length: window }, (_, later) => authorsAt(round + 1 + later)).flat();
      const votes = [
        ...open.filter((vote) => this.#parentsOf(vote).some((parent) => this.#continues(parent, round, author))),
        ...authorsAt(round).filter((vote) => vote.sameRoundVotes.includes(author) || vote.author === author),
      ];
      if (block !== undefined && stakeOf(votes) >= thresholds.quorum) return "commit";
      if (window === 1 && stakeOf(above.filter((vote) => !names(vote, author))) >= thresholds.skip) return "skip";
      const member = this.#memberOf(author);
      const isRider = author !== member;
      const own = this.#at(view, round, member);
      if (isRider && own !== undefined && !own.restarted && !own.sameRoundVotes.includes(author)) return "skip";
      if (block === undefined) {
        for (let later = round + 1; later <= top; later++) {
          const next = this.#at(view, later, member);
          if (next === undefined) continue;
          if (next.previous < round && next.recovered !== true && !(isRider && next.restarted)) return "skip";
          break;
        }
      }
      for (let later = round + wave; later <= top; later++) {
        for (let rank = 0; rank < owners.length; rank++) {
          const owner = owners[(Math.floor(later / wave) + rank) % owners.length]!;
          if (later === round + wave && owner === member) continue;
          const decision = of(later, owner);
          if (decision === "skip") continue;
          if (decision === "undecided") return "undecided";
          const history = this.historyOf(this.#at(view, later, owner)!);
          if (window > 1) return block !== undefined && history.has(block) ? "commit" : "skip";
          const linked = above.filter((vote) => history.has(vote) && names(vote, author));
          return stakeOf(linked) >= thresholds.link ? "commit" : "skip";
        }
      }
      return "undecided";
    };
    const of = (round: number, author: number): Decision => {
      const key = round * 100 + author;
      const decision = known.get(key) ?? decide(round, author);
      known.set(key, decision);
      return decision;
    };
    return of;
  }

  #count(credits: readonly number[], anchor: BlockSpec, before: number): readonly number[] {
    const { stakes, thresholds, window } = this.#committee;
    const { gcDepth, slotDrop, slotRegain } = this.#rules;
    const history = [...this.historyOf(anchor)];
    const next = [...credits];
    const lag = 2 * window + 1;
    const ages = Array.from({ length: window }, (_, at) => at + 1);
    const isQuorum = (counts: (member: number) => boolean): boolean =>
      stakes.reduce((sum, stake, member) => sum + (counts(member) ? stake : 0), 0) >= thresholds.quorum;
    for (let round = Math.max(0, before - lag, anchor.round - gcDepth) + 1; round <= anchor.round - lag; round++) {
      const isKnownAfter = (age: number, member: number): boolean => {
        const naming = history
          .filter((vote) => vote.round > round && vote.round <= round + age)
          .filter((vote) => this.#parentsOf(vote).some((parent) => parent.author === member && parent.round >= round));
        const made = history.some((block) => block.round === round && block.author === member);
        return made && isQuorum((voter) => naming.some(({ author }) => author === voter));
      };
      const usual = ages.find((age) => isQuorum((member) => isKnownAfter(age, member))) ?? window;
      for (const member of stakes.keys()) {
        const credit = next[member]!;
        if (isKnownAfter(Math.min(window, usual + Math.ceil(window / 4)), member))
          next[member] = credit === -1 ? slotDrop : Math.min(slotDrop, credit + 1);
        else next[member] = credit === 1 ? -slotRegain : Math.max(-slotRegain, credit - 1);
      }
    }
    return next;
  }

  #ownersOf(credits: readonly number[]): number[] {
    const { stakes, thresholds } = this.#committee;
    const owners = credits.flatMap((credit, member) => (credit > 0 ? member : []));
    const stake = () => owners.reduce((sum, member) => sum + stakes[member]!, 0);
    while (stake() < activeStakeMin(thresholds)) {
      const rest = [...credits.keys()].filter((member) => !owners.includes(member));
      owners.push(rest.reduce((best, member) => (credits[member]! > credits[best]! ? member : best)));
    }
    return owners.sort((a, b) => a - b);
  }
}
