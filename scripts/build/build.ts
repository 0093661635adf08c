// Builds the packages for publication into dist/: for each one a folder, as `npm publish` needs it, and its tarball. On Linux,
// it also builds the archive for servers.
//
//   npm run build -- [--all-architectures]
//
// The workspace runs from source: its manifests contain a `@quorate/source` export condition and are private. The published
// manifests have neither, so no setting of a user's bundler or compiler can select source files that the tarball lacks.
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { ARCHITECTURES, type Architecture, buildArchives, HOST } from "./archive.ts";
import { copyCommand } from "./bundle.ts";
import { COPY, countedCode, isCounted } from "./counted.ts";
import { npmPack, run } from "./run.ts";
import { workspacesOf } from "./workspaces.ts";

const ROOT = join(import.meta.dirname, "../..");
const SOURCE_CONDITION = "@quorate/source";
/** The workspaces that are published as packages. */
export const PUBLISHED = workspacesOf(ROOT).filter(({ manifest }) => manifest.files !== undefined);

/** Whether a file is copied into the published package. From the folder `contracts`, only the Solidity sources are published. */
const isPublished = (path: string): boolean => basename(dirname(path)) !== "contracts" || path.endsWith(".sol");

export interface BuiltPackage {
  readonly name: string;
  readonly folder: string;
  readonly tarball: string;
  readonly files: number;
  readonly packedBytes: number;
  readonly unpackedBytes: number;
}

export async function buildPackages(destination: string): Promise<readonly BuiltPackage[]> {
  run(process.execPath, [join(ROOT, "scripts/build/console.ts")]);
  run(process.execPath, [join(ROOT, "services/ledger/contracts/compile.ts")]);
  const packages: BuiltPackage[] = [];
  for (const workspace of PUBLISHED) {
    const source = join(ROOT, workspace.folder);
    const folder = join(destination, basename(source));
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    const tsc = join(ROOT, "scripts/node_modules/typescript/bin/tsc");
    // `npm run check` checks the types. Here each package would check all the packages that it imports once more.
    run(process.execPath, [tsc, "-p", join(source, "tsconfig.json"), "--noCheck", "--outDir", join(folder, "dist")]);
    writeCountedFiles(join(source, "src"), join(folder, "dist"));
    const manifest = {
      ...publishedManifest(JSON.parse(readFileSync(join(source, "package.json"), "utf8"))),
      ...repositoryOf(workspace.folder),
    };
    if (manifest.name === "quorate") {
      await writeCommand(join(folder, "dist"));
      Object.assign(manifest, dependenciesOfBundle(manifest));
    }
    writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
    // Files that the compiler does not make.
    for (const extra of manifest.files.filter((path) => path !== "dist"))
      cpSync(join(source, extra), join(folder, extra), { recursive: true, filter: isPublished });
    cpSync(join(source, "README.md"), join(folder, "README.md"));
    cpSync(join(ROOT, "LICENSE"), join(folder, "LICENSE"));
    packages.push({ name: manifest.name, folder, ...pack(folder, destination) });
  }
  return packages;
}

/** Replaces the compiled entry of the `quorate` command by its bundle, which imports no code of the libraries. */
async function writeCommand(destination: string): Promise<void> {
  // The bundle is built inside the workspace, so that its source maps have only paths that are relative to the repository.
  const { entry, remove } = await copyCommand(ROOT, { isPublished: true });
  cpSync(dirname(entry), join(destination, "command"), { recursive: true });
  remove();
  for (const name of ["bin.js", "bin.d.ts"]) rmSync(join(destination, name));
}

/**
 * Returns the dependencies of a package, together with those of all packages of the workspace that it needs. Its bundle imports
 * them directly, and strict package managers allow that only for declared dependencies.
 */
function dependenciesOfBundle(manifest: Dependencies): Dependencies {
  const inner = PUBLISHED.filter((each) => each.manifest.name in (manifest.dependencies ?? {}));
  const all = [manifest, ...inner.map((each) => dependenciesOfBundle(each.manifest as Dependencies))];
  return {
    dependencies: Object.assign({}, ...all.map((each) => each.dependencies)),
    optionalDependencies: Object.assign({}, ...all.map((each) => each.optionalDependencies)),
  };
}

/**
 * Writes the counted code of a package into its build output. For each source file that must be counted code, it overwrites the
 * compiler's output with the instrumented version. A helper that both counted and uncounted code import gets an additional
 * instrumented copy, `NAME.counted.js`. In the workspace, that copy is imported with the suffix `?counted`; here it is a separate
 * file, because some bundlers do not support such a suffix.
 */
function writeCountedFiles(sources: string, destination: string): void {
  const published = (path: string): string => path.replace(`.ts${COPY}`, ".counted.js").replace(/\.ts$/, ".js");
  for (const name of readdirSync(sources, { recursive: true, encoding: "utf8" }).filter((each) => each.endsWith(".ts")))
    for (const suffix of ["", COPY].filter((each) => isCounted(join(sources, name), each))) {
      const { code } = countedCode(join(sources, name));
      const relativeImport = /(?<=^(?:(?:import|export) .*|\} )from ")\.[^"]*(?=";$)/gm;
      writeFileSync(join(destination, published(name + suffix)), code.replace(relativeImport, published));
    }
}

interface Dependencies {
  readonly dependencies?: object;
  readonly optionalDependencies?: object;
}

interface Manifest extends Dependencies {
  readonly name: string;
  readonly files: readonly string[];
  readonly exports: Exports;
  readonly private?: boolean;
  readonly devDependencies?: object;
}

type Exports = string | { readonly [condition: string]: Exports };

function publishedManifest({ private: _private, devDependencies: _devDependencies, ...manifest }: Manifest): Manifest {
  // By default, npm publishes packages of a scope as private ones.
  return { ...manifest, exports: withoutSource(manifest.exports), publishConfig: { access: "public" } } as Manifest;
}

/**
 * Returns the field `repository` for a published package.json if the build runs in GitHub Actions, and an empty object otherwise.
 * npm accepts a package's provenance statement only if this field names the repository in which the package was built.
 */
function repositoryOf(directory: string): object {
  const { GITHUB_REPOSITORY: name, GITHUB_SERVER_URL: server } = process.env;
  return name && server ? { repository: { type: "git", url: `git+${server}/${name}.git`, directory } } : {};
}

function withoutSource(exports: Exports): Exports {
  if (typeof exports === "string") return exports;
  const published = Object.entries(exports).filter(([condition]) => condition !== SOURCE_CONDITION);
  return Object.fromEntries(published.map(([key, value]) => [key, withoutSource(value)]));
}

function pack(folder: string, destination: string): Omit<BuiltPackage, "name" | "folder"> {
  const report = npmPack(folder, destination);
  return {
    tarball: join(destination, report.filename),
    files: report.entryCount,
    packedBytes: report.size,
    unpackedBytes: report.unpackedSize,
  };
}

if (import.meta.main) {
  const [flag, ...others] = process.argv.slice(2);
  const isForAll = flag === "--all-architectures";
  if (others.length > 0 || (flag !== undefined && !isForAll)) {
    console.error("quorate: write npm run build, or npm run build -- --all-architectures");
    process.exit(2);
  }
  const destination = join(ROOT, "dist");
  rmSync(destination, { recursive: true, force: true });
  const kilobytes = (bytes: number): string => `${(bytes / 1000).toFixed(1)} kB`.padStart(12);
  console.log(`${"package".padEnd(20)}${"files".padStart(6)}${"packed".padStart(12)}${"unpacked".padStart(12)}`);
  const packages = await buildPackages(destination);
  for (const { name, files, packedBytes, unpackedBytes } of packages)
    console.log(`${name.padEnd(20)}${String(files).padStart(6)}${kilobytes(packedBytes)}${kilobytes(unpackedBytes)}`);
  console.log("\nTo install them in another project: npm install PATH/TO/quorate/dist/*.tgz");
  if (HOST === undefined)
    console.log("The archive for servers and the image need a build on Linux, on x86-64 or 64-bit Arm.");
  else
    for (const archive of await buildArchives(
      destination,
      isForAll ? (Object.keys(ARCHITECTURES) as Architecture[]) : [HOST],
    ))
      console.log(`The archive for servers: ${archive} (${Math.round(statSync(archive).size / 1e6)} MB)`);
}
