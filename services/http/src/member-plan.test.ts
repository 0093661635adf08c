import type { MemberChange } from "@quorate/client/api";
import { defaultCrash, firstEpoch, totalStake } from "@quorate/core";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { planChange, type Situation, stageOf } from "./member-plan.ts";

/**
 * Returns the input for planning a change of the members: a cluster in crash mode whose members r0, r1, … have these stakes.
 * `failed` lists the indexes of the members that have failed.
 */
function situation(stakes: readonly number[], ...failed: readonly number[]): Situation {
  const members = stakes.map((stake, at) => ({ name: `r${at}`, stake, publicKey: Uint8Array.of(at) }));
  const fault = { byzantine: 0, crash: defaultCrash(totalStake(stakes), 0) };
  return { ...firstEpoch({ members, fault }), failed: new Set(failed) };
}

const equal = (count: number): readonly number[] => Array.from({ length: count }, () => 1);

describe("the plan of a change", () => {
  it.each<[string, Situation, MemberChange, readonly number[], readonly string[]]>([
    [
      "replace a dead member of three",
      situation(equal(3), 2),
      { kind: "replace", name: "r2" },
      [0, 0, 1],
      ["needs-all"],
    ],
    ["add a second member", situation([1]), { kind: "add", name: "x" }, [0, 0, 0], ["two-members"]],
    ["add a fifth member", situation(equal(4)), { kind: "add", name: "x" }, [1, 1, 2], []],
    ["remove one of four", situation(equal(4)), { kind: "remove", name: "r0" }, [1, 1, 1], []],
    ["remove one of five", situation(equal(5)), { kind: "remove", name: "r0" }, [2, 1, 1], ["lowers-tolerance"]],
    [
      "remove a live member while another is down",
      situation(equal(3), 2),
      { kind: "remove", name: "r0" },
      [0, -1, -1],
      ["loses-quorum", "needs-all", "two-members"],
    ],
    [
      "give the stake of a quorum to a dead member",
      situation(equal(5), 4),
      { kind: "set", name: "r4", stake: 9 },
      [1, -1, -1],
      ["loses-quorum"],
    ],
    [
      "replace one of two dead members",
      situation(equal(3), 1, 2),
      { kind: "replace", name: "r2" },
      [-1, -1, 0],
      ["no-quorum"],
    ],
  ])("to %s has the expected failures left and remarks", (_, now, change, left, remarks) => {
    const { after, before, during, notes, risks } = planChange(now, change);
    expect([before, during, after].map(({ failuresLeft }) => failuresLeft)).toEqual(left);
    expect([...risks, ...notes].map(({ kind }) => kind)).toEqual(remarks);
  });

  it.each<[MemberChange, string]>([
    [{ kind: "remove", name: "x" }, "there is no member x; the members are r0"],
    [{ kind: "remove", name: "r0" }, "the last member cannot be removed"],
    [{ kind: "add", name: "r0" }, "r0 is a member already"],
    [{ kind: "add", name: "x", stake: 2 ** 50 }, "stake"],
  ])("%j is refused with %j", (change, message) => {
    expect(() => planChange(situation([1]), change)).toThrow(message);
  });

  it("names stakes only if they differ", () => {
    expect(stageOf(situation([2, 2, 2])).quorum).toEqual({ unit: "members", needed: 2, of: 3 });
    expect(stageOf(situation([2, 1, 1])).quorum).toEqual({ unit: "stake", needed: 3, of: 4 });
  });

  it("counts the failures that every choice of working members survives", async () => {
    const member = fc.record({ stake: fc.integer({ min: 1, max: 5 }), isFailed: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(member, { minLength: 1, maxLength: 6 }), (members) => {
        const stakes = members.map(({ stake }) => stake);
        const working = members.filter(({ isFailed }) => !isFailed).map(({ stake }) => stake);
        const choices = Array.from({ length: 2 ** working.length }, (_, bits) =>
          working.filter((_, at) => bits & (1 << at)),
        );
        const fatal = choices.filter((left) => 2 * left.reduce((sum, stake) => sum + stake, 0) <= totalStake(stakes));
        const now = situation(stakes, ...members.flatMap(({ isFailed }, at) => (isFailed ? at : [])));
        expect(stageOf(now).failuresLeft).toBe(Math.min(...fatal.map((left) => working.length - left.length)) - 1);
      }),
    );
  });
});
