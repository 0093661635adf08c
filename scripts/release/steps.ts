// Helpers that the release scripts share.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { type ParseArgsConfig, parseArgs } from "node:util";
import { ReleaseError } from "./versions.ts";

export const ROOT: string = join(import.meta.dirname, "../..");

/** Runs a command in the repository's root, and shows the command and its output. Throws if the command fails. */
export function step(program: string, ...args: readonly string[]): void {
  console.log(`$ ${program} ${args.join(" ")}`);
  const { error, status } = spawnSync(program, args, { cwd: ROOT, stdio: "inherit" });
  if (error !== undefined) throw new ReleaseError(`${program} cannot be started (${error.message}); install it`);
  if (status !== 0) throw new ReleaseError(`${program} ${args.join(" ")} failed; see its output above`);
}

/** Runs a command in the repository's root, and returns its trimmed standard output, or undefined if the command fails. */
export function outputOf(program: string, ...args: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync(program, args, { cwd: ROOT, encoding: "utf8" });
  return status === 0 ? stdout.trim() : undefined;
}

/** Parses the arguments of the script. Throws an error with the text `usage` if an option is unknown or lacks its value. */
export function argumentsOf<const Options extends ParseArgsConfig["options"]>(options: Options, usage: string) {
  try {
    return parseArgs({ options, allowPositionals: true });
  } catch {
    throw new ReleaseError(usage);
  }
}

export function runScript(main: () => void | Promise<void>): void {
  Promise.resolve()
    .then(main)
    .catch((error: unknown) => {
      if (!(error instanceof ReleaseError)) throw error;
      console.error(`quorate: ${error.message}`);
      process.exitCode = 1;
    });
}
