import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Durations } from "./durations.ts";

describe("Durations", () => {
  it("reports percentiles that are at most 6 % away from the sorted durations", async () => {
    const duration = fc.double({ min: 0.02, max: 100_000, noNaN: true });
    await fc.assert(
      fc.property(fc.array(duration, { minLength: 1, maxLength: 200 }), fc.integer({ min: 1, max: 100 }), (all, at) => {
        const durations = new Durations();
        for (const ms of all) durations.add(ms);
        const exact = all.toSorted((left, right) => left - right)[Math.ceil((all.length * at) / 100) - 1]!;
        expect(Math.abs(durations.percentile(at)! / exact - 1)).toBeLessThan(0.06);
      }),
    );
  });

  it("has no percentiles without durations", () => {
    const durations = new Durations();
    durations.add(1);
    durations.clear();
    expect(durations.percentile(50)).toBeNull();
  });
});
