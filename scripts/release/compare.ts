// Checks that this checkout gives the same results as the previous release, at each feature level that both support.
//
//   npm run release:compare -- [FOLDER | REVISION] [--seeds N]
import { globSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { LEVEL_MAX, lowestLevel } from "@quorate/core";
import {
  applyWith,
  differencesOf,
  programOfCheckout,
  programOfPackage,
} from "../../packages/node/test/levels/compare-builds.ts";
import { logsOf } from "../../packages/node/test/levels/generated-logs.ts";
import { argumentsOf, outputOf, ROOT, runScript, step } from "./steps.ts";
import { ReleaseError, releasesOf } from "./versions.ts";

const USAGE = "write npm run release:compare -- [FOLDER | REVISION] [--seeds N]";

/** Installs a release with its own dependencies, which can change results too. Returns the program that applies logs with it. */
function install(release: string, folder: string): Promise<string> {
  const flags = ["--prefix", folder, "--ignore-scripts", "--no-audit", "--no-fund"];
  const packages = globSync("quorate-*.tgz", { cwd: release }).map((name) => resolve(release, name));
  if (packages.length > 0) {
    step("npm", "install", ...packages, ...flags);
    return programOfPackage(join(folder, "node_modules/quorate"));
  }
  const commit = outputOf("git", "rev-parse", "--verify", `${release}^{commit}`);
  if (commit === undefined)
    throw new ReleaseError(
      `${release} is no Git revision; run git fetch --tags, or name a folder with the npm packages of a release`,
    );
  const archive = join(folder, "sources.tar");
  step("git", "archive", "--output", archive, commit);
  step("tar", "-xf", archive, "-C", folder);
  step("npm", "ci", "--include=dev", ...flags);
  return programOfCheckout(folder);
}

async function compare(previous: string, present: string, seeds: number): Promise<void> {
  const { levelMax } = await applyWith(previous, { level: LEVEL_MAX, logs: [] });
  if (levelMax < lowestLevel() || levelMax > LEVEL_MAX)
    throw new ReleaseError(
      `that release has level ${levelMax}, which this build does not support; name the previous release`,
    );
  for (let level = levelMax; level >= lowestLevel(); level--)
    for (let seed = 1; seed <= seeds; seed++) {
      const input = { level, logs: logsOf(seed) };
      const differences = differencesOf(input, await applyWith(previous, input), await applyWith(present, input));
      const commands = input.logs.reduce((sum, { commits }) => sum + commits.length, 0);
      console.log(
        [`level ${level}, seed ${seed}: ${commands} commands, ${differences.length} differences`, ...differences].join(
          "\n",
        ),
      );
      if (differences.length > 0)
        throw new ReleaseError(
          `results of level ${level} have changed, so replicas would diverge during an upgrade; keep the old results at that level, see docs/contributing/releases.md`,
        );
    }
}

runScript(async () => {
  const { positionals, values } = argumentsOf({ seeds: { type: "string", default: "12" } }, USAGE);
  if (positionals.length > 1 || !/^[1-9]\d*$/.test(values.seeds)) throw new ReleaseError(USAGE);
  const last = releasesOf(ROOT).at(-1);
  const release = positionals[0] ?? (last && `v${last.version}`);
  if (release === undefined) return console.log("No version has been released, so nothing was compared.");
  const folders = [mkdtempSync(join(tmpdir(), "quorate-release-"))];
  try {
    const previous = await install(release, folders[0]!);
    const present = await programOfCheckout(ROOT);
    folders.push(dirname(present));
    await compare(previous, present, Number(values.seeds));
    console.log(`This build gives the same results as ${release}.`);
  } finally {
    for (const folder of folders) rmSync(folder, { recursive: true, force: true });
  }
});
