// Problems of a configuration. They are thrown together, so that one start reports all of them.

/** One problem of a configuration or of a genesis file. */
export interface ConfigProblem {
  /** The setting, as in `redis.listen`; empty for a problem of the whole file. */
  readonly key: string;
  /** Source of the value: `a/quorate.yaml:7`, `QUORATE_DATA` or `--data`; empty if there is none. */
  readonly where: string;
  /** The problem and its remedy, without a full stop. */
  readonly what: string;
}

/** The error for an invalid configuration or genesis file. It lists all problems that were found. */
export class ConfigProblems extends Error {
  override readonly name: string = "ConfigProblems";
  readonly code: "configuration" = "configuration";
  readonly problems: readonly ConfigProblem[];

  constructor(problems: readonly ConfigProblem[]) {
    super(printProblems(problems));
    this.problems = problems;
  }
}

export function printProblem({ key, where, what }: ConfigProblem): string {
  const place = key === "" || where === "" ? key + where : `${key} (${where})`;
  return place === "" ? what : `${place}: ${what}`;
}

function printProblems(problems: readonly ConfigProblem[]): string {
  const lines = problems.map((problem) => `  ${printProblem(problem)}`);
  return [`invalid configuration: ${problems.length} ${problems.length === 1 ? "problem" : "problems"}`, ...lines].join(
    "\n",
  );
}
