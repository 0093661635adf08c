// Checks the manifests and the types of the published packages with third-party linters. `pack.all.test.ts` installs and runs them.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { temporaryDirectory } from "@quorate/test-kit";
import { publint } from "publint";
import { formatMessage } from "publint/utils";
import { beforeAll, describe, expect, it } from "vitest";
import { type BuiltPackage, buildPackages, PUBLISHED } from "./build/build.ts";
import { env, throwOutput } from "./testing/package-tools.ts";

const root = join(import.meta.dirname, "..");
const run = promisify(execFile);
const BUILD_MS = 900_000;

describe("the published packages", () => {
  let packages: readonly BuiltPackage[];
  beforeAll(async () => {
    packages = await buildPackages(temporaryDirectory("packages"));
  }, BUILD_MS);

  it("are accepted by publint", async () => {
    for (const { folder } of packages) {
      const { messages, pkg } = await publint({ pkgDir: folder, strict: true, pack: false });
      expect(messages.map((message) => formatMessage(message, pkg ?? {}))).toEqual([]);
    }
  });

  it.each(PUBLISHED.map(({ manifest }) => manifest.name))(
    "%s is accepted by npm publish and are-the-types-wrong",
    async (name) => {
      const attw = join(root, "scripts/node_modules/@arethetypeswrong/cli/dist/index.js");
      const { folder, tarball } = packages.find((each) => each.name === name)!;
      const { stderr } = await run("npm", ["publish", "--dry-run", "--ignore-scripts"], {
        env,
        timeout: 240_000,
        cwd: folder,
      });
      expect(stderr).not.toContain("auto-corrected");
      await run(process.execPath, [attw, tarball, "--profile", "esm-only", "--format", "ascii"]).catch(throwOutput);
    },
  );
});
