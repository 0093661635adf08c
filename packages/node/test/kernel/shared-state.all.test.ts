// Queries and commits have their own parts of the kernel, but a variable at the top level of a file belongs to both.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { instrument } from "@quorate/instrument";
import { expect, it } from "vitest";
import { isCounted } from "../../../../scripts/build/counted.ts";

const SOURCES = join(import.meta.dirname, "../../../machine/src");
const PAGE = readFileSync(new URL("../../../../docs/architecture.md", import.meta.url), "utf8");

function keepsState(file: string): boolean {
  let refusals: readonly string[] = [];
  instrument(readFileSync(file, "utf8"), { file, hasGuards: false, onRefusals: (all) => void (refusals = all) });
  return refusals.some((text) => text.includes("keeps state between commands"));
}

it("the architecture page lists each file of the kernel that changes a top-level variable", () => {
  const section = PAGE.split(/^#+ /m).find((text) => text.startsWith("Queries cannot change a commit"))!;
  // The build refuses such variables in counted code.
  const names = readdirSync(SOURCES, { encoding: "utf8", recursive: true }).filter(
    (name) => /(?<!\.test)\.ts$/.test(name) && !isCounted(join(SOURCES, name)),
  );
  const keeping = names.filter((name) => keepsState(join(SOURCES, name))).map((name) => name.replaceAll("\\", "/"));
  expect(keeping).toContain("keys/tree-node.ts");
  expect(keeping.filter((name) => !section.includes(`\`${name}\``))).toEqual([]);
});
