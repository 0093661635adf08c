// The events of one epoch, as the text that replay/driver.ml reads. A list is its length, followed by its elements.
import { createHash } from "node:crypto";
import { type AuthorIndex, activeStakeMin, type BlockRef, type Committee, type Round } from "@quorate/core";
import type { Rules } from "@quorate/engine";
import type { Block, CommitPoint, EngineCommit } from "@quorate/engine/internals";
import { hasMember, type Mask } from "../../packages/engine/src/dag/mask.ts";

type Word = string | number | boolean;

export const list = (items: readonly Word[], separator = " "): string => [items.length, ...items].join(separator);
const nameOf = ({ author, round }: BlockRef): string => `${author}:${round}`;

export const printCommit = ({ blocks, point }: EngineCommit): string =>
  [nameOf(point), blocks.map(nameOf), point.covering.map(nameOf), point.time, point.credits, point.writers].join("|");

/** The hashes of the blocks whose bytes the engine has released. */
export const releasedHashes = new WeakMap<Block, string>();

export const hashOf = (block: Block): string =>
  block.bytes === undefined ? releasedHashes.get(block)! : createHash("sha256").update(block.content).digest("base64");

function printBlock(block: Block, members: number, id: number): string {
  const authorsIn = (mask: Mask) => list([...Array(2 * members).keys()].filter((author) => hasMember(mask, author)));
  const weakParents: string[] = [];
  block.forEachWeakParent(members, (round, author) => weakParents.push(nameOf({ author, round })));
  const { commands, previous, recovered, restarted, sameRoundVotes, strongParents, tick, time } = block;
  const references = [authorsIn(strongParents), authorsIn(sameRoundVotes), list(weakParents)];
  return [nameOf(block), ...references, previous, recovered, restarted, commands > 0, tick, time, id].join(" ");
}

/** One process of a member, within one epoch. */
export class Process {
  readonly trace: Trace;
  readonly member: AuthorIndex;

  constructor(trace: Trace, member: AuthorIndex) {
    this.trace = trace;
    this.member = member;
  }

  /** Appends an event to the trace, and returns its position. */
  emit(...words: readonly Word[]): number {
    return this.trace.moments.push(this.#eventsOf(words)) - 1;
  }

  /** Inserts an event directly after the one at this position. */
  emitAfter(position: number, ...words: readonly Word[]): void {
    this.trace.moments[position]!.push(...this.#eventsOf(words));
  }

  #eventsOf(words: readonly Word[]): Trace["moments"][number] {
    return this.trace.deceived.has(this.member) ? [] : [{ process: this, words }];
  }
}

export class Trace {
  readonly committee: Committee;
  readonly #rules: Rules;
  /** The commit point at which the epoch begins. */
  readonly origin: CommitPoint;
  /** The Byzantine members. Their events are not printed. */
  readonly bad: readonly AuthorIndex[];
  /** The members to which a scenario has given a forged state in crash mode. Their later events are not printed. */
  readonly deceived = new Set<AuthorIndex>();
  readonly moments: { readonly process: Process; readonly words: readonly Word[] }[][] = [];
  /** The position at which each answer to a recovery was last sent, by its sender, its receiver and its round. */
  readonly answers = new Map<`${AuthorIndex} ${AuthorIndex} ${Round}`, number>();
  /** The ids of the proposals, by their digests. */
  readonly proposals = new Map<string, number>();
  readonly #ids = new Map<string, number>();
  readonly #blocks: string[] = [];

  constructor(committee: Committee, rules: Rules, origin: CommitPoint, bad: readonly AuthorIndex[] = []) {
    this.committee = committee;
    this.#rules = rules;
    this.origin = origin;
    this.bad = bad;
  }

  /** Returns the number by which events name a block. Blocks have the same id if they have the same content. */
  idOf(block: Block): number {
    const hash = hashOf(block);
    if (!this.#ids.has(hash)) {
      const id = this.#blocks.length;
      this.#ids.set(hash, id);
      this.#blocks.push(printBlock(block, this.committee.members.length, id));
    }
    return this.#ids.get(hash)!;
  }

  /** `isGiven` says that the graph was generated, so that the trace has no actions of members. */
  print({ isGiven }: { readonly isGiven: boolean }): string {
    const { stakes, thresholds, window } = this.committee;
    const { byzantine, link, quorum, readQuorum, skip } = thresholds;
    const { gcDepth, slotDrop, slotRegain } = this.#rules;
    const events = this.moments.flat().filter(({ process }) => !this.bad.includes(process.member));
    const processes = [...new Set(events.map(({ process }) => process))];
    const lines = events.map(({ process, words }) => [processes.indexOf(process), ...words].join(" "));
    return [
      [list(stakes), byzantine, quorum, skip, link, readQuorum, activeStakeMin(thresholds)].join(" "),
      [window, gcDepth, slotDrop, slotRegain, this.origin.time, list(this.bad), isGiven].join(" "),
      list(this.#blocks, "\n"),
      list(processes.map(({ member }) => member)),
      list(lines, "\n"),
    ].join("\n");
  }
}
