import { closeSync, fsyncSync, openSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { deviceError } from "./storage-error.ts";

/**
 * Runs fsync on a file or a directory, which makes its content or its entries durable. It blocks, so use it only for rare
 * changes.
 */
export function syncPath(path: string): void {
  const file = openSync(path, "r");
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/**
 * The error codes that `syncWithParents` ignores: the path is missing, this user cannot read it, or its file system does not
 * support fsync, for example because it is read-only.
 */
const CANNOT_SYNC: ReadonlySet<unknown> = new Set([
  "ENOENT",
  "ENOTDIR",
  "EACCES",
  "EPERM",
  "EROFS",
  "EINVAL",
  "ENOTSUP",
]);

/**
 * Syncs the given files and folders to disk, together with all their parent folders. Use it for files that another program may
 * have written without syncing them.
 */
export function syncWithParents(paths: Iterable<string>, next?: string): void {
  const all = new Set<string>();
  for (const path of paths) for (let at = resolve(path); !all.has(at); at = dirname(at)) all.add(at);
  for (const path of all) {
    try {
      // Check the type first, because opening a pipe could block.
      const found = statSync(path);
      if (found.isFile() || found.isDirectory()) syncPath(path);
    } catch (cause) {
      if (!CANNOT_SYNC.has((cause as NodeJS.ErrnoException).code)) throw deviceError(`sync ${path}`, cause, next);
    }
  }
}
