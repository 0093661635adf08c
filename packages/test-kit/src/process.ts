// Child processes that end with the test, even if the test fails or its worker is killed.
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { once } from "node:events";
import type { Socket } from "node:net";
import { atEnd } from "./clean-up.ts";

const STOP_MS = 15_000;

export interface ProcessOptions {
  readonly stdio?: StdioOptions;
  readonly cwd?: string;
  /** Whether the child gets its own session, without a terminal. */
  readonly detached?: boolean;
  /**
   * The environment of the child process. By default, it is this process's environment without the QUORATE_ variables, because a
   * replica would read those as its settings.
   */
  readonly env?: NodeJS.ProcessEnv;
}

export function startProcess(command: readonly string[], options: ProcessOptions = {}): ChildProcess {
  const child = spawnGuarded(command, options);
  atEnd(() => endProcess(child, "SIGKILL"));
  return child;
}

/** Starts a process that the caller must stop. The child never outlives this process. */
export function spawnGuarded(command: readonly string[], options: ProcessOptions = {}): ChildProcess {
  const [program = "", ...args] = command;
  const child = spawn(program, args, { stdio: "ignore", env: environment(), ...options });
  if (child.pid !== undefined) guard(child, child.pid);
  return child;
}

/** Sends the signal and resolves when the process is gone. Kills it if it is still there after 15 s. */
export async function endProcess(child: ChildProcess, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const exit = once(child, "exit");
  // A stopped process handles no other signal.
  child.kill("SIGCONT");
  child.kill(signal);
  const timer = setTimeout(() => child.kill("SIGKILL"), STOP_MS);
  await exit;
  clearTimeout(timer);
}

export function environment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("QUORATE_")));
}

/**
 * Starts a guard shell that kills the child if this process exits first, for any reason. The shell detects the exit because its
 * stdin closes.
 */
function guard(child: ChildProcess, pid: number): void {
  const shell = spawn("sh", ["-c", `trap "" INT TERM HUP; read -r line; kill -KILL ${pid}`], {
    stdio: ["pipe", "ignore", "ignore"],
  });
  shell.unref();
  (shell.stdin as Socket).unref();
  child.once("exit", () => shell.kill("SIGKILL"));
}
