// The third-party packages of the lock file, for a build that contains them instead of depending on them.
import { hash } from "node:crypto";
import { globSync, mkdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { npmPack, run } from "./run.ts";

type Versions = Readonly<Record<string, string>>;

export interface LockedPackage {
  readonly version: string;
  readonly integrity: string;
  readonly license?: string;
  readonly dependencies?: Versions;
  readonly peerDependencies?: Versions;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>;
  readonly devDependencies?: Versions;
  /** Whether the entry only links to a folder of the workspace, which is then `resolved`. */
  readonly link?: true;
  readonly resolved?: string;
}

/** The entries of `package-lock.json`, by the folder of each package. */
export type Lock = Readonly<Record<string, LockedPackage>>;

export const readLock = (root: string): Lock =>
  JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")).packages;

/** Returns the folder in which the package in `parent` finds the package `name`. */
export function folderOf(lock: Lock, name: string, parent = "."): string {
  const folder = join(parent, "node_modules", name);
  const entry = lock[folder];
  if (entry !== undefined) return entry.link ? entry.resolved! : folder;
  if (parent === ".") throw new Error(`package-lock.json lacks ${name}; run npm install`);
  return folderOf(lock, name, dirname(parent));
}

/** Returns the folders of these packages, and of all packages that they need. Optional dependencies are left out. */
export function withDependencies(lock: Lock, folders: readonly string[]): readonly string[] {
  const all = new Set(folders);
  for (const folder of all) {
    const { dependencies, peerDependencies, peerDependenciesMeta } = lock[folder]!;
    for (const name of Object.keys({ ...dependencies, ...peerDependencies }))
      if (peerDependenciesMeta?.[name]?.optional !== true) all.add(folderOf(lock, name, folder));
  }
  return [...all].sort();
}

/** Unpacks a package of the registry into a new folder. Unlike `npm install`, it also takes a package for another platform. */
export function fetchPackage(name: string, { integrity, version }: LockedPackage, folder: string): void {
  mkdirSync(folder, { recursive: true });
  const tarball = join(folder, npmPack(folder, folder, "--prefer-offline", `${name}@${version}`).filename);
  if (`sha512-${hash("sha512", readFileSync(tarball), "base64")}` !== integrity)
    throw new Error(`the registry has sent another ${name}@${version} than the pinned one; do not use that registry`);
  run("tar", ["-xzf", tarball, "-C", folder, "--strip-components=1", "--no-same-owner"]);
  rmSync(tarball);
}

/** Returns the licences of installed packages as one text, including those of the C libraries in their folders. */
export function licencesOf(root: string, lock: Lock, folders: readonly string[]): string {
  const sections = folders.map((folder) => {
    const cwd = join(root, folder);
    const { license = "see below", version } = lock[folder]!;
    const texts = globSync("**/*", { cwd, exclude: ["node_modules/**"] })
      .filter((path) => /(^|\/)(licen[cs]e|copying|notice)[^/]*$/i.test(path) && statSync(join(cwd, path)).isFile())
      .sort()
      .map((path) => `--- ${path}\n\n${readFileSync(join(cwd, path), "utf8")}`);
    return [`=== ${folder.replace(/^.*node_modules\//, "")} ${version} (${license})`, ...texts].join("\n\n");
  });
  return `${sections.join("\n\n")}\n`;
}
