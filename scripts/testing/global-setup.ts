// Runs before and after all tests. Before the tests, it makes the bundles that they run. After them, it fails the run if the run
// has left a process or a temporary file behind.
//
// Every process of the run inherits a TMPDIR that is unique to the run. That is how leftovers are found, and distinguished from
// those of another run.
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { TestProject } from "vitest/node";
import { copyCommand, inOnePiece } from "../build/bundle.ts";
import { bundlesOfTests } from "./test-folders.ts";

/** The time that processes get to exit after the tests, before they count as leftovers. */
const STOP_MS = 5_000;
/** The folder in which all processes of the run keep their compiled code. That saves a quarter of each start of `quorate`. */
const COMPILE_CACHE = "node-compile-cache";

interface LeftProcess {
  readonly pid: number;
  readonly words: string;
}

/**
 * Bundles the simulator and the `quorate` program if the selected tests need them, and creates the temporary directory of this
 * test run. Returns the teardown function, which runs after the tests.
 */
export async function setup({ vitest }: TestProject): Promise<(() => Promise<void>) | undefined> {
  // Vitest calls this once per project.
  if (process.env["TEST_COMMAND"] !== undefined) return undefined;
  const root = join(import.meta.dirname, "../..");
  const tests = vitest.state.getPaths().map((path) => relative(root, path));
  const bundles = bundlesOfTests(root, tests);
  if (bundles.includes("simulator"))
    await inOnePiece(root, "packages/sim/test/piece.ts", { outfile: join(root, "packages/sim/.run/index.mjs") });
  const command = bundles.includes("command") ? await copyCommand(root) : undefined;
  process.env["TEST_COMMAND"] = command?.entry ?? "";
  const directory = mkdtempSync(join(tmpdir(), "quorate-test-"));
  process.env["TMPDIR"] = directory;
  process.env["NODE_COMPILE_CACHE"] = join(directory, COMPILE_CACHE);
  return async () => {
    const processes = await leftProcesses(directory);
    for (const { pid } of processes) process.kill(pid, "SIGKILL");
    const files = readdirSync(directory).filter((name) => name !== COMPILE_CACHE);
    const contents = files.map((name) => `${name}: ${contentOf(join(directory, name))}`);
    rmSync(directory, { recursive: true, force: true });
    command?.remove();
    for (const { pid, words } of processes) console.error(`A process outlives the tests: ${pid} ${words}`);
    for (const content of contents) console.error(`A temporary file outlives the tests: ${content}`);
    if (processes.length + files.length > 0) process.exitCode = 1;
  };
}

/**
 * Lists the first few paths in a temporary folder that the tests have left behind. They help to identify the test that created
 * the folder.
 */
function contentOf(path: string): string {
  return statSync(path).isDirectory() ? readdirSync(path, { recursive: true }).slice(0, 8).join(", ") : "a file";
}

async function leftProcesses(directory: string): Promise<readonly LeftProcess[]> {
  for (const deadline = performance.now() + STOP_MS; ; await pause(50)) {
    const found = processesOf(directory);
    if (found.length === 0 || performance.now() > deadline) return found;
  }
}

/**
 * Returns the processes whose TMPDIR variable is `directory` or a path below it, which means that this test run has started them.
 * It leaves out the children of this process, which are Vitest's workers. It finds processes only on Linux.
 */
function processesOf(directory: string): readonly LeftProcess[] {
  if (!existsSync("/proc/self/environ")) return [];
  return readdirSync("/proc").flatMap((name) => {
    try {
      if (!/^\d+$/.test(name)) return [];
      const variables = readFileSync(`/proc/${name}/environ`, "latin1").split("\0");
      if (!variables.some((variable) => variable.startsWith(`TMPDIR=${directory}`))) return [];
      if (readFileSync(`/proc/${name}/status`, "latin1").includes(`\nPPid:\t${process.pid}\n`)) return [];
      return [{ pid: Number(name), words: readFileSync(`/proc/${name}/cmdline`, "utf8").replaceAll("\0", " ") }];
    } catch {
      // The process ended meanwhile, or belongs to another user.
      return [];
    }
  });
}
