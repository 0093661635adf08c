// Turns an application's module into counted code: either while the program starts, or when it is bundled.
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type BuildFailure, build, type Plugin } from "esbuild";
import { instrument, UncountableError, withInlineMap } from "./instrument.ts";

/**
 * Returns an esbuild plugin that turns the files whose paths match `filter` into counted code. Installed packages stay as they
 * are.
 */
export function countModules(filter: RegExp): Plugin {
  return {
    name: "count-modules",
    setup(bundler) {
      bundler.onLoad({ filter }, async ({ path }) => {
        if (!/\.[cm]?[jt]sx?$/.test(path) || /[\\/]node_modules[\\/]/.test(path)) return undefined;
        if (!/\.m?[jt]s$/.test(path))
          throw new UncountableError(
            `${path}: this type of file cannot be counted; use an ES module in a .ts or .js file`,
          );
        return { contents: withInlineMap(instrument(await readFile(path, "utf8"), { file: path })), loader: "js" };
      });
    },
  };
}

/**
 * Loads a file of TypeScript or JavaScript as counted code, together with the files that it imports. Returns its exports. Throws
 * an `UncountableError` if the code uses a built-in function for which no cost is defined, or keeps state in variables between
 * commands.
 *
 * @example
 * const { tickets } = await importCounted<typeof import("./tickets.ts")>(new URL("./tickets.ts", import.meta.url));
 */
export async function importCounted<Exports = Record<string, unknown>>(file: URL): Promise<Exports> {
  const given = fileURLToPath(file);
  // The compiler of TypeScript renames the file, and does not rewrite a URL.
  const compiled = given.replace(/\.(m?)ts$/, ".$1js");
  const path = !existsSync(given) && existsSync(compiled) ? compiled : given;
  const { metafile, outputFiles } = await build({
    entryPoints: [path],
    outfile: `${path}.counted.js`,
    absWorkingDir: dirname(path),
    write: false,
    metafile: true,
    bundle: true,
    format: "cjs",
    platform: "node",
    target: "node26",
    sourcemap: "inline",
    logLevel: "silent",
    // The module and the replica must share one copy of these packages, because the counters are in one of them.
    external: ["quorate", "@quorate/*"],
    plugins: [countModules(/./)],
    // Without the directive, the mode would depend on a `tsconfig.json` that only some machines may have.
    banner: { js: '(function (module, require) { "use strict";' },
    footer: { js: "})" },
  }).catch((failure: BuildFailure) => {
    const refusals = failure.errors?.filter(({ detail }) => detail instanceof UncountableError) ?? [];
    throw refusals.length === 0 ? failure : new UncountableError(refusals.map(({ text }) => text).join("\n"));
  });
  const names = Object.values(metafile.outputs).flatMap(({ imports }) => imports.map((each) => each.path));
  const loaded = new Map<string, unknown>();
  for (const name of names) loaded.set(name, { ...(await import(name)), __esModule: true });
  const module = { exports: {} };
  // biome-ignore lint/security/noGlobalEval: the text is the caller's own module; Node.js applies source maps to such code
  const run = globalThis.eval(`${outputFiles[0]!.text}//# sourceURL=${pathToFileURL(`${path}.counted.js`)}`);
  try {
    run(module, (name: string) => loaded.get(name));
  } catch (error) {
    const isRefusal = error instanceof TypeError && "code" in error && error.code === "uncountable";
    throw isRefusal ? new UncountableError(error.message) : error;
  }
  return module.exports as Exports;
}
