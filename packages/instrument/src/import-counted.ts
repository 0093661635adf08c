// Turns an application's module into counted code: either while the program starts, or when it is bundled.
//
// If a file or one of its imports uses `defineModule`, the file becomes a `ModuleBundle`, which `realm.ts` runs. Any other file, such as
// the module of a service, runs in the host's realm, and is searched for hidden state instead.
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { builtinModules } from "node:module";
import { dirname, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { parse } from "acorn";
import { type BuildFailure, type BuildOptions, build, type Metafile, type Plugin } from "esbuild";
import { instrument, UncountableError, withInlineMap } from "./instrument.ts";
import type { ModuleBundle } from "./realm.ts";
import { childrenOf, isFunction, type Node } from "./syntax.ts";

/** The module and the replica must share one copy of these packages, because the counters are in one of them. */
const QUORATE = ["quorate", "@quorate/*"];

/**
 * Returns an esbuild plugin that turns the files whose paths match `filter` into counted code. It bundles a file that uses
 * `defineModule` as `importCounted` does, together with all its imports. Other installed packages stay as they are.
 */
export function countModules(filter: RegExp): Plugin {
  return {
    name: "count-modules",
    setup(bundler) {
      bundler.onLoad({ filter }, async ({ path }) => {
        if (!isOwnCode(path)) return undefined;
        const { definesModules, exports, files } = await survey(path);
        if (!definesModules) return { contents: await countedCode(path, false), loader: "js" };
        const lines = [
          'import { loadModules } from "@quorate/instrument/realm";',
          `const loaded = loadModules(${JSON.stringify(await bundleModules(path))});`,
          ...exports
            .map((name) => JSON.stringify(name))
            .map((name, at) => `const value${at} = loaded[${name}]; export { value${at} as ${name} };`),
        ];
        return { contents: lines.join("\n"), loader: "js", watchFiles: files };
      });
    },
  };
}

/**
 * Loads a file of TypeScript or JavaScript as counted code, together with the files that it imports. Returns its exports. A module
 * of `defineModule` among them starts each command from a fresh evaluation of these files, in a frozen realm. Throws an
 * `UncountableError` if the code uses a built-in function for which no cost is defined, or a function changes a top-level variable.
 *
 * @example
 * const { tickets } = await importCounted<typeof import("./tickets.ts")>(new URL("./tickets.ts", import.meta.url));
 */
export async function importCounted<Exports = Record<string, unknown>>(file: URL): Promise<Exports> {
  const given = fileURLToPath(file);
  // The compiler of TypeScript renames the file, and does not rewrite a URL.
  const compiled = given.replace(/\.(m?)ts$/, ".$1js");
  const path = !existsSync(given) && existsSync(compiled) ? compiled : given;
  if ((await survey(path)).definesModules) {
    const { loadModules } = await import("./realm.ts");
    return loadModules(await bundleModules(path)) as Exports;
  }
  const { output, text } = await bundle(path, { ...AS_FUNCTION, sourcemap: "inline", plugins: [countAll(false)] });
  const loaded = new Map<string, unknown>();
  for (const { path: name } of output.imports) loaded.set(name, { ...(await import(name)), __esModule: true });
  const module = { exports: {} };
  // biome-ignore lint/security/noGlobalEval: the text is the caller's own module; Node.js applies source maps to such code
  const run = globalThis.eval(`${text}//# sourceURL=${urlOf(path)}`);
  try {
    run(module, (name: string) => loaded.get(name));
  } catch (error) {
    const isRefusal = error instanceof TypeError && "code" in error && error.code === "uncountable";
    throw isRefusal ? new UncountableError(error.message) : error;
  }
  return module.exports as Exports;
}

const urlOf = (path: string): string => pathToFileURL(`${path}.counted.js`).href;

function isOwnCode(path: string): boolean {
  if (!/\.[cm]?[jt]sx?$/.test(path) || /[\\/]node_modules[\\/]/.test(path)) return false;
  if (/\.m?[jt]s$/.test(path)) return true;
  throw new UncountableError(`${path}: this type of file cannot be counted; use an ES module in a .ts or .js file`);
}

const countedCode = async (file: string, startsFresh: boolean): Promise<string> =>
  withInlineMap(instrument(await readFile(file, "utf8"), { file, startsFresh }));

const countAll = (startsFresh: boolean): Plugin => ({
  name: "count-all",
  setup: (bundler) =>
    bundler.onLoad({ filter: /./ }, async ({ path }) =>
      isOwnCode(path) ? { contents: await countedCode(path, startsFresh), loader: "js" } : undefined,
    ),
});

/** The options that make the text of an `Evaluate`. */
const AS_FUNCTION: BuildOptions = {
  format: "cjs",
  // Without the directive, the mode would depend on a `tsconfig.json` that only some machines may have.
  banner: { js: '(function (module, require, $prices, $left) { "use strict";' },
  footer: { js: "})" },
};

interface Bundled {
  readonly text: string;
  readonly inputs: Metafile["inputs"];
  readonly output: Metafile["outputs"][string];
}

async function bundle(path: string, options: BuildOptions): Promise<Bundled> {
  const { metafile, outputFiles } = await build({
    entryPoints: [path],
    outfile: `${path}.counted.js`,
    absWorkingDir: dirname(path),
    bundle: true,
    platform: "node",
    target: "node26",
    logLevel: "silent",
    external: QUORATE,
    ...options,
    write: false,
    metafile: true,
  }).catch((failure: BuildFailure) => {
    const refusals = failure.errors?.filter(({ detail }) => detail instanceof UncountableError) ?? [];
    throw refusals.length === 0 ? failure : new UncountableError(refusals.map(({ text }) => text).join("\n"));
  });
  return { text: outputFiles![0]!.text, inputs: metafile!.inputs, output: Object.values(metafile!.outputs)[0]! };
}

interface Survey {
  readonly definesModules: boolean;
  readonly exports: readonly string[];
  /** The paths of the file and of all that it imports. */
  readonly files: string[];
}

/** Finds out whether a file or one of its imports uses `defineModule`. If so, refuses the imports that the realm lacks. */
async function survey(path: string): Promise<Survey> {
  const { inputs, output, text } = await bundle(path, { format: "esm" });
  const specifiers = parse(text, { ecmaVersion: "latest", sourceType: "module" }).body.flatMap((node) =>
    node.type === "ImportDeclaration" && /^@?quorate\b/.test(String(node.source.value)) ? node.specifiers : [],
  );
  const names = specifiers.flatMap((each) => ("imported" in each && "name" in each.imported ? each.imported.name : []));
  const hasNamespace = specifiers.length > names.length;
  const definesModules = names.includes("defineModule") || (hasNamespace && /\bdefineModule\b/.test(text));
  const others = new Set(names.filter((name) => name !== "defineModule" && name !== "Refusal"));
  if (definesModules && others.size > 0)
    throw new UncountableError(
      `${path}: a module of defineModule gets only defineModule and Refusal from Quorate; move the code that uses ${[...others].join(", ")} to a file that the module does not import`,
    );
  const files = Object.keys(inputs).map((name) => resolve(dirname(path), name));
  return { definesModules, exports: output.exports, files };
}

let realmTexts: Promise<readonly [Bundled, Bundled]> | undefined;

async function bundleModules(path: string): Promise<ModuleBundle> {
  // The realm has no API of Node.js, so a package's build for browsers is the one that can run in it.
  const { text } = await bundle(path, {
    ...AS_FUNCTION,
    platform: "browser",
    external: [...QUORATE, "node:*", ...builtinModules],
    sourcemap: "inline",
    plugins: [countAll(true)],
  });
  // Only the workspace has this condition, and the names without an ending suit both its sources and the published files.
  const options = { ...AS_FUNCTION, conditions: ["@quorate/source"] };
  const guest = fileURLToPath(new URL("guest", import.meta.url));
  realmTexts ??= Promise.all([
    bundle(guest, { ...options, external: [] }),
    bundle(guest, { ...options, entryPoints: ["@quorate/counters/prices"], external: ["*/tally.ts", "*/tally.js"] }),
  ]);
  const [{ text: guestText }, { text: pricesText }] = await realmTexts;
  const [wrapper] = childrenOf(parse(text, { ecmaVersion: "latest" }).body[0]!);
  return { url: urlOf(path), text, topLevelNodes: nodesIn(childrenOf(wrapper!)), guestText, pricesText };
}

/** Counts the syntax nodes outside of functions. It omits directives, because a `tsconfig.json` can add one. */
function nodesIn(nodes: readonly Node[]): number {
  let count = 0;
  for (const node of nodes) if (!("directive" in node)) count += 1 + (isFunction(node) ? 0 : nodesIn(childrenOf(node)));
  return count;
}
