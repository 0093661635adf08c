import { open, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { deviceError, REPEAT } from "./storage-error.ts";
import { syncPath } from "./sync-path.ts";

/**
 * Creates a file, and resolves when its content and its name are durable. Overwrites nothing, and leaves no file if it fails. Only
 * the owner can read a `secret` file. To replace a file, use `viaDraft`.
 */
export async function writeNewFile(
  path: string,
  content: string | Uint8Array | AsyncIterable<Uint8Array>,
  access: "public" | "secret" = "public",
): Promise<void> {
  let isCreated = false;
  try {
    const file = await open(path, "wx", access === "secret" ? 0o600 : 0o666);
    isCreated = true;
    try {
      // The umask may have removed the owner's permissions.
      if (access === "secret") await file.chmod(0o600);
      await writeFile(file, content);
      await file.sync();
    } finally {
      await file.close();
    }
    syncPath(dirname(path));
  } catch (cause) {
    if (isCreated) await rm(path, { force: true }).catch(() => undefined);
    throw deviceError(`write ${path}`, cause, REPEAT);
  }
}
