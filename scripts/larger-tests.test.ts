import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { largerTests, SLOW } from "./larger-tests.mjs";

const [ONE, TWO] = ["services/one/test/programs/a.all.test.ts", "services/two/test/programs/a.all.test.ts"];

/** A repository with these files on `main`, and a new branch. */
function createRepository(files: Readonly<Record<string, string>>) {
  const root = temporaryDirectory("repository");
  const settings = ["user.name=test", "user.email=test@example.com", "commit.gpgsign=false"];
  const git = (...args: string[]) =>
    execFileSync("git", [...settings.flatMap((setting) => ["-c", setting]), ...args], { cwd: root, stdio: "pipe" });
  const commit = (added: typeof files): void => {
    for (const [path, text] of Object.entries(added)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    git("add", ".");
    git("commit", "--message", "change");
  };
  git("init", "--initial-branch", "main");
  commit(files);
  git("switch", "--create", "branch");
  return { root, commit };
}

it("the second run has the files with further tests, also through a helper", () => {
  // Joined here, so that this file does not count as one of them.
  const call = (name: string, argument: string): string =>
    `import { ${name} } from "@quorate/test-kit"; ${name}(${argument})`;
  const { root } = createRepository({
    "a/same.test.ts": 'import "./same.test.ts";',
    "a/own.test.ts": call("atScale", '"all"'),
    "a/larger.test.ts": call("scaled", "{ small: 1, all: 2 }"),
    "bench/slow.all.test.ts": "",
    "a/indirect.test.ts": 'import "../b/first.ts";',
    "b/first.ts": 'import "./second.ts";',
    "b/second.ts": call("atScale", '"all"'),
    "b/kit.test.ts": 'import "@quorate/test-kit/helper";',
    "packages/test-kit/src/helper.ts": call("atScale", '"all"'),
    "b/later.test.ts": call("atScale", '"long"'),
    "b/large.all.test.ts": "",
    "b/largest.long.test.ts": call("atScale", '"all"'),
  });
  expect(largerTests(root)).toEqual(["a/indirect.test.ts", "a/own.test.ts", "b/kit.test.ts", "b/large.all.test.ts"]);
});

it("each slow file exists", () => {
  expect(SLOW.filter((path) => !existsSync(new URL(`../${path}`, import.meta.url)))).toEqual([]);
});

it("third-party programs run after a change that concerns their service, or without a base", () => {
  const { commit, root } = createRepository({ [ONE]: "", [TWO]: "" });
  expect(largerTests(root)).toEqual([ONE, TWO]);
  commit({ "packages/engine/a.ts": "" });
  expect(largerTests(root)).toEqual([]);
  expect(largerTests(root, "unknown")).toEqual([ONE, TWO]);
  commit({ "services/one/a.ts": "" });
  expect(largerTests(root)).toEqual([ONE]);
  for (const name of ["server", "machine"]) {
    commit({ [`packages/${name}/a.ts`]: "" });
    expect(largerTests(root, "HEAD~1")).toEqual([ONE, TWO]);
  }
});
