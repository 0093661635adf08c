// The packages of the workspace, as the manifests list them.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface Manifest {
  readonly name: string;
  /** Only packages with `files` are published. */
  readonly files?: readonly string[];
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly workspaces?: readonly string[];
}

export interface Workspace {
  /** Relative to the root: `packages/core`. */
  readonly folder: string;
  readonly manifest: Manifest;
}

const readManifest = (folder: string): Manifest => JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));

/**
 * Returns the manifest and the folder (relative to `root`) of each workspace package. Each package is listed after its
 * dependencies.
 */
export function workspacesOf(root: string): readonly Workspace[] {
  const found = readManifest(root)
    .workspaces!.map((pattern) => pattern.replace("/*", ""))
    .flatMap((parent) => readdirSync(join(root, parent)).map((name) => `${parent}/${name}`))
    .filter((folder) => existsSync(join(root, folder, "package.json")))
    .map((folder) => ({ folder, manifest: readManifest(join(root, folder)) }));
  const ordered = new Set<Workspace>();
  const add = (workspace: Workspace): void => {
    for (const other of found) if (other.manifest.name in (workspace.manifest.dependencies ?? {})) add(other);
    ordered.add(workspace);
  };
  found.forEach(add);
  return [...ordered];
}
