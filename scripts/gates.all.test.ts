// The CI starts every test file, and the nightly workflow every campaign.
import { execFile, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, posix, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { parse } from "yaml";
import * as campaigns from "./campaigns/campaigns.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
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

it("no test is selected by the size long, which the CI does not run", () => {
  const users = git("grep", "-lE", String.raw`atScale\("long"\)`, "--", "*.ts");
  expect(users).toEqual(["packages/test-kit/src/scale.ts"]);
  expect(git("ls-files", "*.long.test.*")).toEqual([]);
});

it("the nightly workflow has a job for each campaign", () => {
  const { jobs } = parse(readFileSync(join(ROOT, ".github/workflows/nightly.yml"), "utf8"));
  expect(jobs.campaign.strategy.matrix.name.toSorted()).toEqual(Object.keys(campaigns).sort());
});

it("Dependabot watches each lock file", () => {
  const { updates } = parse(readFileSync(join(ROOT, ".github/dependabot.yml"), "utf8"));
  const folders = git("ls-files", "*package-lock.json").map((path) => posix.dirname(`/${path}`));
  expect(updates[0].directories.toSorted()).toEqual(folders.sort());
});

it("the workflows name each action of another repository by its commit", () => {
  const uses = git("grep", "-h", "uses: [^.]", "--", ".github");
  expect(uses.length).toBeGreaterThan(0);
  expect(uses.filter((line) => !/@[0-9a-f]{40} # v\d/.test(line))).toEqual([]);
});
