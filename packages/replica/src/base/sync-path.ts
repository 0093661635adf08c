import { closeSync, fsyncSync, openSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { deviceError } from "./storage-error.ts";

/** Makes a file, or the names in a directory, durable. It blocks, so it is for rare changes. */
export function syncPath(path: string): void {
  const file = openSync(path, "r");
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/** The path is missing, this user cannot read it, or its file system has no syncs, as a read-only one. */
const CANNOT_SYNC: ReadonlySet<unknown> = new Set([
  "ENOENT",
  "ENOTDIR",
  "EACCES",
  "EPERM",
  "EROFS",
  "EINVAL",
  "ENOTSUP",
]);

/** Makes files and folders durable that another program may have written, together with all folders above them. */
export function syncWithParents(paths: Iterable<string>, next?: string): void {
  const all = new Set<string>();
  for (const path of paths) for (let at = resolve(path); !all.has(at); at = dirname(at)) all.add(at);
  for (const path of all) {
    try {
      // To open a pipe could block.
      const found = statSync(path);
      if (found.isFile() || found.isDirectory()) syncPath(path);
    } catch (cause) {
      if (!CANNOT_SYNC.has((cause as NodeJS.ErrnoException).code)) throw deviceError(`sync ${path}`, cause, next);
    }
  }
}
