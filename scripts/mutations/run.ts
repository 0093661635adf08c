// Breaks each safety rule in turn, and checks that a test fails. It works in a copy of the repository, so the sources never change.
//
//   npm run test:mutations            all mutations of `mutations.ts`
//   npm run test:mutations -- sync    those whose name contains "sync"
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { workspacesOf } from "../build/workspaces.mjs";
import { MUTATIONS, type Mutation, mutate } from "./mutations.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/**
 * The timeout of one test run against deliberately broken (mutated) source code, which can make a test loop forever. A timeout
 * counts as an error, not as a detection of the mutation, because no failed test has shown which rule is broken.
 */
const TIMEOUT_MS = 600_000;

/**
 * Copies the repository and its installed npm packages to `to`. The symbolic links from `node_modules` to the project's own
 * packages are relative, so in the copy they point to the copied sources, not to the originals.
 */
function copyRepository(to: string): void {
  const files = execFileSync("git", ["ls-files", "-z", "-co", "--exclude-standard"], { cwd: ROOT, encoding: "utf8" });
  const installed = [".", ...workspacesOf(ROOT).map(({ folder }) => folder)].map((folder) =>
    join(folder, "node_modules"),
  );
  for (const path of [...files.split("\0"), ...installed])
    if (path !== "" && existsSync(join(ROOT, path)))
      cpSync(join(ROOT, path), join(to, path), { recursive: true, verbatimSymlinks: true });
}

/** Runs test files as `npm test` does. Returns the title of a failed test; undefined if all pass. Throws if they could not run. */
function failedTest(copy: string, files: readonly string[]): string | undefined {
  const report = join(copy, "report.json");
  rmSync(report, { force: true });
  const args = [
    "node_modules/vitest/vitest.mjs",
    "run",
    "--bail=1",
    "--reporter=json",
    `--outputFile=${report}`,
    ...files,
  ];
  const env = { ...process.env, TEST_SCALE: "small" };
  const { status, stderr } = spawnSync(process.execPath, args, {
    cwd: copy,
    env,
    encoding: "utf8",
    timeout: TIMEOUT_MS,
  });
  if (status === 0) return undefined;
  const results: readonly { assertionResults: readonly { fullName: string; status: string }[] }[] = existsSync(report)
    ? JSON.parse(readFileSync(report, "utf8")).testResults
    : [];
  const failed = results.flatMap(({ assertionResults }) => assertionResults).find((test) => test.status === "failed");
  if (failed === undefined) throw new Error(`${files.join(", ")} could not run:\n${stderr}`);
  return failed.fullName;
}

/**
 * Applies the mutation to the copy of the repository, runs its test file, and restores the source. Returns whether a test failed.
 */
function isNoticed(copy: string, mutation: Mutation): boolean {
  const path = join(copy, mutation.file);
  const source = readFileSync(path, "utf8");
  try {
    writeFileSync(path, mutate(source, mutation));
    const title = failedTest(copy, [mutation.test]);
    console.log(`${mutation.name}: ${title === undefined ? `SURVIVES ${mutation.test}` : `fails "${title}"`}`);
    return title !== undefined;
  } catch (error) {
    console.log(`${mutation.name}: ERROR ${error instanceof Error ? error.message : String(error)}`);
    return false;
  } finally {
    writeFileSync(path, source);
  }
}

const [wanted = ""] = process.argv.slice(2);
const chosen = MUTATIONS.filter(({ name }) => name.includes(wanted));
if (chosen.length === 0) {
  console.error(`No mutation has "${wanted}" in its name. scripts/mutations/mutations.ts lists them.`);
  process.exit(2);
}
const copy = mkdtempSync(join(tmpdir(), "quorate-mutations-"));
process.once("exit", () => rmSync(copy, { recursive: true, force: true }));
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
copyRepository(copy);
const broken = failedTest(copy, [...new Set(chosen.map(({ test }) => test))]);
if (broken !== undefined) {
  console.error(`The test "${broken}" fails without a mutation. Repair it first.`);
  process.exit(1);
}
const missed = chosen.filter((mutation) => !isNoticed(copy, mutation));
console.log(`${chosen.length - missed.length} of ${chosen.length} mutations fail a test`);
process.exitCode = missed.length === 0 ? 0 : 1;
