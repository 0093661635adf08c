// Prints the test files that `.ci/run` runs at scale "all" after `npm test`: those with tests that `npm test` leaves out.
// The CI has 30 minutes, so larger sizes of the same tests run only in `npm run test:all`.
// Plain JavaScript, like all that runs without `ensure.mjs`.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";

const HAS_MORE = /\batScale\("all"\)/;
/** Slow files that only `npm run test:all` runs. */
export const SLOW = [
  "bench/",
  "examples/edge/",
  "packages/console/test/browser/audit.all.test.ts",
  "packages/console/test/browser/feeds.all.test.ts",
  "packages/console/test/browser/keys.all.test.ts",
  "packages/console/test/browser/search.all.test.ts",
  "packages/engine/test/specification/",
  "packages/node/test/cli/backup.all.test.ts",
  "packages/node/test/cli/guides.all.test.ts",
  "packages/node/test/cli/import.all.test.ts",
  "packages/node/test/cli/stake-page.all.test.ts",
  "packages/node/test/cli/tls-page.all.test.ts",
  "packages/node/test/client/values.test.ts",
  "packages/node/test/cluster/client-memory.all.test.ts",
  "packages/node/test/cluster/encryption.all.test.ts",
  "packages/node/test/cluster/large-commands.all.test.ts",
  "packages/node/test/cluster/legal-commands.all.test.ts",
  "packages/node/test/deploy/proxies.all.test.ts",
  "packages/node/test/feeds/forward.all.test.ts",
  "packages/node/test/members/faults.all.test.ts",
  "packages/node/test/members/founding-backups.all.test.ts",
  "packages/node/test/members/founding-kills.all.test.ts",
  "packages/node/test/members/founding-repairs.all.test.ts",
  "packages/node/test/members/verbs.all.test.ts",
  "packages/replica/test/transport/frozen-peer.all.test.ts",
  "packages/sim/test/campaign.test.ts",
  "packages/test-kit/",
  "scripts/pack.all.test.ts",
  "services/ledger/test/module/stake/simulator.all.test.ts",
  "services/redis/test/programs/failover.all.test.ts",
];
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
    .filter((path) => !SLOW.some((start) => path.startsWith(start)))
    .filter((path) => path.endsWith(".all.test.ts") || hasMore(root, path))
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

/** Whether the file, or a helper that it imports, has further tests at scale "all". */
function hasMore(root, path, seen = new Set()) {
  if (seen.has(path) || !existsSync(`${root}/${path}`)) return false;
  seen.add(path);
  const text = readFileSync(`${root}/${path}`, "utf8");
  const imports = [
    ...[...text.matchAll(RELATIVE_IMPORT)].map(([, name]) => posix.join(path, "..", name)),
    ...[...text.matchAll(KIT_IMPORT)].map(([, name]) => `packages/test-kit/src/${name}.ts`),
  ];
  return (USES_KIT.test(text) && HAS_MORE.test(text)) || imports.some((name) => hasMore(root, name, seen));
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
