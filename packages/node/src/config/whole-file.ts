// Files that a crash leaves complete or unchanged.
import type { KeyObject } from "node:crypto";
import { existsSync } from "node:fs";
import { open, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { makeKeyPair, readPrivateKey, syncPath, writePrivateKey } from "@quorate/replica";

export function writeWholeFile(path: string, text: string): Promise<void> {
  return viaDraft(path, async (draft) => {
    const file = await open(draft, "w");
    try {
      await file.writeFile(text);
      await file.sync();
    } finally {
      await file.close();
    }
  });
}

/** The key in the file; a new one if there is no such file. */
export async function readOrMakeKey(path: string): Promise<KeyObject> {
  if (existsSync(path)) return await readPrivateKey(path);
  const { privateKey } = makeKeyPair();
  await viaDraft(path, (draft) => writePrivateKey(draft, privateKey));
  return privateKey;
}

/** `write` must sync the draft. */
export async function viaDraft(path: string, write: (draft: string) => Promise<void>): Promise<void> {
  const draft = `${path}.draft`;
  await rm(draft, { force: true });
  await write(draft);
  await rename(draft, path);
  syncPath(dirname(path));
}
