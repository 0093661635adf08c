// The cost of a round in Byzantine mode. The simulator counts it, so no figure depends on the machine.
import { atScale } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { roundCost } from "./round-cost.ts";

describe.runIf(atScale("all"))(
  "one of 30 members checks at most 90 signatures and logs at most 60 kB in a round",
  () => {
    it.each([30, 10, 1])("when %i members write", (writers) => {
      const { checks, decidedRounds, logBytes } = roundCost({ members: 30, place: "one site", rounds: 10, writers });
      expect(decidedRounds).toBeGreaterThanOrEqual(10);
      expect(checks).toBeLessThanOrEqual(90);
      expect(logBytes).toBeLessThanOrEqual(60_000);
    });
  },
);

it.runIf(atScale("long"))("100 members commit ten rounds", { timeout: 1_800_000 }, () => {
  const { decidedRounds, latencyMs } = roundCost({ members: 100, place: "one site", rounds: 10 });
  expect(decidedRounds).toBeGreaterThanOrEqual(10);
  expect(latencyMs).toBeGreaterThan(0);
});
