// Writes the files that the repository keeps for the highest feature level, unless a release already has that level.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LEVEL_MAX } from "@quorate/core";
import { keepLevel } from "../../packages/node/test/levels/keep.ts";
import { folderOf } from "../../packages/node/test/levels/kept.ts";
import { ROOT } from "./steps.ts";
import { releasesOf } from "./versions.ts";

const released = releasesOf(ROOT).find(({ level }) => level >= LEVEL_MAX);
if (released !== undefined) {
  console.error(
    `quorate: version ${released.version} has level ${LEVEL_MAX}, so its files must stay; add 1 to LEVEL_MAX`,
  );
  process.exit(1);
}
const scratch = mkdtempSync(join(tmpdir(), "quorate-level-"));
try {
  await keepLevel(folderOf(LEVEL_MAX), scratch);
  console.log(`wrote ${folderOf(LEVEL_MAX)}`);
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
