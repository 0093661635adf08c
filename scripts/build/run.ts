// Runs the programs that a build needs.
import { spawnSync } from "node:child_process";

/** Returns the standard output of a program. Throws with all its output if it fails. */
export function run(program: string, args: readonly string[], cwd?: string): string {
  // On Windows, npm is a script and needs a shell.
  const shell = program === "npm" && process.platform === "win32";
  const { error, status, stdout, stderr } = spawnSync(program, args, { cwd, encoding: "utf8", shell });
  if (status !== 0) throw new Error(`${program} ${args.join(" ")} failed:\n${error?.message ?? stdout + stderr}`);
  return stdout;
}

/** An element of the output of `npm pack --json`. */
export interface PackReport {
  readonly filename: string;
  readonly entryCount: number;
  readonly size: number;
  readonly unpackedSize: number;
}

/** Runs `npm pack` in a folder, and writes the tarball to `destination`. */
export function npmPack(folder: string, destination: string, ...more: readonly string[]): PackReport {
  const args = ["pack", "--json", "--ignore-scripts", "--loglevel=error", "--pack-destination", destination, ...more];
  const npm = process.env["npm_execpath"];
  const output = npm === undefined ? run("npm", args, folder) : run(process.execPath, [npm, ...args], folder);
  // An array or an object, depending on the version of npm.
  const [report] = Object.values(JSON.parse(output) as Record<string, PackReport>);
  if (report === undefined) throw new Error(`npm pack reported no package in ${folder}`);
  return report;
}
