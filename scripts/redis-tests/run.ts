// Runs the external tests of Redis 7.0 against a cluster and against a real Redis 7.4, with the same flags, and prints how many
// pass. Needs Debian with `tclsh`, and the server that `.ci/run` installs; the tests come from Debian's source package.
//
//   npm run test:redis                  all units
//   npm run test:redis -- type/list     some units; prints the failed tests too
//   npm run test:redis -- --tenant      the tests of the types as a tenant, beside a disturbing one, and without a tenant
//   npm run test:redis -- --proxy       through quorate proxy, and directly
//   npm run test:redis -- --write       also writes the table into the documentation

import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { endScope } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { hasReference, RedisServer } from "../../services/redis/test/module/compare/redis-server.ts";
import { compareThroughProxy } from "./proxy.ts";
import { LOCKING_OUT, NO_REASON, reasonFor } from "./reasons.ts";
import { compareAsTenant } from "./tenant.ts";

const ROOT = join(import.meta.dirname, "../..");
const PAGE = join(ROOT, "docs/reference/redis-compatibility.md");
const HEADING = "## Redis's own tests";
const UNIT_MS = 300_000;

const UNITS = [
  ...["string", "incr", "hash", "set", "list", "list-2", "list-3", "zset", "stream", "stream-cgroups"].map(
    (type) => `type/${type}`,
  ),
  ...["keyspace", "expire", "scan", "multi", "protocol", "introspection", "introspection-2", "scripting", "functions"],
  ...["geo", "sort", "bitops", "bitfield", "hyperloglog", "pubsub", "pubsubshard", "tracking", "dump", "other"],
  ...["acl", "acl-v2"],
];

/**
 * Whether a file of Redis's test suite, which Redis calls a unit, tests ACLs. Such a file leaves users behind, so it gets a new
 * cluster.
 *
 * The suite is that of Redis 7.0, and normally only its tests that pass on a real Redis 7.4 count for Quorate's result. Many ACL
 * tests fail on Redis 7.4 only because it has reworded its errors. So in an ACL file, all tests count.
 */
const isAclUnit = (unit: string): boolean => unit.startsWith("acl");
const needsOwnCluster = (unit: string): boolean => isAclUnit(unit) || unit === "scripting";

/**
 * The flags for Redis's test runner. They exclude slow tests, random tests, and tests that examine the process, its files or its
 * memory layout.
 */
const FLAGS = [
  ...["--singledb", "--ignore-encoding", "--ignore-digest", "--durable", "--no-latency", "--clients", "1"],
  ...["--skiptest", "/[Ff]uzz|[Ss]tress|FUZZ"],
  // On Redis 7.4, this test waits forever.
  ...["--skiptest", "/Tracking only occurs for scripts"],
  ...["--tags", "-needs:debug -needs:repl -needs:save -needs:reset -slow -large-memory"],
];

/**
 * The passed and the failed tests of one file of Redis's test suite, keyed by title. `passed` holds counts, because a title can
 * occur several times.
 */
interface Result {
  readonly passed: ReadonlyMap<string, number>;
  /** The error message of each failed test, keyed by its title. */
  readonly failures: ReadonlyMap<string, string>;
}

/**
 * Returns the folder with Redis's sources and tests. On first use, downloads Debian's source package and unpacks it into
 * `.campaign`.
 */
function findTests(): string {
  const home = join(ROOT, ".campaign/redis");
  const folder = join(home, "source");
  if (existsSync(folder)) return folder;
  mkdirSync(join(home, "lists/partial"), { recursive: true });
  const sources = join(home, "debian.sources");
  const binary = readFileSync("/etc/apt/sources.list.d/debian.sources", "utf8");
  writeFileSync(sources, binary.replaceAll("Types: deb\n", "Types: deb-src\n"));
  const options = [
    ...["-o", `Dir::Etc::sourcelist=${sources}`, "-o", "Dir::Etc::sourceparts=/dev/null"],
    ...["-o", `Dir::State::lists=${join(home, "lists")}`],
  ];
  execFileSync("apt-get", [...options, "-qq", "update"], { cwd: home });
  execFileSync("apt-get", [...options, "-qq", "source", "--download-only", "redis"], { cwd: home, stdio: "ignore" });
  const archive = readdirSync(home).find((name) => name.endsWith(".orig.tar.gz"))!;
  mkdirSync(join(home, "unpacked"));
  execFileSync("tar", ["xf", join(home, archive), "--strip-components=1", "-C", join(home, "unpacked")]);
  // A failed test may leave its connection in a transaction or in RESP3, or a low memory limit, and then all later tests fail too.
  const path = join(home, "unpacked/tests/support/test.tcl");
  const patched = readFileSync(path, "utf8").replaceAll(
    "incr ::num_failed\n",
    "incr ::num_failed\n if {$::external} { catch { reconnect; r config set maxmemory 0 } }\n",
  );
  writeFileSync(path, patched);
  renameSync(join(home, "unpacked"), folder);
  return folder;
}

/**
 * Copies the first `start_server` block of a file of Redis's ACL tests into a new test file, and returns the name of the new
 * file. The tests in that block need no ACL file on the server, so they can run against an external server such as Quorate.
 */
function externalPart(tests: string, unit: string): string {
  const [, first] = readFileSync(join(tests, `tests/unit/${unit}.tcl`), "utf8").split(/^start_server .*$/m);
  const body = first!.slice(0, first!.search(/^\}$/m));
  writeFileSync(join(tests, `tests/unit/${unit}-external.tcl`), `start_server {tags {"acl"}} {${body}}\n`);
  return `${unit}-external`;
}

function runUnit(tests: string, unit: string, port: number, skipped: readonly string[] = []): Promise<Result> {
  return new Promise((resolve) => {
    const file = `unit/${isAclUnit(unit) ? externalPart(tests, unit) : unit}`;
    const skips = skipped.flatMap((title) => ["--skiptest", title]);
    const args = ["--host", "127.0.0.1", "--port", String(port), ...FLAGS, ...skips, "--single", file];
    const child = spawn("tclsh", ["tests/test_helper.tcl", ...args], { cwd: tests, timeout: UNIT_MS });
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
    child.once("close", () => {
      if (child.killed) console.error(`${unit} was stopped after ${UNIT_MS / 1000} s; repeat it on an idle machine`);
      output = stripVTControlCharacters(output);
      const passed = new Map<string, number>();
      for (const [, title = ""] of output.matchAll(/^\[ok\]: (.*?)(?: \(\d+ ms\))?$/gm))
        passed.set(title, (passed.get(title) ?? 0) + 1);
      const failures = new Map<string, string>();
      for (const [, title = "", text = ""] of output.matchAll(/^\[err\]: (.*) in tests\/.*\n(.*)/gm))
        failures.set(title, text);
      resolve({ passed, failures });
    });
  });
}

const sizeOf = (passed: ReadonlyMap<string, number>): number =>
  [...passed.values()].reduce((sum, each) => sum + each, 0);

function allTestsOf({ failures, passed }: Result): Result {
  const all = new Map(passed);
  for (const title of failures.keys()) all.set(title, (all.get(title) ?? 0) + 1);
  return { passed: all, failures: new Map() };
}

if (!hasReference()) throw new Error("Redis 7.4 is not installed; docs/contributing/tests.md shows how to install it");
const args = process.argv.slice(2);
const chosen = args.filter((arg) => !arg.startsWith("--"));
const tests = findTests();
if (args.includes("--proxy")) {
  const units = chosen.length > 0 ? chosen : UNITS;
  const isEqual = await compareThroughProxy(units, needsOwnCluster, (unit, port) =>
    runUnit(tests, unit, port, LOCKING_OUT),
  );
  process.exit(isEqual ? 0 : 1);
}
// The tests examine replies. Without waiting for the disk, they take half the time.
const cluster = await startProcessCluster({ durability: "os" });
if (args.includes("--tenant")) {
  const units = chosen.length > 0 ? chosen : UNITS.filter((unit) => unit.startsWith("type/"));
  const isEqual = await compareAsTenant(units, cluster.redisPort(0), (unit, port) => runUnit(tests, unit, port));
  await endScope();
  process.exit(isEqual ? 0 : 1);
}
const rows: string[] = [];
const missing: string[] = [];
const total = { real: 0, own: 0 };
/**
 * The files of Redis's test suite in which the counters of counted code stopped a command, or found that it used more steps than
 * its module had declared. Any such file fails the run. During an upgrade, only the declared steps limit the work of a command,
 * so for ordinary commands they must not be lower than the real work.
 */
const withRaisedCosts: string[] = [];
for (const unit of chosen.length > 0 ? chosen : UNITS) {
  // Each unit gets a new server, because some tests change the configuration and do not restore it.
  const server = await RedisServer.start();
  const onRedis = await runUnit(tests, unit, server.port);
  await server.stop();
  const real = isAclUnit(unit) ? allTestsOf(onRedis) : onRedis;
  const target = needsOwnCluster(unit) ? await startProcessCluster({ durability: "os" }) : cluster;
  const decisions = await target.counterDecisions();
  const own = await runUnit(tests, unit, target.redisPort(0), LOCKING_OUT);
  // After an ACL unit, the metrics cannot be read, because the users that the unit leaves behind make them require
  // authentication.
  if (!isAclUnit(unit) && (await target.counterDecisions()) > decisions) withRaisedCosts.push(unit);
  let passed = 0;
  for (const [title, count] of real.passed) {
    const here = Math.min(count, own.passed.get(title) ?? 0);
    passed += here;
    if (here === count) continue;
    missing.push(`| ${unit} | ${title.replaceAll("|", "\\|")} | ${reasonFor(title)} |`);
    if (chosen.length > 0) console.log(`    ${title}: ${own.failures.get(title) ?? "did not run"}`);
  }
  total.real += sizeOf(real.passed);
  total.own += passed;
  rows.push(`| ${unit} | ${sizeOf(real.passed)} | ${passed} |`);
  console.log(rows.at(-1));
}
const percent = ((100 * total.own) / total.real).toFixed(1);
console.log(`${percent} % of the tests that a real server passes`);
if (args.includes("--write")) {
  const page = readFileSync(PAGE, "utf8");
  const start = page.indexOf(HEADING);
  const next = page.indexOf("\n## ", start + 1);
  const text = [
    HEADING,
    "",
    `\`npm run test:redis\` runs the tests of Redis 7.0 against a cluster and against a real Redis 7.4. ${percent} % of those that pass on the real server pass here. In the units \`acl\` and \`acl-v2\`, many tests fail on Redis 7.4 only because they expect the texts of Redis 7.0. So there, every test that needs no ACL file counts, even if it fails on the real server.`,
    "",
    "| unit | Redis 7.4 | Quorate |",
    "|---|---:|---:|",
    ...rows,
    `| all | ${total.real} | ${total.own} |`,
    "",
    "These tests do not pass:",
    "",
    "| unit | test | reason |",
    "|---|---|---|",
    ...missing,
    "",
  ].join("\n");
  writeFileSync(PAGE, page.slice(0, start) + text + page.slice(next));
}
const unexplained = missing.filter((row) => row.includes(NO_REASON));
for (const row of unexplained) console.error(`test:redis: a test fails without an entry in reasons.ts: ${row}`);
for (const unit of withRaisedCosts)
  console.error(`test:redis: the counters have changed the cost of a command in ${unit}`);
await endScope();
process.exit(unexplained.length + withRaisedCosts.length === 0 ? 0 : 1);
