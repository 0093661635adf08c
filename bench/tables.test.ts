import { expect, it } from "vitest";
import type { Experiment } from "../packages/sim/src/cli/experiment.ts";
import { differences, printTable } from "./tables.ts";

const experiment = (...rows: readonly object[]) => ({ tables: { load: rows } }) as unknown as Experiment;

it("a comparison reports changed texts and numbers, but not the noise", () => {
  const before = experiment({ name: "a", rate: 100, ms: "2.0", errors: 0, trace: "ab" });
  const after = experiment({ name: "a", rate: 109, ms: "3.0", errors: 1, trace: "cd" });
  expect(differences(before, after).map(({ column, ratio }) => [column, ratio])).toEqual([
    ["ms", "1.50"],
    ["errors", ""],
    ["trace", ""],
  ]);
  expect(differences(before, before)).toEqual([]);
});

it("a comparison matches rows by their names, and reports rows that one experiment lacks", () => {
  const [a, b, secondB] = [
    ["a", 1],
    ["b", 2],
    ["b", 4],
  ].map(([name, rate]) => ({ name, rate }));
  expect(differences(experiment(a!, b!), experiment(b!, secondB!))).toMatchObject([
    { row: "a", before: "present", after: "missing" },
    { row: "b (2)", before: "missing", after: "present" },
  ]);
});

it("a table shows a column that its first row lacks", () => {
  expect(printTable([{ name: "a" }, { name: "b", rate: 2 }])).toBe("| name | rate |\n|---|---:|\n| a |  |\n| b | 2 |");
});
