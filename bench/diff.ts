// `npm run bench:diff -- BEFORE AFTER` prints what differs between two files of `--out`.
import { resolve } from "node:path";
import { readExperiment } from "./read-experiment.ts";
import { differences, printOrigin, printTable } from "./tables.ts";

try {
  const files = process.argv.slice(2);
  if (files.length !== 2) throw new Error("name two files: npm run bench:diff -- BEFORE.json AFTER.json");
  const [before, after] = files.map((file) => readExperiment(resolve(process.env["INIT_CWD"] ?? ".", file)));
  console.log(`- before: ${printOrigin(before!)}\n- after: ${printOrigin(after!)}\n`);
  if (JSON.stringify(before!.machine) !== JSON.stringify(after!.machine))
    console.log("The machines differ, so compare only ratios and simulated figures.\n");
  const found = differences(before!, after!);
  console.log(found.length === 0 ? "No text differs, and no number differs by more than 10 %." : printTable(found));
} catch (error) {
  console.error(`bench:diff: ${(error as Error).message}`);
  process.exitCode = 2;
}
