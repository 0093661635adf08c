// Applies the same logs with two builds, and compares the replies, messages, declared steps and digests after each commit.
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { serialize } from "node:v8";
import { build, type Plugin, transform } from "esbuild";
import type { Input, Output } from "./apply-logs.ts";

const SOURCE = readFileSync(new URL("apply-logs.ts", import.meta.url), "utf8");

/**
 * Compiles apply-logs.ts against the checkout in `root`, with the build scripts of that checkout. Returns the path of the program,
 * whose folder the caller must remove.
 */
export async function programOfCheckout(root: string, plugins: readonly Plugin[] = []): Promise<string> {
  const options = (await import(pathToFileURL(join(root, "scripts/bundle.mjs")).href)).bundleOptions();
  const { outputFiles } = await build({
    ...options,
    stdin: { contents: SOURCE, loader: "ts", resolveDir: join(root, "packages/node/test/levels") },
    plugins: [...plugins, ...options.plugins],
    sourcemap: false,
    write: false,
  });
  // The program must be inside the checkout to find the installed packages.
  const home = join(root, "packages/node/.run");
  mkdirSync(home, { recursive: true });
  const program = join(mkdtempSync(join(home, "compare-")), "apply-logs.mjs");
  writeFileSync(program, outputFiles![0]!.contents);
  return program;
}

/** Compiles apply-logs.ts into the folder of an installed package `quorate`, and returns the path of the program. */
export async function programOfPackage(folder: string): Promise<string> {
  const { code } = await transform(SOURCE.replace(/"\.\.\/\.\.\/src\/(.*)\.ts"/g, '"./dist/$1.js"'), { loader: "ts" });
  const program = join(folder, "apply-logs.mjs");
  writeFileSync(program, code);
  return program;
}

export async function applyWith(program: string, input: Input): Promise<Output> {
  using folder = mkdtempDisposableSync(join(tmpdir(), "quorate-logs-"));
  const from = join(folder.path, "input");
  const to = join(folder.path, "output");
  writeFileSync(from, serialize(input));
  await promisify(execFile)(process.execPath, [program, from, to]);
  return JSON.parse(readFileSync(to, "utf8"));
}

/** Describes the first difference in each log. Later differences of a log may only follow from the first one. */
export function differencesOf({ logs }: Input, previous: Output, present: Output): readonly string[] {
  return logs.flatMap(({ commits, name }, log) => {
    const before = previous.results[log]!;
    const now = present.results[log]!;
    const at = before.findIndex((line, commit) => line !== now[commit]);
    if (at < 0) return [];
    return `${name}, commit ${at + 1}: ${JSON.stringify(commits[at]!.text)}\n  previous build: ${before[at]}\n  this build:     ${now[at]}`;
  });
}
