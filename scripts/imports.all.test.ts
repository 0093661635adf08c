// The rules of `npm run check` for imports, applied to a tree with one wrong import.
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";

const root = join(import.meta.dirname, "..");
const CRUISER = join(root, "scripts/node_modules/dependency-cruiser/bin/dependency-cruiser.mjs");
const CONFIG = ".dependency-cruiser.cjs";

/**
 * Runs the project's rules for imports on a temporary source tree in which the file `from` imports the package in the folder
 * `to`. Returns the names of the violated rules. `path` is the import specifier; by default it is the package's name.
 */
function brokenRules(from: string, to: string, path = "other"): readonly string[] {
  const cwd = temporaryDirectory("imports");
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), text);
  };
  write(from, `import "${path}";\n`);
  write(`${to}/src/index.ts`, "export {};\n");
  write(`${to}/package.json`, JSON.stringify({ name: "other", exports: "./src/index.ts" }));
  mkdirSync(join(cwd, "node_modules"));
  symlinkSync(join(cwd, to), join(cwd, "node_modules/other"));
  for (const name of [CONFIG, "tsconfig.base.json"]) copyFileSync(join(root, name), join(cwd, name));
  const args = [CRUISER, "--config", CONFIG, "--output-type", "json", from];
  const { summary } = JSON.parse(spawnSync(process.execPath, args, { cwd, encoding: "utf8" }).stdout);
  return summary.violations.map(({ rule }: { rule: { name: string } }) => rule.name);
}

it.each([
  ["services/a/src/index.ts", "packages/server", []],
  ["services/a/src/index.ts", "services/b", ["a-service-knows-no-other-service"]],
  ["services/a/src/index.ts", "packages/replica", ["a-service-knows-no-other-service"]],
  ["services/a/src/module/index.ts", "packages/server", ["a-module-is-deterministic"]],
  ["packages/machine/src/index.ts", "services/b", ["the-kernel-knows-no-service"]],
])("an import in %s of %s breaks the rules %j", (from, to, rules) => {
  expect(brokenRules(from, to)).toEqual(rules);
});

it("a source file may not import a path outside of its folder src", () => {
  const path = "../test/src/index.ts";
  expect(brokenRules("packages/node/src/a.ts", "packages/node/test", path)).toEqual(["sources-stay-in-src"]);
});
