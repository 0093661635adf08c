// The packages of the workspace, as the manifests list them.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const readManifest = (folder) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));

/** Each package with its folder, relative to `root`. A package follows the packages that it depends on. */
export function workspacesOf(root) {
  const found = readManifest(root)
    .workspaces.map((pattern) => pattern.replace("/*", ""))
    .flatMap((parent) => readdirSync(join(root, parent)).map((name) => `${parent}/${name}`))
    .filter((folder) => existsSync(join(root, folder, "package.json")))
    .map((folder) => ({ folder, manifest: readManifest(join(root, folder)) }));
  const ordered = new Set();
  const add = (workspace) => {
    for (const other of found) if (other.manifest.name in (workspace.manifest.dependencies ?? {})) add(other);
    ordered.add(workspace);
  };
  found.forEach(add);
  return [...ordered];
}
