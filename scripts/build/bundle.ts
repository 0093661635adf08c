// Bundles the command of a package into plain JavaScript, for `npm start`, `npm run quorate`, `npm run sim` and the published
// `quorate` command. A bundle starts and runs faster than several hundred files. In a clone, it is rebuilt if a source is newer.
// It is two folders below the package, where the command finds its version in `../../package.json`.
import { existsSync, mkdirSync, mkdtempDisposableSync, statSync } from "node:fs";
import { join } from "node:path";
import type { BuildOptions, Plugin } from "esbuild";
import { buildConsole } from "./console.ts";
import { esbuildPlugin as countedModules } from "./counted.ts";
import { scopeChunks } from "./scoped-chunks.ts";
import { newestSource, replaceFolder } from "./sources.ts";

/**
 * The flags of Node.js with which replicas run, here as in the image and in the unit for systemd. V8's memory reducer collects the
 * heap of an idle process, and discards optimized code when it does. Only the command line can turn it off.
 */
export const NODE_FLAGS: readonly string[] = ["--no-memory-reducer"];

export interface Bundle extends Disposable {
  readonly entry: string;
  remove(): void;
}

/**
 * Bundles `packages/<name>/src/bin.ts` unless the bundle is up to date, and returns the path of the bundle. `root` is the folder
 * of the workspace.
 */
export async function bundleCommand(root: string, name = "node"): Promise<string> {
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

/**
 * Bundles the `quorate` program into a new folder for the caller alone. The shared bundle is not used, because another build
 * could replace it while replicas still load files from it. Returns the entry file, and a function that removes the folder.
 *
 * With `isPublished`, the npm dependencies stay outside, so that they keep their licences, and users can audit and update them.
 */
export async function copyCommand(root: string, { isPublished = false } = {}): Promise<Bundle> {
  await buildConsole(root);
  const home = join(root, "packages/node/.run");
  mkdirSync(home, { recursive: true });
  const copy = mkdtempDisposableSync(join(home, "bundle-"));
  await buildCommand(root, "node", copy.path, isPublished ? [installedPackagesStay] : []);
  return { entry: join(copy.path, "bin.mjs"), remove: copy.remove, [Symbol.dispose]: copy.remove };
}

/**
 * Bundles the command-line program of the package `name` into `outdir`. By default, the bundle includes the npm dependencies, because
 * loading their hundreds of files takes a quarter of the start-up time. LMDB stays external because it has native code.
 */
async function buildCommand(root: string, name: string, outdir: string, plugins: Plugin[] = []): Promise<void> {
  await inOnePiece(root, `packages/${name}/src/bin.ts`, {
    outdir,
    absWorkingDir: root,
    outExtension: { ".js": ".mjs" },
    splitting: true,
    // Each process keeps the source maps in memory, and a stack trace needs only their positions.
    sourcesContent: false,
    plugins: [httpByRequire, ...plugins, countedModules],
    external: ["lmdb"],
    // Packages in CommonJS load the modules of Node.js with `require`.
    banner: {
      js: 'import { createRequire as requireOf } from "node:module"; const require = requireOf(import.meta.url);',
    },
  });
  scopeChunks(outdir);
}

/**
 * Bundles the file `entry` and the project's code that it imports, with esbuild. `entry` is relative to the repository's folder
 * `root`. `output` has further esbuild options, such as the output file.
 */
export async function inOnePiece(root: string, entry: string, output: BuildOptions): Promise<void> {
  const { build } = await import("esbuild");
  await build({ ...bundleOptions(), entryPoints: [join(root, entry)], ...output });
}

/** Returns the esbuild options that bundle all code of the workspace. Installed packages stay external. */
export function bundleOptions(): BuildOptions {
  return {
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    conditions: ["@quorate/source"],
    sourcemap: true,
    plugins: [installedPackagesStay, countedModules],
    logLevel: "warning",
  };
}

/** An esbuild plugin that replaces each import of `node:http` by `required-http.cjs`, for a quicker start. */
const httpByRequire: Plugin = {
  name: "http-by-require",
  setup(build) {
    build.onResolve({ filter: /^node:http$/ }, ({ kind, path }) =>
      kind === "require-call" ? { path, external: true } : { path: join(import.meta.dirname, "required-http.cjs") },
    );
  },
};

/**
 * An esbuild plugin that marks installed packages as external. The bundle imports them from `node_modules`, either at the root or
 * in the package that needs them.
 */
const installedPackagesStay: Plugin = {
  name: "installed-packages-stay",
  setup(build) {
    build.onResolve({ filter: /^[^./]/ }, ({ kind, path }) =>
      kind === "entry-point" || path.startsWith("@quorate/") ? undefined : { path, external: true },
    );
  },
};
