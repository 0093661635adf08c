import { expect, it } from "vitest";
import { missingIn } from "./coverage.ts";

it("a soak of 20 minutes needs each event that its mode can have", () => {
  const counts = new Map(missingIn(new Map(), 20, "crash").map((name) => [name, 1]));
  counts.set("riders", 0).delete("finished patches");
  counts.delete("changes of the window");
  expect(missingIn(counts, 20, "crash")).toEqual(["riders", "finished patches", "changes of the window"]);
  expect(missingIn(counts, 20, "byzantine")).toEqual(["finished patches"]);
  expect(missingIn(counts, 1, "crash")).toEqual([]);
});
