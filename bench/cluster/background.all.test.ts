import { expect, it } from "vitest";
import { benchBackground } from "./background.ts";

it("the benchmark of background work runs all its cases", async () => {
  expect((await benchBackground(1, undefined, 5000)).tables[""]).toHaveLength(9);
}, 600_000);
