// Decides which test files belong to `npm test`, to `.ci/run` and to `.ci/run rest`. The lists contain the beginnings of paths. A
// file that no list names runs in `.ci/run`. It imports no package, because it runs before any is installed.
//
//   node scripts/testing/test-runs.ts PART     prints the files of one part of the CI
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { testsIn } from "./test-folders.ts";

/**
 * The quick files that `npm test` runs in addition to the unit tests, which are in the folders `src`. They show that each package
 * works on this machine. Searches for rare defects do not belong here.
 */
export const FIRST_CHECK = [
  "packages/client/test/commands.",
  "packages/console/test/command-line.",
  "packages/console/test/size.",
  "packages/engine/test/safety/",
  "packages/evm/test/",
  "packages/instrument/test/",
  "packages/lua/test/lua.",
  "packages/machine/test/kernel.",
  "packages/machine/test/sessions.",
  "packages/machine/test/transactions.",
  "packages/machine/test/users.",
  "packages/node/test/cli/init.",
  "packages/node/test/cli/local.",
  "packages/node/test/cluster/protocols.",
  "packages/node/test/commands.",
  "packages/replica/test/crypto/",
  "packages/replica/test/disk/",
  "packages/server/test/access/",
  "packages/server/test/connection.",
  "packages/server/test/gate.",
  "packages/server/test/member-urls.",
  "packages/sim/test/campaign.",
  "scripts/docs.",
  "services/etcd/test/module/model.",
  "services/http/test/commands.",
  "services/http/test/resources.",
  "services/ledger/test/module/payments.",
  "services/redis/test/module/reference.",
  "services/redis/test/server/connection.",
  "services/search/test/module/docs.",
];

/**
 * The expensive files that only `.ci/run rest` runs. A file does not belong here if its purpose is to guard agreement,
 * durability, exactly-once, permissions or metering, or if no other file guards such a property. Nor does a file that attacks an
 * open port, or runs the commands of the README.
 */
export const REST = [
  // Examples, and the tests of benchmarks.
  "bench/cluster/background.",
  "bench/cluster/failover.",
  "bench/cluster/size.",
  "bench/compare/",
  "bench/latency.",
  "bench/regions.",
  "bench/round-cost.",
  "examples/",
  "scripts/examples.",
  // Pages in a browser. The pages for users and for keys stay in `.ci/run`, because they test permissions.
  "packages/client/test/browser/browser.",
  "packages/console/test/browser/audit.",
  "packages/console/test/browser/console.",
  "packages/console/test/browser/etcd.",
  "packages/console/test/browser/exchange.",
  "packages/console/test/browser/feeds.",
  "packages/console/test/browser/ledger.",
  "packages/console/test/browser/search.",
  "packages/console/test/browser/site.",
  "packages/console/test/browser/stake.",
  "packages/console/test/browser/votes.",
  // A store of backups, and the test of the simulator's own checkers.
  "packages/node/test/deploy/s3.",
  "packages/sim/test/canaries.",
  // Third-party programs.
  "packages/node/test/deploy/proxies.",
  "scripts/pack-lint.",
  "scripts/prometheus.",
  "services/ledger/test/programs/tools.",
  "services/redis/test/programs/backlogs.",
  "services/redis/test/programs/clients.",
  "services/redis/test/programs/defaults.",
  "services/redis/test/programs/failover-languages.",
  "services/redis/test/programs/failover.",
  "services/redis/test/programs/libraries.",
  "services/redis/test/programs/migration.",
  "services/redis/test/programs/programs.",
  "services/redis/test/programs/sentinel.",
  // Guides and command lines, whose mechanisms have tests of their own.
  "packages/node/test/cli/etcd-pages.",
  "packages/node/test/cli/guides.",
  "packages/node/test/cli/one-cluster.",
  "packages/node/test/embedding/docs.",
  "packages/node/test/levels/compare-builds.",
  "packages/node/test/members/verbs.",
  "packages/sim/src/cli/main.",
  "scripts/archive.",
];

/** The folders whose tests check all commands or all rules, of which the size `small` takes only a sample. */
const SAMPLED = ["packages/sim/test/", "packages/node/test/kernel/"];
/** The test of the recorded counts, whose allocations hold for one version of Node.js only. */
const COUNTS = "bench/counts/counts.all.test.ts";

const isIn = (list: readonly string[], path: string): boolean => list.some((start) => path.startsWith(start));
const isQuick = (path: string): boolean => !path.endsWith(".all.test.ts");

/** Returns the files that `npm test` runs without arguments. */
export function firstCheckOf(root: string): string[] {
  return testsIn(root, "").filter((path) => isQuick(path) && (path.includes("/src/") || isIn(FIRST_CHECK, path)));
}

/** Returns the one part of the CI that runs a file. The parts `small` and `all` have the names of their sizes. */
export function partOf(root: string, path: string): "small" | "counts" | "all" | "rest" {
  if (path === COUNTS) return "counts";
  if (isIn(REST, path)) return "rest";
  if (!isQuick(path)) return "all";
  const hasLargerTests = /\b(atScale|open-clients)\b/.test(readFileSync(join(root, path), "utf8"));
  return hasLargerTests || isIn(SAMPLED, path) ? "all" : "small";
}

if (import.meta.main) {
  const root = join(import.meta.dirname, "../..");
  for (const path of testsIn(root, "")) if (partOf(root, path) === process.argv[2]) console.log(path);
}
