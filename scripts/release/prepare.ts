// Prepares a release: sets the version, records the feature level, and builds and checks all that a tag publishes.
// It commits nothing. After a failure or a dry run, all files are as before.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { LEVEL_MAX } from "@quorate/core";
import { folderOf } from "../../packages/node/test/levels/kept.ts";
import { argumentsOf, outputOf, ROOT, runScript, step } from "./steps.ts";
import { filesOfRelease, ReleaseError } from "./versions.ts";

const USAGE = "write npm run release -- VERSION [--dry-run] [--previous FOLDER|REVISION]";

function write(files: Iterable<readonly [path: string, text: string]>): void {
  for (const [path, text] of files) writeFileSync(join(ROOT, path), text);
}

runScript(() => {
  const { positionals, values } = argumentsOf({ "dry-run": { type: "boolean" }, previous: { type: "string" } }, USAGE);
  const [version, ...others] = positionals;
  if (version === undefined || others.length > 0) throw new ReleaseError(USAGE);
  if (outputOf("git", "status", "--porcelain") !== "") throw new ReleaseError("the checkout has changes; commit them");
  const files = filesOfRelease(ROOT, { version, date: new Date().toISOString().slice(0, 10), level: LEVEL_MAX });
  if (!existsSync(folderOf(LEVEL_MAX)))
    throw new ReleaseError(`level ${LEVEL_MAX} has no kept files; run npm run level:keep, and commit them`);
  const before = [...files.keys()].map((path) => [path, readFileSync(join(ROOT, path), "utf8")] as const);
  // The list of releases must still end with the previous release.
  step("npm", "run", "release:compare", "--", ...(values.previous === undefined ? [] : [values.previous]));
  // Ctrl-C also terminates the running step. This process ignores the signal, so that it can restore the files.
  process.on("SIGINT", () => {});
  let isKept = false;
  try {
    write(files);
    step("npm", "run", "check");
    // Without --push, this builds the packages, the chart and the image, and uploads nothing.
    step("npm", "run", "release:publish");
    step("npm", "run", "test:all", "--", "levels/kept", "scripts/pack", "scripts/archive");
    isKept = values["dry-run"] !== true;
  } finally {
    if (!isKept) write(before);
  }
  console.log(
    `\nVersion ${version} with feature level ${LEVEL_MAX} has passed. Its packages, its archives and its chart are in dist.`,
  );
  const next = [
    `git commit -am "release: ${version}" && git push origin HEAD`,
    'gh workflow run nightly.yml --ref "$(git branch --show-current)"',
    "# When that run has passed:",
    `git tag v${version} && git push origin v${version}`,
  ].join("\n  ");
  console.log(isKept ? `Read git diff, then publish it:\n  ${next}` : "This was a dry run: no file has changed.");
});
