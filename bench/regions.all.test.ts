import { join } from "node:path";
import { expect, it } from "vitest";
import { readExperiment } from "./read-experiment.ts";
import { benchRegions } from "./regions.ts";

const { cases, five } = benchRegions();

it("a lone write takes at most 1.15 times as long as with a leader in its region", () => {
  const [lone, leader] = five.map((row) => Object.values(row).slice(1) as number[]);
  for (const [region, ms] of lone!.entries()) expect(ms).toBeLessThanOrEqual(1.15 * leader![region]!);
});

it("a steady lone writer does not wait for distant members", () => {
  expect(five[2]!["virginia"]).toBeLessThanOrEqual(120);
});

it.each(["five regions", "five regions, reads", "three regions"])("a window beats the best leader in %s", (name) => {
  const row = cases.find((each) => each["case"] === name)!;
  expect(row["window of 16"]).toBeLessThan(Number(row["best leader"]));
});

it("the documentation has the latencies that the simulator gives", () => {
  const { tables } = readExperiment(join(import.meta.dirname, "../docs/experiments/regions.json"));
  expect(tables, "run: npm run bench -- regions --out docs/experiments/regions.json && npm run docs").toEqual({
    "regions: five": five,
    "regions: cases": cases,
  });
});
