// `.ci/run` or `.ci/run rest` starts every test file, and the nightly workflow every campaign.
import { execFile, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join, posix, relative } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";
import { workspacesOf } from "./build/workspaces.ts";
import * as campaigns from "./campaigns/campaigns.ts";
import { MUTATIONS } from "./mutations/mutations.ts";
import { FIRST_CHECK, firstCheckOf, partOf, REST } from "./testing/test-runs.ts";

const ROOT = join(import.meta.dirname, "..");
const git = (...args: string[]): string[] =>
  spawnSync("git", args, { cwd: ROOT, encoding: "utf8" }).stdout.split("\n").filter(Boolean);

it("Vitest lists every test file of the repository at size all", async () => {
  const list = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--json"];
  const env = { ...process.env, TEST_SCALE: "all" };
  const { stdout } = await promisify(execFile)(process.execPath, list, { cwd: ROOT, env });
  const listed = (JSON.parse(stdout) as { file: string }[]).map(({ file }) => relative(ROOT, file));
  const tracked = git("ls-files", "*.test.[jt]s", "*.test.[jt]sx", "*.test.m[jt]s");
  expect(tracked).toContain("scripts/gates.all.test.ts");
  expect(tracked.filter((path) => !listed.includes(path))).toEqual([]);
});

const TESTS = git("ls-files", "-co", "--exclude-standard", "*.test.ts");
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

it("each test file is in exactly one of the parts that .ci/run and .ci/run rest start", () => {
  const files = [...read(".ci/run").matchAll(/^[^#\n]* run_part \S+ (\w+)$/gm)].flatMap(([, part]) =>
    spawnSync(process.execPath, ["scripts/testing/test-runs.ts", part!], { cwd: ROOT, encoding: "utf8" }).stdout.match(
      /.+/g,
    ),
  );
  expect(files.sort()).toEqual(TESTS.toSorted());
});

it(".ci/run has the files that notice the mutations, the README's commands and the installed package, and those of npm test", () => {
  const kept = [
    ...firstCheckOf(ROOT),
    ...MUTATIONS.map(({ test }) => test),
    "scripts/first-hour.all.test.ts",
    "scripts/pack.all.test.ts",
  ];
  expect(kept.filter((path) => !TESTS.includes(path) || partOf(ROOT, path) === "rest")).toEqual([]);
});

it(".ci/run names only paths that exist, because Vitest ignores a filter without a match", () => {
  const paths = read(".ci/run").match(/\b(packages|scripts)\/[\w./-]+/g)!;
  expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
});

// The servers replace methods of Node.js's sockets, which differ between its versions.
describe("the tests of the servers and the cluster with each protocol", () => {
  const files = TESTS.filter((path) => /^packages\/server\/|cluster\/protocols/.test(path));

  it("run on the machine's Node.js", () => {
    expect(files.filter((path) => partOf(ROOT, path) !== "small")).toEqual([]);
  });

  it("run on an early release of Node.js", () => {
    const filters = [...read(".ci/run").matchAll(/^PATH=\$programs:\$PATH run test(?: (.+))?$/gm)].flatMap(
      ([, paths]) => paths?.split(" ") ?? firstCheckOf(ROOT),
    );
    expect(files.filter((path) => !filters.some((start) => path.startsWith(start)))).toEqual([]);
  });

  it("are in npm test, except for three searches for rare defects of TLS", () => {
    const firstCheck = firstCheckOf(ROOT);
    const others = files.filter((path) => !firstCheck.includes(path)).map((path) => posix.basename(path, ".test.ts"));
    expect(others).toEqual(["long-handshakes", "sliced-output", "tls-turns"]);
  });
});

it("npm test has a file of each package, and each entry of the lists in test-runs.ts selects a file", () => {
  const unused = (starts: readonly string[], files: readonly string[]) =>
    starts.filter((start) => !files.some((path) => path.startsWith(start)));
  const packages = workspacesOf(ROOT).map(({ folder }) => `${folder}/`);
  expect(unused([...packages, ...FIRST_CHECK], firstCheckOf(ROOT))).toEqual([]);
  const rest = TESTS.filter((path) => partOf(ROOT, path) === "rest");
  expect(unused(REST, rest)).toEqual([]);
});

it("the nightly workflow runs .ci/run rest, and a release waits for it", () => {
  const [nightly, release] = ["nightly", "release"].map((name) => parse(read(`.github/workflows/${name}.yml`)).jobs);
  expect(nightly.rest.env.COMMAND).toBe(".ci/run rest");
  expect(release.rest.steps).toContainEqual({ run: ".ci/run rest" });
  expect(release.publish.needs).toContain("rest");
});

it("no test is selected by the size long, which the CI does not run", () => {
  const users = git("grep", "-lE", String.raw`atScale\("long"\)`, "--", "*.ts");
  expect(users).toEqual(["packages/test-kit/src/scale.ts"]);
  expect(git("ls-files", "*.long.test.*")).toEqual([]);
});

it("the nightly workflow has a job for each campaign", () => {
  const { jobs } = parse(read(".github/workflows/nightly.yml"));
  expect(jobs.campaign.strategy.matrix.name.toSorted()).toEqual(Object.keys(campaigns).sort());
});

it("Dependabot watches each lock file", () => {
  const { updates } = parse(read(".github/dependabot.yml"));
  const folders = git("ls-files", "*package-lock.json").map((path) => posix.dirname(`/${path}`));
  expect(updates[0].directories.toSorted()).toEqual(folders.sort());
});

it("the workflows name each action of another repository by its commit", () => {
  const uses = git("grep", "-h", "uses: [^.]", "--", ".github");
  expect(uses.length).toBeGreaterThan(0);
  expect(uses.filter((line) => !/@[0-9a-f]{40} # v\d/.test(line))).toEqual([]);
});
