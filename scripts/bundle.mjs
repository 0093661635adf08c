// Bundles the command of a package into plain JavaScript, for `npm start`, `npm run quorate` and `npm run sim`. From
// source, each process would compile several hundred files at its start. The bundle is rebuilt if a source is newer.
// It is two folders below the package, where the command finds its version in `../../package.json`.
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { buildConsole } from "./console.mjs";
import { esbuildPlugin as countedModules } from "./counted.mjs";
import { newestSource, replaceFolder } from "./sources.mjs";

/** Path of the bundle of `packages/<name>/src/bin.ts`; `root` is the workspace. */
export async function bundleCommand(root, name = "node") {
  if (name === "node") await buildConsole(root);
  const home = join(root, "packages", name, ".run");
  const folder = join(home, "bundle");
  const entry = join(folder, "bin.mjs");
  if (existsSync(entry) && statSync(entry).mtimeMs > newestSource(root)) return entry;
  const temporary = join(home, `making-${process.pid}`);
  await buildCommand(root, name, temporary);
  replaceFolder(folder, temporary);
  return entry;
}

/** A private bundle, which no other build replaces while replicas load from it. */
export async function copyCommand(root) {
  await buildConsole(root);
  const home = join(root, "packages/node/.run");
  mkdirSync(home, { recursive: true });
  const copy = mkdtempSync(join(home, "bundle-"));
  await buildCommand(root, "node", copy);
  return { entry: join(copy, "bin.mjs"), remove: () => rmSync(copy, { recursive: true, force: true }) };
}

/** With the installed packages: to load their hundreds of files takes a quarter of the start. LMDB has native code. */
const buildCommand = (root, name, outdir) =>
  inOnePiece(root, `packages/${name}/src/bin.ts`, {
    outdir,
    outExtension: { ".js": ".mjs" },
    splitting: true,
    plugins: [countedModules],
    external: ["lmdb"],
    // Packages in CommonJS load the modules of Node.js with `require`.
    banner: {
      js: 'import { createRequire as requireOf } from "node:module"; const require = requireOf(import.meta.url);',
    },
  });

/** Bundles `entry`, a path in the workspace. */
export async function inOnePiece(root, entry, output) {
  const { build } = await import("esbuild");
  await build({ ...bundleOptions(), entryPoints: [join(root, entry)], ...output });
}

/** Options of esbuild that join all code of the workspace; installed packages stay where they are. */
export function bundleOptions() {
  return {
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node20",
    conditions: ["@quorate/source"],
    sourcemap: true,
    plugins: [installedPackagesStay, countedModules],
    logLevel: "warning",
  };
}

/** The bundle imports installed packages from where they are, at the top or below the package that needs them. */
const installedPackagesStay = {
  name: "installed-packages-stay",
  setup(build) {
    build.onResolve({ filter: /^[^./]/ }, ({ kind, path }) =>
      kind === "entry-point" || path.startsWith("@quorate/") ? undefined : { path, external: true },
    );
  },
};
