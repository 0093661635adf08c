// Prints the test files that `.ci/run` runs at scale "all" after `npm test`. The other files have just run at the same size.
// Plain JavaScript, like all that runs without `ensure.mjs`.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";

const GROWS = /\bscaled[<(]|\batScale\("all"\)/;
/** Sources have other functions with these names. */
const USES_KIT = /"@quorate\/test-kit"|\/scale\.ts"/;
const KIT_IMPORT = /"@quorate\/test-kit\/([^"]+)"/g;
const RELATIVE_IMPORT = /["'](\.\.?\/[^"']+\.(?:ts|tsx|mjs))["']/g;

/** Paths are relative to `root`. `base` is the commit to compare with; by default, where the branch left `main`. */
export function largerTests(root, base) {
  const git = (...args) =>
    execFileSync("git", args, { cwd: root, encoding: "utf8", stdio: "pipe" })
      .split(/[\0\n]/)
      .filter(Boolean);
  const changed = changedFiles(git, base);
  return git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.test.ts")
    .filter((path) => existsSync(`${root}/${path}`) && !path.endsWith(".long.test.ts"))
    .filter((path) => path.endsWith(".all.test.ts") || grows(root, path))
    .filter((path) => changed === undefined || isAffected(path, changed))
    .sort();
}

/** Undefined if the base is unknown or is HEAD: then earlier commits may be untested. */
function changedFiles(git, base) {
  for (const name of base ? [base] : ["main", "origin/main"]) {
    try {
      const [commit] = git("merge-base", "HEAD", name);
      if (commit === git("rev-parse", "HEAD")[0]) return undefined;
      const added = git("ls-files", "-z", "--others", "--exclude-standard");
      return [...git("diff", "-z", "--name-only", "--no-renames", commit), ...added];
    } catch {
      // The clone does not have this commit.
    }
  }
  return undefined;
}

/** Whether the file, or a helper that it imports, has a larger size. */
function grows(root, path, seen = new Set()) {
  if (seen.has(path) || !existsSync(`${root}/${path}`)) return false;
  seen.add(path);
  const text = readFileSync(`${root}/${path}`, "utf8");
  const imports = [
    ...[...text.matchAll(RELATIVE_IMPORT)].map(([, name]) => posix.join(path, "..", name)),
    ...[...text.matchAll(KIT_IMPORT)].map(([, name]) => `packages/test-kit/src/${name}.ts`),
  ];
  return (USES_KIT.test(text) && GROWS.test(text)) || imports.some((name) => grows(root, name, seen));
}

/** The third-party programs of a service run only after a change to that service, `server` or `machine`. */
function isAffected(path, changed) {
  const [, service] = /^(services\/[^/]+\/)test\/programs\//.exec(path) ?? [];
  if (service === undefined) return true;
  return [service, "packages/server/", "packages/machine/"].some((folder) =>
    changed.some((name) => name.startsWith(folder)),
  );
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  console.log(largerTests(fileURLToPath(new URL("..", import.meta.url)), process.env.CI_BASE).join("\n"));
