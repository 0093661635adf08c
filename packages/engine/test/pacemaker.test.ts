import { expect, it } from "vitest";
import { Dag } from "../src/dag/dag.ts";
import { Pacemaker } from "../src/propose/pacemaker.ts";
import { committeeOf } from "./committee.ts";

it("a member makes no block after a snapshot until the block can have a parent quorum", () => {
  const committee = committeeOf(3, 1);
  const dag = new Dag(committee);
  const pacemaker = new Pacemaker(committee, 0, dag);
  const inputs = {
    ownRound: 0,
    roundMin: 0,
    isWriting: false,
    undecidedRound: 1,
    commands: 1,
    isTicking: false,
    isNeeded: true,
  };
  expect(pacemaker.next(0, inputs)).toBe(1);
  dag.restart(172);
  expect(pacemaker.next(0, { ...inputs, ownRound: 138, undecidedRound: 196 })).toBe(0);
});
