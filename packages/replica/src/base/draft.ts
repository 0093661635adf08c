// Writes a file so that a crash leaves it complete or unchanged.
import { open, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";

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
