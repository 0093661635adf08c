import { closeSync, fsyncSync, openSync } from "node:fs";

/** Makes a file, or the names in a directory, durable. It blocks, so it is for rare changes. */
export function syncPath(path: string): void {
  const file = openSync(path, "r");
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}
