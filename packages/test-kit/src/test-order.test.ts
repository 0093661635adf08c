import { expect, it } from "vitest";
import { orderFiles } from "./test-order.ts";

it("the longest files start first, computed files run between those of replicas, and quick files start last", () => {
  const files = Object.entries({
    computed: ["a", "b.all"],
    pure: ["c"],
    replicas: ["d", "e.all", "f.all", "g.all", "h.all", "examples.all"],
  }).flatMap(([name, stems]) => stems.map((stem) => ({ stem, moduleId: `/${stem}.test.ts`, project: { name } })));
  const stems = orderFiles(files).map(({ stem }) => stem);
  expect(stems).toEqual(["examples.all", "a", "e.all", "f.all", "b.all", "g.all", "h.all", "c", "d"]);
});
