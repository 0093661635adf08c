// A copy of the repository, in which sources are changed and tests run. It is removed when the process ends.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { workspacesOf } from "../build/workspaces.ts";

export const ROOT = join(import.meta.dirname, "../..");
/** The default timeout of one test run. A mutation can make a test loop forever. */
const TIMEOUT_MS = 600_000;

export type Result =
  | { readonly kind: "passed" }
  | { readonly kind: "failed"; readonly title: string }
  | { readonly kind: "timeout" }
  /** The run failed, but no test did: a file could not be loaded, or an error was not handled. */
  | { readonly kind: "error"; readonly output: string };

export interface TestRun {
  /** The arguments for Vitest: test files, and options such as `-t`. */
  readonly words: readonly string[];
  readonly scale: string;
  readonly timeoutMs?: number;
}

export class Copy {
  /** Holds the repository, and the temporary files of its tests, which a killed test does not remove. */
  readonly directory = mkdtempSync(join(tmpdir(), "mutations-"));
  readonly #root = join(this.directory, "repository");
  /** The process group of the current test run. */
  #group: number | undefined;

  /**
   * Copies the repository and its installed npm packages. The symbolic links from `node_modules` to the project's own packages
   * are relative, so in the copy they point to the copied sources, not to the originals.
   */
  constructor() {
    process.once("exit", () => {
      this.#killTests();
      rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 });
    });
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(1));
    const files = execFileSync("git", ["ls-files", "-z", "-co", "--exclude-standard"], { cwd: ROOT, encoding: "utf8" });
    const installed = [".", ...workspacesOf(ROOT).map(({ folder }) => folder)].map((folder) =>
      join(folder, "node_modules"),
    );
    for (const path of [...files.split("\0"), ...installed])
      if (path !== "" && existsSync(join(ROOT, path)))
        cpSync(join(ROOT, path), join(this.#root, path), { recursive: true, verbatimSymlinks: true });
  }

  read(file: string): string {
    return readFileSync(join(this.#root, file), "utf8");
  }

  /** Runs `work` while `file` has the text `changed`, and then restores the file. */
  async withChange<Value>(file: string, changed: string, work: () => Promise<Value>): Promise<Value> {
    const source = this.read(file);
    writeFileSync(join(this.#root, file), changed);
    try {
      return await work();
    } finally {
      writeFileSync(join(this.#root, file), source);
    }
  }

  /** Runs tests until the first one fails. */
  async test({ scale, timeoutMs = TIMEOUT_MS, words }: TestRun): Promise<Result> {
    const temporary = join(this.directory, "tmp");
    rmSync(temporary, { recursive: true, force: true, maxRetries: 3 });
    mkdirSync(temporary);
    const report = join(temporary, "report.json");
    const args = ["node_modules/vitest/vitest.mjs", "run", "--bail=1", "--reporter=json", `--outputFile=${report}`];
    const child = spawn(process.execPath, [...args, ...words], {
      cwd: this.#root,
      env: { ...process.env, TEST_SCALE: scale, TMPDIR: temporary },
      stdio: ["ignore", "ignore", "pipe"],
      // With its own process group, a worker that loops forever ends together with Vitest.
      detached: true,
    });
    this.#group = child.pid;
    const output = text(child.stderr);
    const timer = setTimeout(() => child.kill("SIGKILL"), timeoutMs);
    const [status] = await once(child, "exit");
    clearTimeout(timer);
    this.#killTests();
    if (status === 0) return { kind: "passed" };
    if (child.killed) return { kind: "timeout" };
    const title = existsSync(report) ? failedTestIn(report) : undefined;
    return title === undefined ? { kind: "error", output: await output } : { kind: "failed", title };
  }

  #killTests(): void {
    try {
      if (this.#group !== undefined) process.kill(-this.#group, "SIGKILL");
    } catch {
      // All processes of the group have ended.
    }
    this.#group = undefined;
  }
}

function failedTestIn(report: string): string | undefined {
  const files: readonly { assertionResults: readonly { fullName: string; status: string }[] }[] = JSON.parse(
    readFileSync(report, "utf8"),
  ).testResults;
  return files.flatMap(({ assertionResults }) => assertionResults).find(({ status }) => status === "failed")?.fullName;
}

/** Describes a result in words that follow the name of a mutation. */
export function describeResult(result: Result): string {
  if (result.kind === "passed") return "SURVIVES";
  if (result.kind === "failed") return `fails "${result.title}"`;
  return result.kind === "timeout" ? "exceeds the timeout" : `fails outside of a test ${result.output}`.trimEnd();
}
