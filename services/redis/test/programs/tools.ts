// Runs installed programs, and reads versions of programs and packages.
import { type ChildProcess, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { type ProcessOptions, startProcess } from "@quorate/test-kit";

const versions = new Map<string, string | undefined>();

/** The version of a program; undefined if it is not installed. */
export function versionOf(program: string): string | undefined {
  if (!versions.has(program)) {
    const { stdout, status } = spawnSync(program, ["--version"], { encoding: "utf8" });
    versions.set(program, status === 0 ? (/\d+\.\d+\.\d+/.exec(stdout)?.[0] ?? "?") : undefined);
    if (status !== 0) console.warn(`${program} is not installed: its tests are skipped`);
  }
  return versions.get(program);
}

export const has = (program: string): boolean => versionOf(program) !== undefined;

export interface Output {
  readonly stdout: string;
  readonly stderr: string;
}

/** Starts a program; `ended` resolves with its output, and rejects if it fails. */
export function begin(
  program: string,
  args: readonly string[],
  input = "",
  options: ProcessOptions = {},
): { child: ChildProcess; ended: Promise<Output> } {
  const child = startProcess([program, ...args], { stdio: ["pipe", "pipe", "pipe"], ...options });
  const output = { stdout: "", stderr: "" };
  child.stdout!.setEncoding("latin1").on("data", (text: string) => (output.stdout += text));
  child.stderr!.setEncoding("latin1").on("data", (text: string) => (output.stderr += text));
  child.stdin!.on("error", () => {}).end(input, "latin1");
  const ended = new Promise<Output>((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (code, signal) => {
      if (code === 0) resolve(output);
      else {
        const { stderr, stdout } = output;
        reject(new Error(`${program} ${args.join(" ")} ended with ${code ?? signal}: ${stdout}${stderr}`));
      }
    });
  });
  return { child, ended };
}

export const run = (program: string, args: readonly string[], input?: string): Promise<Output> =>
  begin(program, args, input).ended;

export function packageVersion(name: string): string {
  const path = new URL(`node_modules/${name}/package.json`, import.meta.url);
  return (JSON.parse(readFileSync(path, "utf8")) as { readonly version: string }).version;
}
