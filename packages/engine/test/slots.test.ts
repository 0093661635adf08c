import { type BlockSpec, DagLog, parseBlocks } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import type { Rules } from "../src/options.ts";
import { ownersOf } from "../src/order/slots.ts";
import { committeeOf, LETTERS } from "./committee.ts";

const name = ({ author, round }: { readonly author: number; readonly round: number }) => `${"ABCDE"[author]}${round}`;

function blockLogOf(blocks: readonly BlockSpec[], rules: Partial<Rules>): DagLog {
  const replica = new DagLog(committeeOf(3, 1), rules);
  for (const block of blocks) replica.add(block);
  replica.advance();
  return replica;
}

it.each([
  ["members with a positive credit", [8, 8, -128, -5, -128], [1, 1, 1, 1, 1], 3, [0, 1, 3]],
  ["then the first of those with equal credits", [8, -128, -128, -128, -128], [1, 1, 1, 1, 1], 3, [0, 1, 2]],
  ["then the one with the highest credit", [-9, -9, -9, 8], [1, 1, 1, 1], 2, [0, 3]],
  ["members with enough stake together", [-128, 8, 8, 8, -7], [3, 1, 1, 1, 1], 4, [1, 2, 3, 4]],
])("slots belong to %s", (_, credits, stakes, stakeMin, owners) => {
  expect(ownersOf(credits, stakes, stakeMin)).toEqual(owners);
});

it("a member that is away loses its slots after 8 counted rounds, and has them back after 128", () => {
  const blocks: BlockSpec[] = [];
  let last = 0;
  for (let round = 1; round <= 200; round++) {
    const isHere = (member: number, at: number) => at > 0 && (member !== 2 || at <= 20 || at > 60);
    for (const author of [0, 1, 2]) {
      if (!isHere(author, round)) continue;
      const strongParents = [0, 1, 2].filter((member) => isHere(member, round - 1));
      const previous = author === 2 ? last : round - 1;
      blocks.push({ author, round, strongParents, sameRoundVotes: [], hasCommands: true, previous });
      if (author === 2) last = round;
    }
  }
  const { commits } = blockLogOf(blocks, {});
  expect(commits.filter(({ point }) => point.ownersChanged).map(({ point }) => name(point))).toEqual(["A31", "B191"]);
});

describe("the lone writer", () => {
  /** A writes in two complete rounds. By the rotation, its slot is the last one of round 3. */
  const opening = "A1* | B1 | C1 | A2*: A1 B1 C1 | B2: A1 B1 C1 | C2: A1 B1 C1";
  const anchorsOf = (text: string, change = (block: BlockSpec) => block): string =>
    blockLogOf(parseBlocks(text, LETTERS).map(change), {})
      .commits.map(({ point }) => name(point))
      .join(" ");
  const third = "A3*: A2 B2 C2 | B3: A2 B2 C2 +A3";

  it("commits with the votes of a quorum, without a block of the other member", () => {
    expect(anchorsOf(`${opening} | ${third}`)).toBe("A1 A2 A3");
  });

  it("loses the first slot if another member has commands, but not if it has a tick", () => {
    const text = `${opening.replace("B2:", "B2*:")} | ${third}`;
    expect(anchorsOf(text)).toBe("A1 B2 A2");
    expect(anchorsOf(text, (block) => ({ ...block, isTick: block.author === 1 }))).toBe("A1 B2 A2 A3");
  });

  it("does not get the first slot in Byzantine mode", () => {
    const replica = new DagLog(committeeOf(4, 0, 1));
    const all = [0, 1, 2, 3];
    for (const round of [1, 2, 3, 4])
      for (const author of all)
        replica.add({
          author,
          round,
          strongParents: round > 1 ? all : [],
          sameRoundVotes: [],
          hasCommands: author === 0 || round === 3,
          previous: round - 1,
        });
    replica.advance();
    expect(replica.commits.map(({ point }) => name(point)).join(" ")).toBe("A1 A2 B3 C3 D3 A3");
  });

  it.each([3, 5])("delays a write of one of %i members by at most two rounds if it stops", (size) => {
    const all = Array.from({ length: size }, (_, member) => member);
    /** Member 0 stops before `round`, in which `next` writes. Returns the round that commits that write. */
    const committedIn = (round: number, next: number, isTick: boolean): number => {
      const replica = new DagLog(committeeOf(size, size >> 1));
      const present = (at: number) => all.filter((member) => at > 0 && (member > 0 || at < round));
      for (let at = 1; at < round + 10; at++) {
        for (const author of present(at))
          replica.add({
            author,
            round: at,
            strongParents: present(at - 1),
            sameRoundVotes: [],
            hasCommands: author === 0 || (author === next && at === round),
            isTick,
            previous: at - 1,
          });
        replica.advance();
        if (replica.committer.point.round >= round) return at;
      }
      throw new Error("the write is not committed");
    };
    for (let round = 3; round < 3 + 2 * size; round++)
      for (const next of all.slice(1))
        expect(committedIn(round, next, false), `round ${round}`).toBeLessThanOrEqual(
          committedIn(round, next, true) + 2,
        );
  });
});

describe("after a change of owners", () => {
  const dag = `A1* | C1* | A2*: A1 C1 | C2*: C1 A1 | A3*: A2 C2 | C3*: C2 A2 | A4*: A3 C3 | C4*: C3 A3
    | A5*: A4 C4 | B5*: C4 A4 | C5*: C4 A4 | A6*: A5 B5 | B6*: B5 C5 | C6*: C5 B5
    | A7*: A6 C6 B6 | B7*: B6 C6 | C7*: B6 C6 | A8*: A7 B7 C7 | C8*: B7 C7`;

  it.each([
    ["without a later block", dag],
    ["with it", `${dag} | B8*: A7 B7`],
  ])("earlier decisions are worked out again, %s", (_, text) => {
    const { commits } = blockLogOf(parseBlocks(text, LETTERS), { slotDrop: 1, slotRegain: 3 });
    expect(commits.map(({ point }) => name(point) + (point.ownersChanged ? "!" : "")).join(" ")).toBe(
      "A1 C1 C2 A2 C3 A3 C4! C5 C6",
    );
  });
});

it("a decision is discarded if new owners give its slot another anchor", () => {
  const text = `C1* | B1* | C2*: B1 C1 | B2*: B1 C1 | C3*: B2 C2 | B3*: B2 C2
    | B4*: B3 C3 | C4*: B3 C3 | A5*: B4 C4 | C5*: B4 C4 | B5*: B4 C4 | C6*: B5 C5
    | B6*: A5 B5 | A6*: A5 B5 | A7*: A6 C6 | B7*: A6 B6 | B8*: A7 B7 | C8*: A7 B7`;
  const { commits } = blockLogOf(parseBlocks(text, LETTERS), { slotDrop: 1, slotRegain: 3 });
  expect(commits.map(({ point }) => name(point) + (point.ownersChanged ? "!" : "")).join(" ")).toBe(
    "B1 C1 B2 C2 B3 C3 C4! B5",
  );
});

it("rounds below the horizon do not count: replicas may hold different blocks there", () => {
  const range = (from: number, to: number, line: (round: number) => string) =>
    Array.from({ length: to - from + 1 }, (_, at) => line(from + at)).join(" | ");
  const full = (event: string) => (round: number) =>
    ["A", "B", "C"]
      .map((author) => `${author}${round}${event}${round > 1 ? `: A${round - 1} B${round - 1} C${round - 1}` : ""}`)
      .join(" | ");
  const without = (round: number) =>
    `B${round}: A${round - 1} B${round - 1} | A${round}: A${round - 1} B${round - 1} +B${round} | C${round}: A${round - 1} B${round - 1} C${round - 1}`;
  const text = `${range(1, 5, full(""))} | A6: A5 B5 | B6: B5 C5 | C6: A5 B5 C5 | ${range(7, 14, without)}
    | ${range(15, 16, full(""))} | ${full("*")(17)} | ${full("")(18)}`;
  const blocks = parseBlocks(text, LETTERS);
  const partial = blocks.filter(({ author, round }) => author !== 2 || round < 6 || round > 9);
  for (const held of [blocks, partial])
    expect(blockLogOf(held, { gcDepth: 4, slotDrop: 1, slotRegain: 30 }).commits[0]!.point.credits).toEqual([1, 1, 1]);
});

it("a restore does not wait for an anchor that a change of the owners has put at the horizon", () => {
  const all = [0, 1, 2, 3, 4];
  const parentsOf = (round: number, author: number): readonly number[] => {
    if (round === 1) return [];
    if (round > 4) return all;
    // C, D and E hear only each other, so the history of C4 lacks the anchor A1.
    return author < 2 ? [0, 1, 2] : [2, 3, 4];
  };
  const blocks = [1, 2, 3, 4, 5, 6, 7, 8].flatMap((round) =>
    all.map((author) => ({
      author,
      round,
      previous: round - 1,
      strongParents: parentsOf(round, author),
      sameRoundVotes: [],
      hasCommands: ["A1", "C4", "C6"].includes(name({ author, round })),
    })),
  );
  const start = () => new DagLog(committeeOf(5, 2), { gcDepth: 4, weakDepth: 2, slotDrop: 1 });
  const whole = start();
  const restored = start();
  for (const block of blocks) whole.add(block);
  whole.advance();
  const { point } = whole.commits[1]!;
  restored.committer.restore(point);
  expect([point.covering.map(name), restored.committer.horizon]).toEqual([["A1", "C4"], 1]);

  for (const block of blocks) if (block.round > restored.committer.horizon) restored.add(block);
  restored.advance();
  expect(restored.commits.map((commit) => commit.point)).toEqual([whole.commits[2]!.point]);
});
