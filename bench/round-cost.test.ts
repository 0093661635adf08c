// The cost of a round in Byzantine mode. The simulator counts it, so no figure depends on the machine.
import { atScale, scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { roundCost } from "./round-cost.ts";

const ROUNDS = scaled({ small: 4, all: 4, long: 10 });

describe.runIf(atScale("all"))(
  "at one site, one of 30 members checks at most 90 signatures and logs at most 60 kB in a round",
  () => {
    it.each([30, 10, 1])("when %i members write", (writers) => {
      const { checks, decidedRounds, logBytes } = roundCost({
        members: 30,
        place: "one site",
        rounds: ROUNDS,
        writers,
      });
      expect(decidedRounds).toBeGreaterThanOrEqual(ROUNDS);
      expect(checks).toBeLessThanOrEqual(90);
      expect(logBytes).toBeLessThanOrEqual(60_000);
    });
  },
);

// Distant members sign different lists, so they cost more than members at one site.
it.runIf(atScale("all"))(
  "in five regions, one of 30 members checks at most 100 signatures and logs at most 80 kB",
  () => {
    const { checks, logBytes } = roundCost({ members: 30, place: "five regions", rounds: ROUNDS });
    expect(checks).toBeLessThanOrEqual(100);
    expect(logBytes).toBeLessThanOrEqual(80_000);
  },
);

const MEMBERS = scaled({ small: 4, all: 10, long: 100 });

it(`${MEMBERS} members commit ten rounds`, { timeout: 1_800_000 }, () => {
  const { decidedRounds, latencyMs } = roundCost({ members: MEMBERS, place: "one site", rounds: 10 });
  expect(decidedRounds).toBeGreaterThanOrEqual(10);
  expect(latencyMs).toBeGreaterThan(0);
});
