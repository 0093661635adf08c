import { describe, expect, it } from "vitest";
import { Dag } from "../src/dag/dag.ts";
import { Pacemaker } from "../src/propose/pacemaker.ts";
import { committeeOf } from "./committee.ts";

const INPUTS = {
  ownRound: 0,
  roundMin: 0,
  isWriting: false,
  undecidedRound: 1,
  stalledRound: 1,
  commands: 1,
  isTicking: false,
  isNeeded: true,
  hasLoneWriter: false,
  unordered: [],
};

it("a member makes no block after a snapshot until the block can have a parent quorum", () => {
  const committee = committeeOf(3, 1);
  const dag = new Dag(committee);
  const pacemaker = new Pacemaker(committee, 0, dag);
  expect(pacemaker.next(0, INPUTS)).toBe(1);
  dag.restart(172);
  expect(pacemaker.next(0, { ...INPUTS, ownRound: 138, undecidedRound: 196 })).toBe(0);
});

describe("the wait for clients", () => {
  const NEEDED = { ...INPUTS, commands: 0 };

  /**
   * Creates the pacemaker of one member, which decides when that member makes its next block, and returns a function that
   * simulates one cycle of its clients. In a cycle, `committed` commands of this member are committed, and the clients send as
   * many new commands `returnMs` later. The function returns whether the pacemaker held back the next block to wait for those new
   * commands.
   */
  function startMember(): (committed: number, returnMs: number) => boolean {
    const committee = committeeOf(3, 1);
    const pacemaker = new Pacemaker(committee, 0, new Dag(committee));
    let now = 0;
    return (committed, returnMs) => {
      now += 100;
      pacemaker.committed(committed, now);
      const hasWaited = pacemaker.next(now, NEEDED) === 0;
      expect(pacemaker.next(now + returnMs, { ...NEEDED, commands: committed })).toBe(1);
      return hasWaited;
    };
  }

  it("ends for a client that does not return in time, and begins again when it does", () => {
    const waits = startMember();
    const waitsAfter = (commits: number, returnMs: number): boolean =>
      Array.from({ length: commits }, () => waits(1, returnMs)).at(-1)!;
    expect(waitsAfter(50, 0.5)).toBe(true);
    expect(waitsAfter(10, 20)).toBe(false);
    expect(waitsAfter(30, 0.5)).toBe(true);
  });

  it("stays after a commit of many commands, because their clients gain from a shared round", () => {
    const waits = startMember();
    for (let commit = 0; commit < 50; commit++) expect(waits(20, 20)).toBe(true);
  });
});
