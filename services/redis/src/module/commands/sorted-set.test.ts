import assert from "node:assert/strict";
import { DEFAULT_CONFIG, fastDigester, MemoryStore, memberOf } from "@quorate/machine";
import { Digests, openParts } from "@quorate/machine/internals";
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { afterScore, compareScored, packScore, readScore, type ScoredMember, SortedSet } from "./sorted-set.ts";

const newSet = (): SortedSet => {
  const store = new MemoryStore();
  const { keys } = openParts(store, new Digests(store, [fastDigester, fastDigester]), DEFAULT_CONFIG, 1e6);
  return new SortedSet(keys.newCollection("zset"));
};

/** Returns the members of a sorted set with their scores. It reads them from the set's index that maps each member to its score. */
const byMember = ({ collection }: SortedSet): ScoredMember[] =>
  [...collection.scores!.walk()].map(([key, packed]) => ({ member: memberOf(key), score: readScore(packed) }));

const step = fc.record({
  op: fc.constantFrom("set", "set", "fill", "delete", "stretch"),
  member: fc.nat(400).map(String),
  score: fc.oneof(fc.integer({ min: -5, max: 5 }), fc.constantFrom(Infinity, -Infinity, 0.1)),
  from: fc.double({ min: 0, max: 0.999, noNaN: true }),
  share: fc.double({ min: 0, max: 1, noNaN: true }),
});

describe("a sorted set", () => {
  it("has the same content as a sorted array, in both indexes", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const set = newSet();
        let model: ScoredMember[] = [];
        const put = (member: string, score: number): void => {
          set.set(member, score, set.score(member));
          model = [...model.filter((each) => each.member !== member), { member, score }].sort(compareScored);
        };
        for (const { op, member, score, from, share } of steps) {
          if (op === "set") put(member, score);
          else if (op === "fill")
            for (let n = 0; n < 150; n++) put(`${n}`, Number.isFinite(score) ? (n * score) % 7 : score);
          else if (op === "delete") {
            expect(set.delete(member)).toBe(model.some((each) => each.member === member));
            model = model.filter((each) => each.member !== member);
          } else {
            const first = Math.floor(from * model.length);
            const count = Math.floor(share * (model.length - first));
            // Callers remove the key of an empty set, so its scores are not checked.
            if (count === 0 || count === model.length) continue;
            set.deleteStretch({ first, count });
            model.splice(first, count);
          }
        }
        const clean = model.map(({ member, score }) => ({ member, score: score === 0 ? 0 : score }));
        expect([...set]).toEqual(clean);
        expect(byMember(set).sort(compareScored)).toEqual(clean);
        for (const [rank, { member }] of model.entries()) assert.equal(set.rank(member), rank);
      }),
      { numRuns: scaled({ small: 10, all: 20, long: 40 }) },
    );
  });
});

const score = fc.oneof(
  fc.double({ noNaN: true }),
  fc.integer(),
  fc.constantFrom(Infinity, -Infinity, 0, -0, Number.MIN_VALUE, -Number.MIN_VALUE, Number.MAX_VALUE, -Number.MAX_VALUE),
);

describe("a packed score", () => {
  it("sorts like the score", async () => {
    await fc.assert(
      fc.property(score, score, (left, right) => {
        expect(packScore(left) < packScore(right)).toBe(left < right);
        expect(packScore(left) === packScore(right)).toBe(left === right);
      }),
      { numRuns: scaled({ small: 500, all: 1000, long: 2000 }) },
    );
  });

  it("can be unpacked, with 0 for -0", async () => {
    await fc.assert(
      fc.property(score, (value) => {
        expect(readScore(packScore(value))).toBe(value === 0 ? 0 : value);
      }),
    );
  });

  it("is below `afterScore`, without other scores in between", async () => {
    await fc.assert(
      fc.property(score, score, (value, other) => {
        expect(afterScore(value) > `${packScore(value)}\xff\xff`).toBe(true);
        if (other > value) expect(packScore(other) >= afterScore(value)).toBe(true);
      }),
    );
  });
});
