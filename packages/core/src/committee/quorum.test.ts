// Compares thresholds with worked examples, and with a model that checks every set of members.
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { InvariantError } from "../invariant.ts";
import {
  activeStakeMin,
  assertThresholds,
  ConfigurationError,
  defaultCrash,
  honestStake,
  STAKE_TOTAL_MAX,
  type Thresholds,
  thresholdInvariants,
  thresholds,
} from "./quorum.ts";

const ones = (count: number) => Array.from({ length: count }, () => 1);

describe("thresholds", () => {
  it.each([
    // n, f, c, quorum, overlap, skip, link
    [1, 0, 0, 1, 1, 1, 1],
    [3, 0, 1, 2, 2, 3, 1],
    [4, 0, 1, 3, 2, 3, 2],
    [5, 0, 2, 3, 3, 5, 1],
    [5, 0, 1, 4, 2, 3, 3],
    [4, 1, 0, 3, 3, 3, 2],
    [6, 1, 1, 4, 4, 5, 2],
    [7, 1, 1, 5, 4, 5, 3],
    [7, 2, 0, 5, 5, 5, 3],
    [20, 0, 9, 11, 10, 19, 2],
  ])("of n = %i, f = %i, c = %i: quorum %i, overlap %i, skip %i, link %i", (total, byzantine, crash, ...amounts) => {
    const { link, readQuorum, quorum, skip, ...rest } = thresholds(ones(total), { crash, byzantine });
    expect([quorum, readQuorum, skip, link]).toEqual(amounts);
    expect(rest).toEqual({ total, crash, byzantine });
  });

  it("default to the largest crash bound that fits beside the Byzantine bound", () => {
    expect([1, 2, 3, 4, 5, 6, 7].map((n) => defaultCrash(n, 0))).toEqual([0, 0, 1, 1, 2, 2, 3]);
    expect([3, 4, 5, 6, 7, 8, 9].map((n) => defaultCrash(n, 1))).toEqual([0, 0, 0, 1, 1, 2, 2]);
  });

  it("determine the stake of clients and of slot owners", () => {
    const hybrid = thresholds(ones(7), { crash: 1, byzantine: 1 });
    expect([honestStake(hybrid), activeStakeMin(hybrid)]).toEqual([2, 3]);
  });
});

/**
 * Checks by brute force that the quorum thresholds `amounts` are safe for members with these stakes, and returns the violations.
 * It tries all sets of members, as bit masks.
 *
 * The check uses a simple model of the protocol: members vote for a block or blame it, and a later anchor sees the votes and
 * blames of a quorum. A block counts only if a quorum has signed it.
 */
function findViolations(stakes: readonly number[], amounts: Thresholds): readonly string[] {
  const { byzantine, crash, link, readQuorum, quorum, skip } = amounts;
  const all = 2 ** stakes.length - 1;
  const stakeOf = Array.from({ length: all + 1 }, (_, set) =>
    stakes.reduce((sum, stake, member) => sum + ((set >> member) & 1) * stake, 0),
  );
  const sets = [...stakeOf.keys()];
  const quorums = sets.filter((set) => stakeOf[set]! >= quorum);
  const violations = new Set<string>();
  const must = (holds: boolean, text: string) => void (holds || violations.add(text));
  for (const faulty of sets.filter((set) => stakeOf[set]! <= byzantine)) {
    for (const one of quorums) {
      for (const other of quorums) must((one & other & ~faulty) !== 0, "two equivocating blocks can count");
      for (const replies of sets.filter((set) => stakeOf[set]! >= readQuorum))
        must((one & replies & ~faulty) !== 0, "a read can miss an acknowledged write");
    }
    for (const down of sets.filter((set) => stakeOf[set]! <= crash)) {
      const left = stakeOf[all & ~faulty & ~down]!;
      must(left >= quorum, "the remaining members are no quorum");
      must(left >= readQuorum, "the remaining members cannot answer a read");
    }
  }
  for (const votes of sets) {
    const seen = quorums.map((next) => stakeOf[votes & next]!);
    if (stakeOf[votes]! >= quorum) must(Math.min(...seen) >= link, "an anchor can miss a committed block");
    if (stakeOf[all & ~votes]! >= skip) must(stakeOf[votes]! < link, "a skipped slot can be linked");
  }
  return [...violations];
}

describe("the model of all sets of members", () => {
  const stakesArb = fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 5 });
  const committeeArb = fc.tuple(stakesArb, fc.nat(20), fc.nat(20)).map(([stakes, f, c]) => {
    const total = stakes.reduce((sum, stake) => sum + stake, 0);
    const byzantine = f % (Math.floor((total - 1) / 3) + 1);
    return { stakes, amounts: thresholds(stakes, { byzantine, crash: c % (defaultCrash(total, byzantine) + 1) }) };
  });

  it("finds no violation with random stakes", async () => {
    await fc.assert(
      fc.property(committeeArb, ({ amounts, stakes }) => {
        expect(findViolations(stakes, amounts)).toEqual([]);
      }),
      { numRuns: scaled({ small: 50, all: 500 }) },
    );
  });

  it("finds no violation in changed thresholds that satisfy all invariants, and finds some in others", async () => {
    let valid = 0;
    let invalid = 0;
    const changeArb = fc.tuple(fc.constantFrom("quorum", "readQuorum", "skip", "link"), fc.constantFrom(-2, -1, 1, 2));
    await fc.assert(
      fc.property(committeeArb, changeArb, ({ amounts, stakes }, [name, by]) => {
        const changed = { ...amounts, [name]: amounts[name as "quorum"] + by };
        const violations = findViolations(stakes, changed);
        if (thresholdInvariants(changed).every(({ left, right }) => left >= right)) {
          expect(violations).toEqual([]);
          valid += 1;
        } else if (violations.length > 0) invalid += 1;
      }),
      { numRuns: scaled({ small: 200, all: 2_000 }) },
    );
    expect(valid).toBeGreaterThan(0);
    expect(invalid).toBeGreaterThan(0);
  });

  it.each([
    [5, 2, 0, "quorum", -1, "two equivocating blocks can count"],
    [5, 2, 0, "quorum", 1, "the remaining members are no quorum"],
    [5, 2, 0, "readQuorum", -1, "a read can miss an acknowledged write"],
    [5, 1, 0, "link", 1, "an anchor can miss a committed block"],
    [5, 1, 0, "skip", -1, "a skipped slot can be linked"],
    [4, 0, 1, "quorum", -1, "two equivocating blocks can count"],
    [4, 0, 1, "readQuorum", -1, "a read can miss an acknowledged write"],
  ] as const)("reports for n = %i, c = %i, f = %i with %s changed by %i: %s", (n, crash, byzantine, name, by, text) => {
    const base = thresholds(ones(n), { crash, byzantine });
    const wrong = { ...base, [name]: base[name] + by };
    expect(findViolations(ones(n), wrong)).toContain(text);
    expect(() => assertThresholds(wrong)).toThrow(InvariantError);
  });
});

describe("a ConfigurationError", () => {
  it.each([
    [4, 2, 0, ["add 1 more member", "lower crash to 1"]],
    [2, 2, 0, ["add 3 more members", "lower crash to 0"]],
    [3, 0, 1, ["add 1 more member", "lower byzantine to 0"]],
    [6, 1, 2, ["add 3 more members", "lower byzantine to 1"]],
    [8, 3, 1, ["add 2 more members", "lower crash to 2", "lower byzantine to 0"]],
    [2, 5, 5, ["add 24 more members", "set crash to 0 and byzantine to 0"]],
  ])("lists sufficient changes for n = %i, c = %i, f = %i", (total, crash, byzantine, remedies) => {
    expect(refusal(() => thresholds(ones(total), { crash, byzantine })).remedies).toEqual(remedies);
  });

  it("names the numbers", () => {
    const { message, code, remedies } = refusal(() => thresholds(ones(4), { crash: 2, byzantine: 0 }));
    expect(code).toBe("configuration");
    for (const part of ["n = 4", "c = 2", ...remedies]) expect(message).toContain(part);
  });

  it("lists only minimal changes", () => {
    const smallest = /add (\d+)|lower (crash|byzantine) to (\d+)|set crash to 0 and byzantine to (\d+)/;
    for (let n = 1; n < 12; n++) {
      for (let crash = 0; crash < 8; crash++) {
        for (let byzantine = 0; byzantine < 5; byzantine++) {
          if (n >= 3 * byzantine + 2 * crash + 1) continue;
          const works = (total: number, c: number, f: number) => total >= 3 * f + 2 * c + 1;
          for (const remedy of refusal(() => thresholds(ones(n), { crash, byzantine })).remedies) {
            const [, add, bound, to, both] = smallest.exec(remedy)!;
            if (add !== undefined) {
              expect(works(n + Number(add), crash, byzantine)).toBe(true);
              expect(works(n + Number(add) - 1, crash, byzantine)).toBe(false);
            } else if (both !== undefined) {
              expect(works(n, 0, Number(both))).toBe(true);
              expect(works(n, 0, Number(both) + 1)).toBe(false);
            } else {
              const [c, f] = bound === "crash" ? [Number(to), byzantine] : [crash, Number(to)];
              const [cMore, fMore] = bound === "crash" ? [c + 1, f] : [c, f + 1];
              expect(works(n, c, f)).toBe(true);
              expect(works(n, cMore, fMore)).toBe(false);
            }
          }
        }
      }
    }
  });

  it.each([
    ["no member", []],
    ["stake 0", [1, 0]],
    ["negative stake", [1, -1]],
    ["a fraction of stake", [1.5]],
    ["stake that is no number", [Number.NaN]],
    ["a total of 2^31", [STAKE_TOTAL_MAX, 1]],
  ])("is thrown for %s", (_, stakes) => {
    refusal(() => thresholds(stakes, { crash: 0, byzantine: 0 }));
  });

  it.each([-1, 0.5, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 40])("is thrown for the fault bound %d", (bound) => {
    refusal(() => thresholds(ones(5), { crash: bound, byzantine: 0 }));
    refusal(() => thresholds(ones(5), { crash: 0, byzantine: bound }));
  });

  it("is not thrown for a total stake of exactly 2^31 - 1", () => {
    const crash = defaultCrash(STAKE_TOTAL_MAX, 0);
    expect(thresholds([STAKE_TOTAL_MAX], { crash, byzantine: 0 }).quorum).toBe(2 ** 30);
  });
});

function refusal(run: () => unknown): ConfigurationError {
  try {
    run();
  } catch (error) {
    if (error instanceof ConfigurationError) return error;
    throw error;
  }
  return expect.fail("no error was thrown");
}
