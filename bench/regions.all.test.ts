import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { benchRegions } from "./regions.ts";

it("docs/comparison.md has the latencies that the simulator gives", () => {
  const page = readFileSync(new URL("../docs/comparison.md", import.meta.url), "utf8");
  for (const row of benchRegions()) expect(page).toContain(`| ${Object.values(row).join(" | ")} |`);
});
