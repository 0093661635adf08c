// Defines which files of the workspace are counted (instrumented to count their work), and compiles them. The bundles, the
// published packages and the tests all get their counted code from here, so that they have the same counts.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createRequire, type LoadHookSync } from "node:module";
import { dirname, join, posix, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { threadId } from "node:worker_threads";
import type { Plugin } from "esbuild";
import type { Plugin as VitePlugin } from "vitest/config";
import type { Instrumented, instrument } from "../../packages/instrument/src/instrument.ts";
import { type Workspace, workspacesOf } from "./workspaces.ts";

const ROOT = join(import.meta.dirname, "../..");
const TOOL = join(ROOT, "packages/instrument");
const require = createRequire(import.meta.url);

/**
 * Matches the source files that the build turns into counted code: the modules of the services, the Lua and EVM interpreters, and
 * the built-in features of the state machine. It also matches the module of one example, which tests import, and the modules that
 * tests define, which are named `*.counted.ts`.
 */
const COUNTED =
  /^(services\/\w+\/src\/module\/|packages\/(lua|evm)\/src\/|packages\/machine\/src\/(features\/|authoring\/|counted\.ts))|^examples\/presence\/module\.ts$|\.counted\.ts$/;
/**
 * Matches the source files that do not become counted code although they match `COUNTED`: tests, and four further files. All
 * replicas must count the same work, but the work of these files differs between replicas: `code.ts` fills its tables on first
 * use, `keccak.ts` and `words.ts` use native functions where they exist, and `determinism.ts` runs on some replicas only.
 */
const NOT_COUNTED = /\.test\.ts$|^packages\/evm\/src\/(code|keccak|words)\.ts$|\/authoring\/determinism\.ts$/;
/**
 * Matches the core files of the Lua and EVM interpreters. The tool that inserts the work counters treats these files specially,
 * because they already count each operation of the interpreted program themselves.
 */
const INTERPRETERS =
  /^packages\/(lua\/src\/(runtime|table|value|slots)|evm\/src\/(frame|instructions|interpreter|meter|precompiles\/modexp))\.ts$/;
/**
 * Matches the stateless helper files that both the kernel and counted code import. Each of these files is loaded twice: the
 * kernel imports the plain file, and counted code imports a counted copy, which has the suffix `?counted`.
 *
 * All replicas must count the same work. So the kernel must not use the counted copy, because the number of its calls depends on
 * its caches, which differ between replicas.
 */
const SHARED =
  /^packages\/machine\/src\/(index|base\/(arguments|byte-map|byte-string|command|database-names|glob|layout|pack-reply|packing|print-reply|random|reply|sha1))\.ts$/;

/** Matches the files that are not counted, but set the prices, or decide when counted code runs. */
const HOSTS = /^packages\/(core|counters|evm|instrument|machine)\/src\//;
const COUNTS_FILE = "packages/machine/src/features/members/counts.ts";

/** The suffix of the counted copy of a helper that the kernel also uses. */
export const COPY = "?counted";

const nameOf = (path: string): string => relative(ROOT, path).replaceAll(sep, "/");

/** Whether the file is counted if it is imported with this suffix. */
export function isCounted(path: string, suffix = ""): boolean {
  const name = nameOf(path);
  return suffix === COPY ? SHARED.test(name) : COUNTED.test(name) && !NOT_COUNTED.test(name);
}

const hashOf = (...texts: string[]): string => createHash("sha256").update(texts.join("\0")).digest("hex");

/** Replaces a file atomically, because another process may read or write the same file at the same time. */
function replaceFile(path: string, text: string): void {
  const temporary = `${path}.${process.pid}-${threadId}`;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(temporary, text);
  renameSync(temporary, path);
}

/**
 * Returns the cached text for this name and version. On a cache miss, calls `make` and stores the result in a file, which other
 * processes can use too.
 */
function kept(name: string, version: string, make: () => string): string {
  const path = join(TOOL, ".run", name);
  const head = `//${version}\n`;
  try {
    const text = readFileSync(path, "utf8");
    if (text.startsWith(head)) return text.slice(head.length);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
  const text = make();
  replaceFile(path, head + text);
  return text;
}

interface Tool {
  readonly instrument: typeof instrument;
}

let toolVersion: string | undefined;
let tool: Tool | undefined;

function versionOfTool(): string {
  const sources = readdirSync(join(TOOL, "src")).map((name) => join(TOOL, "src", name));
  const paths = [...sources.sort(), import.meta.filename, join(ROOT, "package-lock.json")];
  return hashOf(ROOT, ...paths.map((path) => readFileSync(path, "utf8")));
}

/**
 * Loads the tool that inserts the work counters into source code. It is bundled with its libraries first, because `require`
 * fails for an ES module that the program is importing at the same time.
 */
function loadTool(): Tool {
  const options = { bundle: true, format: "cjs", platform: "node", external: ["esbuild"], write: false };
  const entryPoints = [join(TOOL, "src/instrument.ts")];
  kept("tool.cjs", toolVersion!, () => require("esbuild").buildSync({ ...options, entryPoints }).outputFiles[0].text);
  return require(join(TOOL, ".run/tool.cjs"));
}

/**
 * Returns the hash of all code that can change a count. Even a comment changes it. That is harmless, because replicas with different
 * hashes only turn their counters off until they have the same one.
 */
export function hashOfCounts(): string {
  const sourcesOf = ({ folder }: Workspace): string[] =>
    readdirSync(join(ROOT, folder, "src"), { recursive: true, encoding: "utf8" }).map((name) =>
      join(ROOT, folder, "src", name),
    );
  const names = workspacesOf(ROOT)
    .flatMap(sourcesOf)
    .filter((path) => /(?<!\.test)\.ts$/.test(path) && (isCounted(path) || HOSTS.test(nameOf(path))))
    .map(nameOf);
  const textOf = (name: string): string => readFileSync(join(ROOT, name), "utf8").replaceAll("\r", "");
  return hashOf(...[...names.sort(), "scripts/build/counted.ts", "package-lock.json"].map(textOf)).slice(0, 16);
}

/** Returns the counted JavaScript of a file, and its source map. Throws if the file cannot be counted. */
export function countedCode(path: string): Instrumented {
  const name = nameOf(path);
  const text = readFileSync(path, "utf8");
  const source = name === COUNTS_FILE ? text.replace(/0{16}/, hashOfCounts()) : text;
  const compile = () => {
    const isShared = (specifier: string): boolean => SHARED.test(posix.join(posix.dirname(name), specifier));
    const relativeSpecifierOf = (specifier: string): string => (isShared(specifier) ? specifier + COPY : specifier);
    tool ??= loadTool();
    return JSON.stringify(
      tool.instrument(source, {
        file: path,
        isInterpreter: INTERPRETERS.test(name),
        hasByteStrings: true,
        hasGuards: false,
        relativeSpecifierOf,
      }),
    );
  };
  toolVersion ??= versionOfTool();
  return JSON.parse(kept(`${name}.json`, hashOf(toolVersion, source), compile));
}

function withInlineMap({ code, map }: Instrumented): string {
  return `${code}\n//# sourceMappingURL=data:application/json;base64,${Buffer.from(map).toString("base64")}\n`;
}

export const esbuildPlugin: Plugin = {
  name: "counted-modules",
  setup(build) {
    build.onLoad({ filter: /\.ts$/ }, ({ path, suffix }) =>
      isCounted(path, suffix) ? { contents: withInlineMap(countedCode(path)), loader: "js" } : undefined,
    );
  },
};

function countedModule(id: string): Instrumented | undefined {
  const [path = "", suffix] = id.split(/(?=\?)/);
  return isCounted(path, suffix) ? countedCode(path) : undefined;
}

export const vitePlugin: VitePlugin = {
  name: "counted-modules",
  enforce: "pre",
  load: countedModule,
  // Vitest caches a module by the text of its file, but counted code also depends on the tool and on `hashOfCounts`.
  configureVitest: ({ defineCacheKeyGenerator }) => defineCacheKeyGenerator(({ id }) => countedModule(id)?.code),
};

/** Returns the JavaScript of a file that is not counted. That of the workspace is cached, so that no later process compiles it. */
function plainCode(path: string): string {
  const source = readFileSync(path, "utf8");
  const options = { loader: "ts", target: "node26", sourcefile: path, sourcemap: "inline", sourcesContent: false };
  const compile = () => require("esbuild").transformSync(source, options).code;
  if (!path.startsWith(ROOT + sep)) return compile();
  toolVersion ??= versionOfTool();
  return kept(`${nameOf(path)}.js`, hashOf(toolVersion, source), compile);
}

/**
 * The `load` hook for the module loader of Node.js, which loader.mjs registers. It compiles TypeScript, with counters if the file
 * must be counted code. It leaves all other files to the next hook.
 */
export const load: LoadHookSync = (url, context, nextLoad) => {
  const path = url.startsWith("file:") ? fileURLToPath(url) : "";
  if (!path.endsWith(".ts")) return nextLoad(url, context);
  const source = isCounted(path, new URL(url).search) ? withInlineMap(countedCode(path)) : plainCode(path);
  return { format: "module", source, shortCircuit: true };
};
