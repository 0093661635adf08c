// Starts the programs of an example, and ends them with it.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { atEnd, endProcess, endScope } from "@quorate/test-kit";
import { bundleCommand } from "../../scripts/bundle.mjs";

const QUORATE = await bundleCommand(fileURLToPath(new URL("../..", import.meta.url)), "node");

/** A cluster removes its files at SIGTERM, so the process does not get SIGKILL at once. */
export function adopt(child: ChildProcess): ChildProcess {
  atEnd(() => endProcess(child));
  return child;
}

/** Runs the command `quorate`. It ends when its channel to this process closes. */
export function quorate(words: readonly string[], env: object = {}, errors: "inherit" | "ignore" = "inherit") {
  const options = { env: { ...process.env, ...env } };
  return adopt(spawn(process.execPath, [QUORATE, ...words], { ...options, stdio: ["ignore", "pipe", errors, "ipc"] }));
}

/** The first line of the output that matches. */
export async function lineOf(child: ChildProcess, pattern = /./): Promise<string> {
  for await (const line of createInterface({ input: child.stdout! })) {
    if (!pattern.test(line)) continue;
    setImmediate(() => child.stdout!.resume());
    return line;
  }
  throw new Error(`${child.spawnargs.join(" ")} has ended`);
}

/** Runs an example. Its programs end with it, also after an error or a signal. */
export async function runExample(main: () => Promise<void>): Promise<never> {
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"].map((signal) => once(process, signal));
  await Promise.race([main(), ...signals]).catch((error: unknown) => {
    console.error(error);
    process.exitCode = 1;
  });
  await endScope();
  process.exit();
}
