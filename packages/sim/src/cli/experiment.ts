// The file that `--out` of the simulator and of the benchmarks writes: tables of figures, and all that is needed to repeat them.
import { spawnSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { availableParallelism, cpus, machine, release, totalmem, type } from "node:os";
import process from "node:process";

export interface Findings {
  /** The tables of figures, by name. The rows of a table have the same keys in the same order, and the first cell names the row. */
  readonly tables: Readonly<Record<string, readonly object[]>>;
  readonly notes: readonly string[];
}

export interface Experiment extends Findings {
  readonly command: string;
  /** A seed, or a range such as `1..500`. */
  readonly seed: string;
  /** The Git commit of the working directory, with `-dirty` if files have changed. Null outside of a repository. */
  readonly commit: string | null;
  readonly date: string;
  readonly machine: {
    readonly processor: string;
    readonly cores: number;
    readonly memoryGiB: number;
    readonly system: string;
    readonly node: string;
  };
}

export async function writeExperiment(file: string, command: string, seed: string, findings: Findings): Promise<void> {
  const git = spawnSync("git", ["describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"], { encoding: "utf8" });
  const experiment: Experiment = {
    command,
    seed,
    commit: git.status === 0 ? git.stdout.trim() : null,
    date: new Date().toISOString(),
    machine: {
      processor: cpus()[0]?.model ?? machine(),
      cores: availableParallelism(),
      memoryGiB: Math.round(totalmem() / 2 ** 30),
      system: `${type()} ${release().split("-")[0]} ${machine()}`,
      node: process.versions.node,
    },
    ...findings,
  };
  await writeFile(file, `${JSON.stringify(experiment, undefined, 2)}\n`);
}
