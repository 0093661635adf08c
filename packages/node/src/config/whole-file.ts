// Writes files atomically, so that a crash leaves them either complete or unchanged.
import type { KeyObject } from "node:crypto";
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { deviceError, makeKeyPair, REPEAT, readPrivateKey, viaDraft, writePrivateKey } from "@quorate/replica";

export function writeWholeFile(path: string, text: string): Promise<void> {
  return viaDraft(path, (draft) => writeFile(draft, text, { flush: true })).catch((cause: unknown) => {
    throw deviceError(`write ${path}`, cause, REPEAT);
  });
}

/** Returns the private key in a file. If the file does not exist, it makes a new key and writes it there. */
export async function readOrMakeKey(path: string): Promise<KeyObject> {
  if (existsSync(path)) return await readPrivateKey(path);
  const { privateKey } = makeKeyPair();
  await viaDraft(path, (draft) => writePrivateKey(draft, privateKey));
  return privateKey;
}
