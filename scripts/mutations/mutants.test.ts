import { readFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { transformSync } from "esbuild";
import { expect, it } from "vitest";
import { ROOT } from "./copy.ts";
import { mutantsOf, sampleOf, withMutant, withProbes } from "./mutants.ts";

const SOURCE = `function größe(a: number, b: boolean): number {
  invariant(b);
  if (a < 1 && b) a++;
  return a;
}`;

it("the generator makes each kind of mistake, and keeps assertions", () => {
  const lines = mutantsOf(SOURCE).map((mutant) => [mutant.name, withMutant(SOURCE, mutant).split("\n")[2]!.trim()]);
  expect(lines).toEqual([
    ["3.1", "if ((true)) a++;"],
    ["3.2", "if ((false)) a++;"],
    ["3.3", "if ((a < 1)) a++;"],
    ["3.4", "if ((b)) a++;"],
    ["3.5", "if (((a) <= (1)) && b) a++;"],
    ["3.6", "if (a < 1 && b) (undefined);"],
  ]);
});

it.each([
  { a: 0, result: 1, reached: ["3.1", "3.2", "3.3", "3.4", "3.5", "3.6"] },
  { a: 5, result: 5, reached: ["3.1", "3.2", "3.3", "3.4", "3.5"] },
])("probes keep the result for $a, and name each evaluated mutant once", ({ a, reached, result }) => {
  const log = join(temporaryDirectory("probes"), "log");
  const { code } = transformSync(withProbes(SOURCE, mutantsOf(SOURCE), log), { loader: "ts" });
  const probed = new Function("invariant", `${code}; return größe`)(Boolean);
  expect([probed(a, true), probed(a, true)]).toEqual([result, result]);
  expect(readFileSync(log, "utf8").trim().split("\n").sort()).toEqual(reached);
});

it("each mutant of a real source compiles, and a sample has no mutant twice", () => {
  const source = readFileSync(join(ROOT, "scripts/mutations/copy.ts"), "utf8");
  const mutants = mutantsOf(source);
  for (const changed of [withProbes(source, mutants, "log"), ...mutants.map((mutant) => withMutant(source, mutant))])
    expect(() => transformSync(changed, { loader: "ts" })).not.toThrow();
  expect([7, 10_000].map((size) => new Set(sampleOf(mutants, size)).size)).toEqual([7, mutants.length]);
});
