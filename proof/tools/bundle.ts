// Bundles `sources.ts` with an engine that records its actions, so that the engine's own sources need no hooks.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { compileFunction } from "node:vm";
import { build, type PluginBuild } from "esbuild";
import { esbuildPlugin as countedModules } from "../../scripts/build/counted.ts";
import { type Edit, mutate } from "../../scripts/mutations/mutations.ts";
import { ROOT } from "./coq.ts";
import type * as sources from "./sources.ts";

export type Sources = typeof sources;

const RUNTIME = join(ROOT, "packages/engine/src/runtime.ts");
/** The imports of the runtime that `recorded-engine.ts` replaces. */
const RECORDED = /^\.\/(core|apply\/reads|byzantine\/signer|sync\/recovery)\.ts$/;

export async function loadSources(mutations: readonly Edit[] = []): Promise<Sources> {
  const setup = (bundler: PluginBuild): void => {
    bundler.onResolve({ filter: RECORDED }, ({ importer }) =>
      importer === RUNTIME ? { path: join(ROOT, "proof/tools/recorded-engine.ts") } : undefined,
    );
    for (const mutation of mutations)
      bundler.onLoad({ filter: new RegExp(`${mutation.file}$`) }, ({ path }) => ({
        contents: mutate(readFileSync(path, "utf8"), mutation),
        loader: "ts",
      }));
  };
  const { outputFiles } = await build({
    entryPoints: [join(ROOT, "proof/tools/sources.ts")],
    bundle: true,
    conditions: ["@quorate/source"],
    format: "cjs",
    logLevel: "error",
    platform: "node",
    plugins: [{ name: "record", setup }, countedModules],
    write: false,
  });
  const module = { exports: {} };
  compileFunction(outputFiles[0]!.text, ["module", "require"])(module, createRequire(import.meta.url));
  return module.exports as Sources;
}
