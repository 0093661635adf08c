// Writes a file so that a crash leaves it complete or unchanged.
import { renameSync, writeFileSync } from "node:fs";
import { open, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { onDevice } from "./storage-error.ts";
import { syncPath } from "./sync-path.ts";

/** The suffix of the temporary file that `viaDraft` writes. A killed process can leave such a file behind. */
export const DRAFT = ".draft";

/**
 * Replaces a file atomically, by renaming a temporary draft. `write` must create the draft and sync it. Resolves when the file is
 * durable under its name.
 */
export async function viaDraft<Result>(path: string, write: (draft: string) => Promise<Result>): Promise<Result> {
  const draft = path + DRAFT;
  await rm(draft, { force: true });
  try {
    const result = await write(draft);
    await rename(draft, path);
    const directory = await open(dirname(path), "r");
    await directory.sync().finally(() => directory.close());
    return result;
  } finally {
    await rm(draft, { force: true });
  }
}

/** Replaces a small file atomically, without yielding. Only the owner can read it. It is durable when this function returns. */
export function replaceDurably(path: string, content: string | Uint8Array): void {
  onDevice(`write ${path}`, () => {
    writeFileSync(path + DRAFT, content, { mode: 0o600 });
    syncPath(path + DRAFT);
    renameSync(path + DRAFT, path);
    syncPath(dirname(path));
  });
}
