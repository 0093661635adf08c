// Prints the skipped tests. With a list of allowed skips, any other skip fails the run, and so does an entry that names no test.
// An entry may name a test that ran, because machines differ in their programs and privileges.
import { readFileSync } from "node:fs";
import { relative, sep } from "node:path";
import type { Reporter, TestCase, TestModule, TestSuite } from "vitest/node";

export interface TestOutcome {
  /** The path of the file, the titles of the suites, and the title of the test. */
  readonly names: readonly string[];
  readonly isSkipped: boolean;
}

const JOINT = " > ";

export class SkippedTests implements Reporter {
  readonly #listPath: string | undefined;

  constructor(listPath: string | undefined) {
    this.#listPath = listPath;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const tests = modules.flatMap((module) =>
      [...module.children.allTests()].map((test) => ({
        names: namesOf(test),
        isSkipped: test.result().state === "skipped",
      })),
    );
    const skipped = skippedNames(tests);
    if (skipped.length > 0) console.log(["Skipped, for their size or a missing program:", ...skipped].join("\n  "));
    if (this.#listPath === undefined) return;
    const problems = checkSkips(tests, readFileSync(this.#listPath, "utf8"));
    for (const problem of problems) console.error(`${this.#listPath}: ${problem}`);
    if (problems.length > 0) process.exitCode = 1;
  }
}

function namesOf(entity: TestCase | TestSuite | TestModule): readonly string[] {
  if (entity.type === "module") return [relative(process.cwd(), entity.moduleId).replaceAll(sep, "/")];
  return [...namesOf(entity.parent), entity.name];
}

/** The full names of a test's file, of its suites, and of the test. */
const scopesOf = ({ names }: TestOutcome): string[] => names.map((_, at) => names.slice(0, at + 1).join(JOINT));

/**
 * Returns the sorted full names of the skipped tests. If no test of a suite ran, the name of the suite replaces the names of its
 * tests.
 */
export function skippedNames(tests: readonly TestOutcome[]): readonly string[] {
  const ran = new Set(tests.filter(({ isSkipped }) => !isSkipped).flatMap(scopesOf));
  const names = tests.flatMap((test) => scopesOf(test).find((scope, at) => at > 0 && !ran.has(scope)) ?? []);
  return [...new Set(names)].sort();
}

/**
 * Checks the skipped tests against the list of allowed skips, and returns the problems. Each line of the list is `NAME | REASON`.
 * Lines that name an npm command are ignored here, because they are for `.ci/run`.
 */
export function checkSkips(tests: readonly TestOutcome[], list: string): readonly string[] {
  const lines = list.split("\n").filter((line) => !/^(#|npm run |\s*$)/.test(line));
  const known = new Set(tests.flatMap(scopesOf));
  const allowed = new Set<string>();
  const problems: string[] = [];
  for (const line of lines) {
    const name = /^(.+) \| \S/.exec(line)?.[1];
    if (name === undefined) problems.push(`"${line}" has no reason; write "NAME | REASON"`);
    else if (!known.has(name)) problems.push(`"${name}" names no test; correct the entry or remove it`);
    else allowed.add(name);
  }
  for (const test of tests)
    if (test.isSkipped && !scopesOf(test).some((scope) => allowed.has(scope)))
      problems.push(`"${test.names.join(JOINT)}" was skipped without an entry; install the program that it needs`);
  return problems;
}
