// Finds out whether built files are older than the sources, and replaces them.
import { existsSync, readdirSync, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { workspacesOf } from "./workspaces.ts";

/** Returns the latest modification time, in ms, of the sources, the build scripts and the lock file of the installed packages. */
export function newestSource(root: string): number {
  const scripts = ["bundle", "console", "counted", "scoped-chunks"].map((name) => `scripts/build/${name}.ts`);
  let newest = Math.max(...["package-lock.json", ...scripts].map((path) => statSync(join(root, path)).mtimeMs));
  for (const workspace of workspacesOf(root)) {
    const folder = join(root, workspace.folder);
    for (const path of [join(folder, "package.json"), ...sourcesIn(join(folder, "src"))])
      if (existsSync(path)) newest = Math.max(newest, statSync(path).mtimeMs);
  }
  return newest;
}

/**
 * Returns the paths of a folder and of everything below it, so that the caller can find the latest change among them. Folders are
 * included, because the deletion of a file shows only in the modification time of its folder.
 */
function sourcesIn(folder: string): string[] {
  if (!existsSync(folder)) return [];
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true });
  return [folder, ...entries.map((entry) => join(entry.parentPath, entry.name))];
}

/**
 * Replaces `folder` by the folder `built`. If another process does the same concurrently, either result may remain, which is safe
 * because both were built from the same sources.
 */
export function replaceFolder(folder: string, built: string): void {
  // The old folder is renamed first, because deleting it in place could also delete files that the other process has just moved
  // there.
  const old = `${built}-old`;
  const move = (from: string, to: string): void => {
    try {
      renameSync(from, to);
    } catch (error) {
      if (!["ENOENT", "ENOTEMPTY", "EEXIST", "EPERM"].includes((error as NodeJS.ErrnoException).code!)) throw error;
    }
  };
  move(folder, old);
  move(built, folder);
  for (const path of [old, built]) rmSync(path, { recursive: true, force: true });
}
