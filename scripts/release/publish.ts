// Builds the packages, the archives, the image and the chart. With --push, it then publishes them; it can be repeated after a failure.
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { LEVEL_MAX } from "@quorate/core";
import { workspacesOf } from "../build/workspaces.ts";
import { outputOf, ROOT, runScript, step } from "./steps.ts";
import { CHART, checkReleased, ReleaseError } from "./versions.ts";

/**
 * The default values of the environment variables that name the registries for the npm packages, the image and the Helm chart.
 * They are for a dry run, which publishes nothing and so needs no real registry.
 */
const PLACEHOLDERS = {
  NPM_REGISTRY: "",
  IMAGE_REPOSITORY: "localhost/quorate",
  CHART_REPOSITORY: "oci://localhost/charts",
};

/** The platforms of the published image. */
const PLATFORMS = "linux/amd64,linux/arm64";

function buildChart(image: string): void {
  const copy = join(ROOT, "dist/chart");
  cpSync(join(ROOT, CHART), copy, { recursive: true });
  const values = join(copy, "values.yaml");
  writeFileSync(values, readFileSync(values, "utf8").replace(/^image: .*$/m, `image: ${JSON.stringify(image)}`));
  step("helm", "lint", "--strict", copy);
  step("helm", "package", copy, "--destination", copy);
}

runScript(() => {
  const [flag, tag, ...others] = process.argv.slice(2);
  const isPush = flag === "--push";
  if (flag !== undefined && (!isPush || !tag?.startsWith("v") || others.length > 0))
    throw new ReleaseError("write npm run release:publish for a dry run, or npm run release:publish -- --push TAG");
  const version: string = tag?.slice(1) ?? JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")).version;
  if (isPush) checkReleased(ROOT, version, LEVEL_MAX);
  const variable = (name: keyof typeof PLACEHOLDERS): string => {
    if (isPush && !process.env[name])
      throw new ReleaseError(`${name} is missing; set it as docs/contributing/releases.md describes`);
    return process.env[name] || PLACEHOLDERS[name];
  };
  const npm = variable("NPM_REGISTRY");
  const charts = variable("CHART_REPOSITORY");
  const image = `${variable("IMAGE_REPOSITORY")}:${version}`;
  const builder = process.env["IMAGE_BUILDER"] || "docker";
  const base = process.env["IMAGE_BASE"] ? ["--build-arg", `BASE=${process.env["IMAGE_BASE"]}`] : [];
  const registry = npm === "" ? [] : ["--registry", npm];
  const publish = (folder: string): [string, ...string[]] => [
    ...(["npm", "publish", `./dist/${basename(folder)}`, "--ignore-scripts", "--loglevel=warn"] as const),
    ...["--tag", version.includes("-") ? "next" : "latest", ...registry],
  ];
  // Each package is listed after its dependencies. Packages that are already published are skipped, because a registry accepts
  // each version only once.
  const missing = workspacesOf(ROOT)
    .filter(({ manifest }) => manifest.files !== undefined)
    .filter(
      ({ manifest }) => !isPush || !outputOf("npm", "view", `${manifest.name}@${version}`, "version", ...registry),
    );

  step("npm", "run", "build", "--", "--all-architectures");
  // Without --force, npm refuses even the dry run of a published version, so a release that failed halfway could not be repeated.
  for (const { folder } of missing) step(...publish(folder), "--dry-run", "--force");
  buildChart(image);
  const imageFiles = ["--file", "deploy/image/Dockerfile", "--tag", image, ...base, "dist/image"];
  const buildAll = ["docker", "buildx", "build", "--platform", PLATFORMS, "--provenance=mode=max"] as const;
  // Other platforms need an emulator, which the workflow installs. It builds them before the first upload, so a failure uploads nothing.
  if (isPush || process.env["GITHUB_ACTIONS"]) step(...buildAll, ...imageFiles);
  else step(builder, "build", ...imageFiles);

  const pushes: readonly (readonly [string, ...string[]])[] = [
    ...missing.map(({ folder }) => [...publish(folder), "--provenance"] as const),
    [...buildAll, "--push", ...imageFiles],
    ["helm", "push", `dist/chart/quorate-${version}.tgz`, charts],
  ];
  if (isPush) for (const command of pushes) step(...command);
  else
    console.log(
      [
        "",
        "This was a dry run. With --push, these commands follow:",
        ...pushes.map((words) => `  ${words.join(" ")}`),
      ].join("\n"),
    );
});
