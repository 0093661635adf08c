import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseSync } from "@swc/core";
import { expect, it } from "vitest";

const root = join(dirname(fileURLToPath(import.meta.url)), "..");
/** Names that the project replaced by standard terms; `git log -S` finds the new ones. */
const OLD_NAME = /^(doors?|footings?|pleas?|doubts|tripwires?|couriers?|chronicles?|desks?|exposed|liars?)$/;

it("no identifier, file or folder has an old name", () => {
  const files = execFileSync("git", ["ls-files", "--", "*.ts", "*.mts", "*.mjs"], { cwd: root, encoding: "utf8" });
  const old = files
    .trim()
    .split("\n")
    .flatMap((path) => [path, ...identifiersOf(readFileSync(join(root, path), "utf8"))].filter(isOld));
  expect(old).toEqual([]);
});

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

/** `equivocatingMember` and `equivocating-member` are two words each. */
function isOld(text: string): boolean {
  return text
    .replace(/([a-z\d])([A-Z])/g, "$1 $2")
    .toLowerCase()
    .split(/[^a-z]+/)
    .some((word) => OLD_NAME.test(word) || OLD_KERNEL_NAME.test(word));
}

const OLD_KERNEL_NAME = /^(census|projections?|upkeep)$/;
