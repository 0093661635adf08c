import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseSync } from "@swc/core";
import { expect, it } from "vitest";

const root = join(dirname(fileURLToPath(import.meta.url)), "..");
/** Matches the words that the project has replaced by standard terms. `git log -S` finds their replacements. */
const OLD_NAME =
  /^(doors?|footings?|pleas?|doubts|tripwires?|couriers?|chronicles?|desks?|exposed|liars?|census|projections?|upkeep|intake)$/;
/**
 * Matches the public names and phrases that the project has replaced, and that must no longer appear in any code or
 * documentation.
 */
const OLD_TEXT = new RegExp(
  [
    /\b[Ff]ound(ers?|ing)|[a-z]Found(ers?|ing)|JOIN_FOUNDERS/,
    /[Gg]uarded cluster|USER\.GUARDED|quorate_guarded/,
    /FindingKind|findings\.md/,
    /\/v1\/ends\b|takeEnds|EndsReport/,
    /quorate (relay|reconcile)\b/,
    /\b(STEPS|ALLOWANCE|EVICTION)\.[GS]ET\b/,
    /\blimit of (steps|reads)\b/,
  ]
    .map(({ source }) => source)
    .join("|"),
);
/**
 * The words that must no longer appear in certain folders, each with a pattern for those folders. Elsewhere the words are
 * allowed, because they have another meaning there, such as the verdict of a checker.
 */
const OLD_IN_FOLDER: readonly (readonly [folder: RegExp, word: RegExp])[] = [
  [/^packages\/(core|engine|console)\/src\//, /verdict/i],
  [/^(packages\/(client|console|node|replica)|services\/http)\/src\//, /Findings?\b|\bfindings\b/],
  [/^(packages\/(replica|server)|services\/http)\/src\//, /isGuarded/],
];

it("no identifier, file or folder has an old name", () => {
  const old = filesOf("*.ts", "*.mts", "*.mjs").flatMap((path) => [path, ...identifiersOf(read(path))].filter(isOld));
  expect(old).toEqual([]);
});

it("no source, page or configuration has a retired name or phrase", () => {
  const types = ["*.ts", "*.tsx", "*.mts", "*.mjs", "*.md", "*.yml", "*.yaml", "monitoring/*.json"];
  // The decisions record history, and this file lists the words.
  const old = filesOf(...types, ":!docs/decisions", ":!scripts/vocabulary.all.test.ts").flatMap((path) => {
    const text = `${path}\n${read(path)}`;
    const patterns = [OLD_TEXT, ...OLD_IN_FOLDER.filter(([folder]) => folder.test(path)).map(([, word]) => word)];
    return patterns.flatMap((pattern) => pattern.exec(text)?.[0] ?? []).map((word) => `${path}: ${word}`);
  });
  expect(old).toEqual([]);
});

const read = (path: string): string => readFileSync(join(root, path), "utf8");

/** Returns the tracked files that match the patterns and still exist. */
function filesOf(...patterns: readonly string[]): readonly string[] {
  const paths = execFileSync("git", ["ls-files", "--", ...patterns], { cwd: root, encoding: "utf8" });
  return paths.split("\n").filter((path) => path !== "" && existsSync(join(root, path)));
}

function identifiersOf(text: string): readonly string[] {
  // Parsing is slow: most files contain none of the words.
  if (!isOld(text)) return [];
  const names = new Set<string>();
  JSON.stringify(parseSync(text, { syntax: "typescript", target: "es2022" }), (_, node) => {
    if (node?.type === "Identifier") names.add(node.value);
    return node;
  });
  return [...names];
}

/**
 * Whether an identifier or a path contains one of the words that the project has replaced by standard terms. It is split into
 * words at capital letters and punctuation, so `equivocatingMember` and `equivocating-member` have two words each.
 */
function isOld(text: string): boolean {
  return text
    .replace(/([a-z\d])([A-Z])/g, "$1 $2")
    .toLowerCase()
    .split(/[^a-z]+/)
    .some((word) => OLD_NAME.test(word));
}
