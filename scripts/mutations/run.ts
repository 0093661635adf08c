// Makes mistakes in the sources, and checks that a test fails with each. It works in a copy of the repository, so the sources never
// change.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Copy, describeResult, ROOT } from "./copy.ts";
import { tryMutants } from "./generated.ts";
import { mutantsOf, sampleOf } from "./mutants.ts";
import { MUTATIONS, mutate } from "./mutations.ts";

const USAGE = `npm run test:mutations -- [NAME]
    the mutations of scripts/mutations/mutations.ts, or those whose name contains NAME
npm run test:mutations -- --file SOURCE [--sample N] [--only MUTANT,...] [--scale small|all] TEST[#TITLE]...
    generated mutants of SOURCE: all, N of them, or the named ones`;

function refuse(problem: string): never {
  console.error(`${problem}\n\n${USAGE}`);
  process.exit(2);
}

/**
 * Tries the listed mutations whose name contains `wanted`, and returns whether each failed a test. A timeout does not count,
 * because no failed test has shown which rule is broken.
 */
async function tryListed(wanted: string): Promise<boolean> {
  const chosen = MUTATIONS.filter(({ name }) => name.includes(wanted));
  if (chosen.length === 0) refuse(`No mutation has "${wanted}" in its name.`);
  const copy = new Copy();
  const control = await copy.test({ words: [...new Set(chosen.map(({ test }) => test))], scale: "small" });
  if (control.kind !== "passed")
    throw new Error(`Without a mutation, the run ${describeResult(control)}. Repair it first.`);
  let noticed = 0;
  for (const mutation of chosen) {
    const { file, name, test } = mutation;
    const changed = mutate(copy.read(file), mutation);
    const result = await copy.withChange(file, changed, () => copy.test({ words: [test], scale: "small" }));
    console.log(`${name}: ${describeResult(result)}${result.kind === "failed" ? "" : ` (${test})`}`);
    if (result.kind === "failed") noticed++;
  }
  console.log(`${noticed} of ${chosen.length} mutations fail a test`);
  return noticed === chosen.length;
}

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    file: { type: "string" },
    sample: { type: "string" },
    only: { type: "string" },
    scale: { type: "string", default: "small" },
  },
});

function tryGenerated(file: string): Promise<boolean> {
  if (positionals.length === 0) refuse("Name at least one test file.");
  const all = mutantsOf(readFileSync(join(ROOT, file), "utf8"));
  const named = values.only
    ?.split(",")
    .map((wanted) => all.find(({ name }) => name === wanted) ?? refuse(`${file} has no mutant ${wanted}.`));
  const mutants = named ?? sampleOf(all, Number(values.sample ?? all.length));
  if (mutants.length === 0) refuse(`The sample is empty; ${file} has ${all.length} mutants.`);
  console.log(`Trying ${mutants.length} of the ${all.length} mutants of ${file}`);
  return tryMutants(new Copy(), { file, mutants, tests: positionals, scale: values.scale });
}

const areAllNoticed = await (values.file === undefined ? tryListed(positionals[0] ?? "") : tryGenerated(values.file));
process.exitCode = areAllNoticed ? 0 : 1;
