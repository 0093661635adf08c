// Finds out whether built files are older than the sources, and replaces them.
import { existsSync, readdirSync, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { workspacesOf } from "./workspaces.mjs";

/** The time of the newest change to a source or to an installed package. */
export function newestSource(root) {
  let newest = Math.max(
    ...["package-lock.json", "scripts/bundle.mjs", "scripts/console.mjs", "scripts/counted.mjs"].map(
      (path) => statSync(join(root, path)).mtimeMs,
    ),
  );
  for (const workspace of workspacesOf(root)) {
    const folder = join(root, workspace.folder);
    for (const path of [join(folder, "package.json"), ...sourcesIn(join(folder, "src"))])
      if (existsSync(path)) newest = Math.max(newest, statSync(path).mtimeMs);
  }
  return newest;
}

/** Includes folders: deleting a file changes the time of its folder. */
function sourcesIn(folder) {
  if (!existsSync(folder)) return [];
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true });
  return [folder, ...entries.map((entry) => join(entry.parentPath ?? entry.path, entry.name))];
}

/** Moves `built` to `folder`. If another process does that at the same time, either result stays: both have the same sources. */
export function replaceFolder(folder, built) {
  // Removing the folder in its place would also remove files that the other process has just moved there.
  const old = `${built}-old`;
  const move = (from, to) => {
    try {
      renameSync(from, to);
    } catch (error) {
      if (!["ENOENT", "ENOTEMPTY", "EEXIST", "EPERM"].includes(error.code)) throw error;
    }
  };
  move(folder, old);
  move(built, folder);
  for (const path of [old, built]) rmSync(path, { recursive: true, force: true });
}
