// Bundles next-build.ts with a `LEVEL_MAX` that is higher by one, or patch-build.ts. Both get other counts.
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { LEVEL_MAX } from "@quorate/core";
import { atEnd } from "@quorate/test-kit";
import type { Plugin } from "esbuild";
import { bundleOptions, inOnePiece } from "../../../../scripts/build/bundle.ts";

const root = join(import.meta.dirname, "../../../..");

const higherLevel: Plugin = {
  name: "higher-level",
  setup: (build) =>
    build.onLoad({ filter: /core\/src\/level\.ts$/ }, ({ path }) => ({
      loader: "ts",
      contents: readFileSync(path, "utf8").replace(
        `LEVEL_MAX: Level = ${LEVEL_MAX}`,
        `LEVEL_MAX: Level = ${LEVEL_MAX + 1}`,
      ),
    })),
};

const otherCounts = (counts: string): Plugin => ({
  name: "other-counts",
  setup: (build) =>
    build.onLoad({ filter: /members\/counts\.ts$/ }, () => ({ contents: `export const COUNTS = "${counts}";` })),
});

/**
 * Bundles the `quorate` program of an imagined release, and returns its path. The bundle is removed
 * when the current test ends, or at `endScope` outside of a test. Replicas take builds with different `counts` for different versions.
 */
export async function bundleNextBuild(kind: "next" | "patch" = "next", counts = "0123456789abcdef"): Promise<string> {
  const folder = join(root, "packages/node/.run", `${kind}-${counts}-${process.pid}`);
  atEnd(() => rmSync(folder, { recursive: true, force: true }));
  const outfile = join(folder, "bin.mjs");
  await inOnePiece(root, `packages/node/test/levels/${kind}-build.ts`, {
    outfile,
    plugins: [otherCounts(counts), ...bundleOptions().plugins!, ...(kind === "next" ? [higherLevel] : [])],
  });
  return outfile;
}
