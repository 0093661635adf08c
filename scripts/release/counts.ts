// A hash of all code that can change a count of the state machine. Releases with different hashes need different feature levels,
// because replicas must agree on which commands the counters stop.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { COPY, countedCode, isCounted } from "../counted.mjs";
import { workspacesOf } from "../workspaces.mjs";
import { ReleaseError } from "./versions.ts";

/**
 * The name of the file that stores the hash of all code that affects how the state machine counts work. The repository keeps one
 * such file for each feature level.
 */
export const COUNTS_FILE = "counts.txt";

/**
 * The packages whose whole source code goes into the hash that detects changes in how the state machine counts work. Of other
 * packages, only the counted code is hashed. These two need more, because their uncounted code defines how much each operation
 * costs, and decides when counted code runs.
 */
const HOSTS = ["packages/counters", "packages/machine"];

/**
 * Returns a hash of all code that can change how much work and memory allocation the state machine counts for a command. Comments
 * and formatting do not change the hash.
 */
export function hashOfCounts(root: string): string {
  const hash = createHash("sha256");
  for (const { folder } of workspacesOf(root)) {
    const sources = join(root, folder, "src");
    const names = readdirSync(sources, { recursive: true, encoding: "utf8" }).filter((name) =>
      /(?<!\.test)\.ts$/.test(name),
    );
    for (const path of names.sort().map((name) => join(sources, name))) {
      const isGuest = isCounted(path) || isCounted(path, COPY);
      if (!isGuest && !HOSTS.includes(folder)) continue;
      const code = isGuest ? countedCode(path).code : readFileSync(path, "utf8");
      hash.update(transformSync(code, { loader: "ts", minifyWhitespace: true }).code);
    }
  }
  return hash.digest("hex");
}

/**
 * Checks that the state machine still counts work as it did when the files of a feature level were written to `folder`. Throws
 * unless the hash that is stored there equals the current `hashOfCounts`.
 */
export function checkCounts(root: string, folder: string): void {
  const path = join(folder, COUNTS_FILE);
  if (existsSync(path) && readFileSync(path, "utf8").trim() === hashOfCounts(root)) return;
  throw new ReleaseError(
    "the code of the state machine has changed since the kept files were written, so it counts differently; if a release has this level, add 1 to LEVEL_MAX; then run npm run level:keep",
  );
}
