// Windows of open rounds in whole clusters: the campaign `windows`, and the time of a write across regions.
import { oneWayDelayMs, type RegionName } from "@quorate/core";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { runScenario } from "../src/run/run-scenario.ts";
import { ScenarioRun } from "../src/run/scenario-run.ts";
import { findScenario } from "../src/scenario/registry.ts";
import { defineScenario, equalStakes } from "../src/scenario/scenario.ts";
import { DEFAULT_WORKLOAD } from "../src/workload/workload.ts";

it.each([...Array(scaled({ small: 1, all: 8, long: 300 })).keys()])(
  "seed %i of the campaign `windows` holds",
  (seed) => {
    const { reasons, verdict } = runScenario(findScenario("windows", seed, { rounds: 100 })!, { seed });
    expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
  },
);

it("writes in five regions take less time with a window than through the best leader", () => {
  const regions: readonly RegionName[] = ["virginia", "washington", "dublin", "tokyo", "saopaulo"];
  const matrix = regions.map((from) => regions.map((to) => (from === to ? 0 : oneWayDelayMs(from, to))));
  const mean = (values: readonly number[]): number => values.reduce((sum, value) => sum + value) / values.length;
  const leaders = matrix.map((delays) => 2 * mean(delays) + 2 * delays.toSorted((a, b) => a - b)[2]!);
  const times: number[] = [];
  const scenario = defineScenario({
    name: "five-regions",
    about: "each member writes 25 times a second",
    stakes: equalStakes(5),
    fault: { crash: 2, byzantine: 0 },
    window: 16,
    delays: { kind: "places", places: [...regions.keys()], matrix, jitter: 0 },
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    chaosMs: [5000, 5000],
    script(run) {
      const write = (member: number): void => {
        const sentAt = run.now;
        run.submit(member, ["INCR", "n"], () => sentAt > 3000 && times.push(run.now - sentAt));
      };
      for (let at = 1000; at < 4500; at += 8) run.after(at, () => write((at / 8) % 5));
    },
  });
  new ScenarioRun(scenario, { seed: 1 }).run();
  expect(mean(times)).toBeLessThan(0.92 * Math.min(...leaders));
});
