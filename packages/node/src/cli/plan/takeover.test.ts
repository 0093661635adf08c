import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { planTakeover, printTakeover } from "./takeover.ts";

it("the chance of a third is that of a count by hand", () => {
  // Two of six candidates are the attacker's. Of the 15 sets of four, six have both.
  const { heaviest, lottery } = planTakeover({ percent: 33, honest: 4, seats: 4 });
  expect(lottery.chance).toBeCloseTo(6 / 15);
  expect(heaviest.seats).toBe(1);
});

it("the documentation shows the output for 20 % and 21 seats", () => {
  const page = readFileSync(new URL("../../../../../docs/reference/stake.md", import.meta.url), "utf8");
  expect(page).toContain(printTakeover(planTakeover({ percent: 20, honest: 80, seats: 21 })));
});
