// DAG files: a block graph as text. docs/reference/dag-files.md describes the notation.
import { type AuthorIndex, type Committee, createCommittee, defaultCrash, type Round } from "@quorate/core";
import type { Rules } from "@quorate/engine";
import { type EngineCommit, graphOf, memberOf, riderOf, type SlotState } from "@quorate/engine/internals";
import { type BlockName, type BlockSpec, DagLog } from "./dag-log.ts";

export interface DagFile {
  readonly committee: Committee;
  readonly rules: Partial<Rules>;
  /** The blocks of the graph, with parents before their children. */
  readonly blocks: readonly BlockSpec[];
  /** The expected log, as `printLog` prints it. */
  readonly expected: string | undefined;
}

export class DagFileError extends Error {
  override readonly name: string = "DagFileError";
  readonly code = "dag-file";
}

export interface SlotAnswer {
  /**
   * The name of the slot, which consists of its owner and its round. The slot's block has the same name, but need not exist in
   * the DAG file.
   */
  readonly slot: string;
  readonly state: SlotState;
  readonly because: string;
}

export interface DagAnswer {
  readonly slots: readonly SlotAnswer[];
  readonly log: string;
}

const RULES = ["gcDepth", "weakDepth", "slotDrop", "slotRegain"] as const satisfies readonly (keyof Rules)[];
const ROUND_MAX = 10_000;

export function parseDagFile(text: string): DagFile {
  let names: string[] = [];
  let stakes: number[] = [];
  let crash: number | undefined;
  let expected: string | undefined;
  const rules: Partial<Record<keyof Rules, number>> = {};
  const blocks: string[] = [];
  for (const line of text.split(/[\n|]/).map((each) => each.replace(/#.*/, "").trim())) {
    const [word = "", ...rest] = line.split(/\s+/);
    if (word === "members") {
      names = rest.map((member) => member.replace(/=.*/, ""));
      stakes = rest.map((member) => (member.includes("=") ? numberIn(member, line) : 1));
    } else if (word === "crash") crash = numberIn(line, line);
    else if (word === "expect") expected = rest.join(" ");
    else if (RULES.includes(word as (typeof RULES)[number])) rules[word as keyof Rules] = numberIn(line, line);
    else if (line !== "") blocks.push(line);
  }
  if (names.length === 0) throw new DagFileError("the line `members` is missing");
  const committee = createCommittee({
    members: names.map((name, at) => ({ name, stake: stakes[at]!, publicKey: new Uint8Array(0) })),
    fault: {
      crash:
        crash ??
        defaultCrash(
          stakes.reduce((sum, stake) => sum + stake, 0),
          0,
        ),
      byzantine: 0,
    },
  });
  const parsed = parseBlocks(blocks.join("|"), names);
  checkParents(parsed, committee);
  checkRiders(parsed, committee);
  return { committee, rules, blocks: parsed, expected };
}

/**
 * Parses a list of blocks in the notation of DAG files, separated by `|`. For example, `C3*: A2 B2 +A3` is the block of member C
 * in round 3. The `*` means that it has commands, A2 and B2 are its parents, and `+A3` is a vote for the block A3 of the same
 * round. The author's previous block is always a parent, even if it is not listed. `C3'` is the rider of C in round 3, and `C3!`
 * has the flag `restarted`.
 */
export function parseBlocks(text: string, names: readonly string[]): readonly BlockSpec[] {
  const known = new Set<string>();
  const last = new Map<AuthorIndex, Round>();
  const find = (name: string, line: string): BlockName => {
    const [, author = "", round = "", mark] = /^([A-Za-z]+)(\d+)(')?$/.exec(name) ?? [];
    const member = names.indexOf(author);
    if (member < 0 || Number(round) < 1 || Number(round) > ROUND_MAX)
      throw new DagFileError(`${line}: ${name} is not a block of a member`);
    return { author: mark === undefined ? member : riderOf(member, names.length), round: Number(round) };
  };
  return text.split("|").map((part) => {
    const line = part.trim();
    const [head = "", ...words] = line.split(/[:\s]+/).filter((word) => word !== "");
    const name = head.replace(/[*!]$/, "");
    const { author, round } = find(name, line);
    const member = memberOf(author, names.length);
    const previous = author === member ? (last.get(member) ?? 0) : round - 1;
    if (author !== member && !known.has(`${names[member]}${previous}`))
      throw new DagFileError(`${line}: a rider needs a block of its member in the round before`);
    if (known.has(name) && author !== member)
      throw new DagFileError(`${line}: the member has a rider in round ${round} already`);
    if (previous >= round) throw new DagFileError(`${line}: the author has a block of round ${previous} already`);
    const missing = words.find((word) => !known.has(word.replace("+", "")));
    if (missing !== undefined)
      throw new DagFileError(`${line}: there is no block ${missing.replace("+", "")} before it`);
    last.set(author, round);
    known.add(name);
    const votes = words.filter((word) => word.startsWith("+")).map((word) => find(word.slice(1), line));
    const parents = words.filter((word) => !word.startsWith("+")).map((word) => find(word, line));
    if (votes.some((vote) => vote.round !== round) || parents.some((parent) => parent.round >= round))
      throw new DagFileError(`${line}: votes are for blocks of the same round, and parents are older`);
    return {
      author,
      round,
      strongParents: parents.filter((parent) => parent.round === round - 1).map((parent) => parent.author),
      sameRoundVotes: votes.map((vote) => vote.author),
      weakParents: parents.filter((parent) => parent.round < round - 1 && parent.author !== member),
      hasCommands: head.endsWith("*") || author !== member,
      restarted: head.endsWith("!"),
      previous,
    };
  });
}

/** Applies the commit rules to the block graph of a DAG file. Returns the decision on each slot, and the resulting log. */
export function decideDag({ blocks, committee, rules }: DagFile): DagAnswer {
  const replica = new DagLog(committee, rules);
  for (const block of blocks) replica.add(block);
  replica.advance();
  const { dag, committer } = replica;
  const answer = (name: BlockName, state: SlotState, votes?: number): SlotAnswer => ({
    slot: nameOf(name, committee),
    state,
    because: reasonOf(state, votes, committee),
  });
  const slots = graphOf(committee, dag, committer, 1).flatMap(({ blocks: made, riders, round, slots: states }) =>
    committer.slots
      .of(round)
      .flatMap((author) => [
        ...riders
          .filter((rider) => rider.author === author)
          .map(({ slot, votes }) => answer({ author: riderOf(author, dag.members), round }, slot!, votes)),
        answer({ author, round }, states[author]!, made[author]?.votes),
      ]),
  );
  return { slots, log: printLog(replica.commits, committee) };
}

/** Commits as text: `1:B1[A1 B1]` is commit 1 with the anchor B1, which orders A1 and B1. */
export function printLog(commits: readonly EngineCommit[], committee: Committee): string {
  const print = ({ blocks, index, point }: EngineCommit): string =>
    `${index}:${nameOf(point, committee)}[${blocks.map((block) => nameOf(block, committee)).join(" ")}]`;
  return commits.length === 0 ? "nothing" : commits.map(print).join(" ");
}

function nameOf({ author, round }: BlockName, { members }: Committee): string {
  return `${members[memberOf(author, members.length)]!.name}${round}${author < members.length ? "" : "'"}`;
}

function reasonOf(state: SlotState, votes: number | undefined, { thresholds: { quorum } }: Committee): string {
  switch (state) {
    case "direct":
      return `votes of stake ${votes}, and ${quorum} commit it`;
    case "indirect":
      return "a later committed block has enough votes for it in its history";
    case "empty":
      return "it has no commands, and all older commands are ordered";
    case "skipped":
      return "too few votes for it are possible, or its author left the round out";
    case "open":
      return votes === undefined ? "the block is missing" : `votes of stake ${votes}, and ${quorum} commit it`;
  }
}

/**
 * Throws if a block breaks one of two rules, for which all members would refuse it:
 *
 * - Its parents in the previous round must be a quorum.
 * - If the author's block of the previous round voted for other blocks of that round, these must be among its parents.
 */
function checkParents(blocks: readonly BlockSpec[], committee: Committee): void {
  const { stakes, thresholds } = committee;
  for (const block of blocks) {
    const { previous, round, strongParents } = block;
    const author = memberOf(block.author, stakes.length);
    const parents = new Set(previous === round - 1 ? [author, ...strongParents] : strongParents);
    const stake = [...parents].reduce((sum, member) => sum + (stakes[member] ?? 0), 0);
    const name = nameOf(block, committee);
    if (round > 1 && stake < thresholds.quorum)
      throw new DagFileError(
        `${name}: its parents of round ${round - 1} hold stake ${stake}, and the parent quorum is ${thresholds.quorum}`,
      );
    const before = blocks.find((other) => other.author === author && other.round === round - 1);
    const broken = before?.sameRoundVotes.find((member) => !parents.has(member));
    if (broken !== undefined)
      throw new DagFileError(
        `${name}: ${nameOf({ author, round: round - 1 }, committee)} votes for ${nameOf({ author: broken, round: round - 1 }, committee)}, which must be a parent`,
      );
  }
}

/** Throws if the block that follows a rider contradicts it, which no member would do. */
function checkRiders(blocks: readonly BlockSpec[], committee: Committee): void {
  const members = committee.members.length;
  for (const rider of blocks.filter(({ author }) => author >= members)) {
    const next = blocks.find(({ author, round }) => author === memberOf(rider.author, members) && round >= rider.round);
    if (next === undefined || next.restarted === true) continue;
    if (next.round > rider.round || next.hasCommands || !next.sameRoundVotes.includes(rider.author))
      throw new DagFileError(
        `${nameOf(next, committee)}: it must vote for ${nameOf(rider, committee)} and have no commands, or have the mark ! of a restart`,
      );
  }
}

function numberIn(text: string, line: string): number {
  const value = Number(/\d+$/.exec(text)?.[0]);
  if (Number.isSafeInteger(value)) return value;
  throw new DagFileError(`${line}: a number is missing at the end`);
}
