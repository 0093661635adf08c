// A hash of all code that can change a count of the state machine. Releases with different hashes need different feature levels,
// because replicas must agree on which commands the counters stop.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { COPY, countedCode, isCounted } from "../counted.mjs";
import { workspacesOf } from "../workspaces.mjs";
import { ReleaseError } from "./versions.ts";

/** The file with the hash, among the kept files of a level. */
export const COUNTS_FILE = "counts.txt";

/** These are not counted, but they set the prices and decide when counted code runs. */
const HOSTS = ["packages/counters", "packages/machine"];

/** Comments and the layout of the sources do not change the hash. */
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

/** Throws unless the kept files in this folder were written with the present counts. */
export function checkCounts(root: string, folder: string): void {
  const path = join(folder, COUNTS_FILE);
  if (existsSync(path) && readFileSync(path, "utf8").trim() === hashOfCounts(root)) return;
  throw new ReleaseError(
    "the code of the state machine has changed since the kept files were written, so it counts differently; if a release has this level, add 1 to LEVEL_MAX; then run npm run level:keep",
  );
}
