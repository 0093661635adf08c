// The price of a search is linear in the length of its text, and a server searches before any step limit applies. So no regular
// expression of a replica may backtrack. The command line and the client are not checked, because their input comes from their
// own user.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "acorn";
import { transform } from "esbuild";
import { check } from "recheck";
import { expect, it } from "vitest";

const ROOT = join(import.meta.dirname, "../..");
const FOLDERS = ["packages/*/src/*.ts", "services/*/src/*.ts"];
const OUTSIDE_OF_REPLICAS = /\.test\.ts$|^packages\/(client|console|instrument|sim|test-kit|node\/src\/cli)\//;
/**
 * The source files that build a regular expression at run time, which this test cannot analyze. Each comes with the reason why
 * its expression cannot backtrack badly.
 */
const BUILT = {
  "packages/counters/src/prices.ts": "it changes the flags of a literal",
  "packages/server/src/node-check/stack.ts": "it adds a number to a constant, and has no repetition",
  "services/http/src/routes.ts": "the paths of the routes are constants, whose parts a slash separates",
  "services/redis/src/forward/link.ts": "it joins constants, which have no nested or adjacent repetition",
};

const FILES = execFileSync("git", ["ls-files", ...FOLDERS], { cwd: ROOT, encoding: "utf8" })
  .split("\n")
  .filter((file) => file !== "" && !OUTSIDE_OF_REPLICAS.test(file));
const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");

async function literalsIn(file: string): Promise<string[]> {
  const { code } = await transform(read(file), { loader: "ts" });
  const literals: string[] = [];
  parse(code, {
    ecmaVersion: "latest",
    sourceType: "module",
    onToken: ({ end, start, type }) => void (type.label === "regexp" && literals.push(code.slice(start, end))),
  });
  return literals;
}

/**
 * Analyzes a regular expression for catastrophic backtracking. Returns its complexity and an attack string, or undefined if it
 * runs in linear time.
 */
async function backtrackingOf(literal: string): Promise<string | undefined> {
  const end = literal.lastIndexOf("/");
  // Without limits of time and with a fixed seed, the result is the same on a busy machine.
  const timeouts = { timeout: null, attackTimeout: null, incubationTimeout: null, seedingTimeout: null };
  const result = await check(literal.slice(1, end), literal.slice(end + 1), { ...timeouts, randomSeed: 1 });
  if (result.status === "safe") return undefined;
  return result.status === "unknown" ? result.error.kind : `${result.complexity.summary} for ${result.attack.pattern}`;
}

/**
 * Whether a regular expression has an unbounded repetition: `*`, `+` or `{n,}`. Without one, the work at each position of the
 * text is bounded.
 */
const isUnlimited = (literal: string): boolean => /[*+]|,\}/.test(literal);

it("no regular expression of a replica backtracks", async () => {
  const files = new Map<string, string>();
  for (const [at, literals] of (await Promise.all(FILES.map(literalsIn))).entries())
    for (const literal of literals.filter(isUnlimited)) files.set(literal, FILES[at]!);
  expect(files.size).toBeGreaterThan(100);
  const problems: string[] = [];
  for (const [literal, file] of files) {
    const problem = await backtrackingOf(literal);
    if (problem !== undefined) problems.push(`${file}: ${literal}: ${problem}`);
  }
  expect(problems).toEqual([]);
});

it.for(["/0+$/", "/^(a|a)*$/"])("the check finds that %s backtracks", async (literal) => {
  expect(await backtrackingOf(literal)).toMatch(/polynomial|exponential/);
});

it("only the known files build a regular expression at run time", () => {
  expect(FILES.filter((file) => /\bRegExp\(/.test(read(file)))).toEqual(Object.keys(BUILT));
});
