import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { benchRegions } from "./regions.ts";

const rows = benchRegions();

it("a lone write takes at most 1.15 times as long as with a leader in its region", () => {
  const [lone, leader] = rows.map((row): number[] => Object.values(row).slice(1));
  for (const [region, ms] of lone!.entries()) expect(ms).toBeLessThanOrEqual(1.15 * leader![region]!);
});

it("a steady lone writer does not wait for distant members", () => {
  expect((rows[2] as Record<string, number>)["virginia"]).toBeLessThanOrEqual(120);
});

it("docs/comparison.md has the latencies that the simulator gives", () => {
  const page = readFileSync(new URL("../docs/comparison.md", import.meta.url), "utf8");
  for (const row of rows) expect(page).toContain(`| ${Object.values(row).join(" | ")} |`);
});
