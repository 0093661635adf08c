// Progress does not depend on where the owners of slots are, nor on whether the window fits the distances.
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { createRng } from "../src/rng.ts";
import { runScenario } from "../src/run/run-scenario.ts";
import { lateOwners, skippedOwners } from "../src/scenario/named/late-owners.ts";
import { randomDistanceScenario } from "../src/scenario/random-distances.ts";

it.each([...Array(scaled({ small: 2, all: 8, long: 200 })).keys()])(
  "the cluster commits at the random distances of seed %i",
  (seed) => {
    const rng = createRng(seed);
    // The two remaining owners lie at the ends of the line.
    const [left, right, end] = [1, 2, 3].map((step) => 45 * step + rng.integer(15));
    const scenario = lateOwners([1, 2, 3, 8][seed % 4]!, [0, end!, rng.integer(end!), left!, right!]);
    const { reasons, verdict } = runScenario(scenario, { seed });
    expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
  },
);

it("the cluster commits although its members have begun to skip all slots", () => {
  const { reasons, verdict } = runScenario(skippedOwners, { seed: 1 });
  expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
});

it.each([...Array(scaled({ small: 1, all: 30, long: 200 })).keys()])(
  "seed %i of the campaign `distances` holds",
  (seed) => {
    const { reasons, verdict } = runScenario(randomDistanceScenario(seed), { seed });
    expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
  },
);
