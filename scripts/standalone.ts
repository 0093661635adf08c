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

/** Files of the repository that a server needs besides the program. */
const DEPLOYMENT = ["deploy/systemd", "deploy/proxies", "monitoring"];

const readManifest = (folder: string): Manifest => JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));

function writeManifest(folder: string, manifest: object): void {
  writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
}

/** `built` has the folder of each built package, by name. */
export function writeStandalone(root: string, built: ReadonlyMap<string, string>, folder: string): void {
  const locked = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")).packages;
  const all = { dependencies: {} as Record<string, string>, optionalDependencies: {} as Record<string, string> };
  const bundled: string[] = [];
  const collect = (manifest: Manifest): void => {
    for (const kind of ["dependencies", "optionalDependencies"] as const) {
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
    // npm expects the dependencies of a bundled package in the tarball too. Native ones must fit the server, so they move to the top.
    const manifest = readManifest(source);
    writeManifest(target, { ...manifest, dependencies: undefined, optionalDependencies: undefined });
    bundled.push(name);
    collect(manifest);
  };
  rmSync(folder, { recursive: true, force: true });
  cpSync(built.get("quorate")!, folder, { recursive: true });
  const manifest = readManifest(folder);
  collect(manifest);
  for (const path of DEPLOYMENT) cpSync(join(root, path), join(folder, path), { recursive: true });
  writeManifest(folder, {
    ...manifest,
    ...all,
    files: [...manifest.files, ...DEPLOYMENT],
    bundleDependencies: bundled,
  });
}

function lockedVersion(locked: Readonly<Record<string, { readonly version: string }>>, name: string): string {
  const places = Object.keys(locked).filter((path) =>
    new RegExp(`^((packages|services)/[^/]+/)?node_modules/${name}$`).test(path),
  );
  const versions = new Set(places.map((path) => locked[path]!.version));
  if (versions.size !== 1)
    throw new Error(`package-lock.json has ${versions.size} versions of ${name}; use the same one in all packages`);
  return [...versions][0]!;
}
