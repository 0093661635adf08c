// The package for servers: `quorate` with all packages of the workspace that it needs, so that one tarball installs by itself.
//
// A registry gets the separate packages instead. A program that imports `quorate` and `@quorate/machine` must not get two copies.
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

type Versions = Readonly<Record<string, string>>;

interface Manifest {
  readonly version: string;
  readonly files: readonly string[];
  readonly dependencies?: Versions;
  readonly optionalDependencies?: Versions;
}

/**
 * The entries of `package-lock.json`, keyed by the folder of each package. An entry has the field `os` only if the package is a
 * native build for one platform.
 */
type Locked = Readonly<Record<string, Omit<Manifest, "files"> & { readonly os?: readonly string[] }>>;
type Dependencies = Record<(typeof KINDS)[number], Record<string, string>>;

const KINDS = ["dependencies", "optionalDependencies"] as const;
/**
 * The folders of the repository with files for deployment and monitoring. The standalone package, a single tarball for
 * installation on a server, includes them in addition to the program.
 */
const DEPLOYMENT = ["deploy/systemd", "deploy/proxies", "monitoring"];

const readManifest = (folder: string): Manifest => JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));

function writeManifest(folder: string, manifest: object): void {
  writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
}

/**
 * Writes the standalone package to `folder`: `quorate` with the workspace packages that it needs. `built` maps the name of each
 * built package to its folder.
 */
export function writeStandalone(root: string, built: ReadonlyMap<string, string>, folder: string): void {
  const locked: Locked = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")).packages;
  const all: Dependencies = { dependencies: {}, optionalDependencies: {} };
  const bundled: string[] = [];
  const collect = (manifest: Manifest): void => {
    for (const kind of KINDS) {
      for (const name of Object.keys(manifest[kind] ?? {})) {
        if (name in all[kind]) continue;
        const source = built.get(name);
        // Only the versions of the lock file are tested.
        all[kind][name] = source === undefined ? lockedVersion(locked, name) : readManifest(source).version;
        if (source !== undefined) bundle(name, source);
      }
    }
  };
  const bundle = (name: string, source: string): void => {
    const target = join(folder, "node_modules", name);
    cpSync(source, target, { recursive: true });
    // npm expects the dependencies of a bundled package in the tarball too. Native dependencies must match the server's platform,
    // so the dependencies move to the top-level manifest, and npm installs them on the server.
    const manifest = readManifest(source);
    writeManifest(target, { ...manifest, dependencies: undefined, optionalDependencies: undefined });
    bundled.push(name);
    collect(manifest);
  };
  rmSync(folder, { recursive: true, force: true });
  cpSync(built.get("quorate")!, folder, { recursive: true });
  const manifest = readManifest(folder);
  collect(manifest);
  addIndirectDependencies(locked, all);
  for (const path of DEPLOYMENT) cpSync(join(root, path), join(folder, path), { recursive: true });
  writeManifest(folder, {
    ...manifest,
    ...all,
    files: [...manifest.files, ...DEPLOYMENT],
    bundleDependencies: bundled,
  });
}

/**
 * Adds the indirect third-party dependencies to the dependency lists `all` of the standalone package, with their versions from
 * the lock file. This pins those versions: npm ignores a lock file inside a tarball, but it prefers a version that the top-level
 * package asks for. A package of which the lock file has several versions cannot be pinned in this way, and is left out.
 */
function addIndirectDependencies(locked: Locked, all: Dependencies): void {
  const add = (parent: string, isOptional: boolean): void => {
    for (const entry of entriesOf(locked, parent))
      for (const kind of KINDS)
        for (const name of Object.keys(entry[kind] ?? {})) {
          const [only, ...others] = entriesOf(locked, name);
          if (only === undefined || only.os || others.length > 0 || KINDS.some((each) => name in all[each])) continue;
          all[isOptional ? "optionalDependencies" : kind][name] = only.version;
          add(name, isOptional || kind === "optionalDependencies");
        }
  };
  for (const kind of KINDS) for (const name of Object.keys(all[kind])) add(name, kind === "optionalDependencies");
}

function entriesOf(locked: Locked, name: string): readonly Locked[string][] {
  return Object.entries(locked).flatMap(([path, entry]) => (`/${path}`.endsWith(`/node_modules/${name}`) ? entry : []));
}

function lockedVersion(locked: Locked, name: string): string {
  const places = Object.keys(locked).filter((path) =>
    new RegExp(`^((packages|services)/[^/]+/)?node_modules/${name}$`).test(path),
  );
  const versions = new Set(places.map((path) => locked[path]!.version));
  if (versions.size !== 1)
    throw new Error(`package-lock.json has ${versions.size} versions of ${name}; use the same one in all packages`);
  return [...versions][0]!;
}
