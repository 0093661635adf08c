// Starts the programs of an example, and stops them when the example ends.

import { type ChildProcess, type IOType, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { atEnd, endProcess, endScope } from "@quorate/test-kit";
import { bundleCommand } from "../../scripts/build/bundle.ts";

const QUORATE = await bundleCommand(join(import.meta.dirname, "../.."), "node");

/**
 * Registers a child process to be stopped when the example ends. The process gets SIGTERM before any SIGKILL, because a cluster
 * removes its files at SIGTERM.
 */
export function adopt(child: ChildProcess): ChildProcess {
  atEnd(() => endProcess(child));
  // The example goes on during the clean-ups, and may start more programs.
  const end = (): void => void child.kill();
  process.once("exit", end);
  child.once("exit", () => process.off("exit", end));
  return child;
}

/** Starts the `quorate` command as a child process. The child exits when its IPC channel to this process closes. */
export function quorate(words: readonly string[], env: object = {}, errors: IOType = "inherit") {
  const options = { env: { ...process.env, ...env } };
  return adopt(spawn(process.execPath, [QUORATE, ...words], { ...options, stdio: ["ignore", "pipe", errors, "ipc"] }));
}

const warnings: string[] = [];
const SHOWN_WARNINGS = 50;

/**
 * Collects the stderr lines of a child process instead of printing them. It is meant for programs that print a warning at each
 * retry. If the example succeeds, it prints only the number of these lines; if it fails, it prints the last lines.
 */
export function collectWarnings(child: ChildProcess): void {
  createInterface({ input: child.stderr! }).on("line", (line) => warnings.push(line));
}

/** Resolves with the first line of the child's stdout that matches the pattern. Rejects if the output ends first. */
export async function lineOf(child: ChildProcess, pattern = /./): Promise<string> {
  for await (const line of createInterface({ input: child.stdout! })) {
    if (!pattern.test(line)) continue;
    setImmediate(() => child.stdout!.resume());
    return line;
  }
  throw new Error(`${child.spawnargs.join(" ")} has ended`);
}

/** Runs an example, and then exits. The programs that the example has started are stopped, even after an error or a signal. */
export async function runExample(main: () => Promise<void>): Promise<never> {
  // The listeners are never removed, because a signal often arrives twice, and the programs that stop now cause further errors.
  const error = await new Promise<unknown>((end) => {
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => end(`stopped by ${signal}`));
    process.on("uncaughtException", end);
    main().then(end, end);
  });
  if (error !== undefined) {
    for (const line of warnings.slice(-SHOWN_WARNINGS)) console.error(line);
    console.error(error);
    process.exitCode = 1;
  } else if (warnings.length > 0) console.log(`Warnings during the faults: ${warnings.length}. They are expected.`);
  await endScope().catch((failure: unknown) => {
    console.error(failure);
    process.exitCode = 1;
  });
  process.exit();
}
