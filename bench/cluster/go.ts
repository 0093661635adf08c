// Builds the systems for comparison that are written in Go. Each one is built on its first use.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { ROOT } from "./bundle.ts";

/** Builds a Go program unless it is already built, and returns its path. */
export function buildWithGo(source: string, version: string): string {
  const name = basename(source);
  const program = join(ROOT, ".campaign", `${name}-${version}`, name);
  if (existsSync(program)) return program;
  if (spawnSync("go", ["version"]).status !== 0) throw new Error(`this benchmark builds ${name} with Go; install Go`);
  console.error(`bench: building ${name} ${version}, which takes a few minutes`);
  execFileSync("go", ["install", `${source}@${version}`], {
    env: { ...process.env, GOBIN: dirname(program) },
    stdio: ["ignore", 2, 2],
  });
  return program;
}
