import { readFileSync } from "node:fs";
import type { Experiment } from "../packages/sim/src/cli/experiment.ts";

/**
 * Reads the saved results of a benchmark or a simulation from a JSON file that the flag `--out` has written. For any other file,
 * throws an error that names the file.
 */
export function readExperiment(file: string): Experiment {
  const text = readFileSync(file, "utf8");
  try {
    const experiment = JSON.parse(text) as Experiment;
    const { date, machine, tables } = experiment;
    if (typeof date === "string" && machine.cores > 0 && Object.values(tables).every(Array.isArray)) return experiment;
  } catch {
    // Invalid JSON and missing fields get the same message.
  }
  throw new Error(`${file} is not an experiment; write one with --out of "npm run bench" or "npm run sim"`);
}
