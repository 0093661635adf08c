import { expect, it } from "vitest";
import { warmUntilSteady } from "./steady.ts";

it("a warm-up ends after two turns in a row that save less than 5 %", async () => {
  const times = [4700, 3100, 3200, 2700, 2650, 2800, 1];
  await warmUntilSteady(async () => times.shift()!);
  expect(times).toEqual([1]);
});
