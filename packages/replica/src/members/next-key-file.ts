// The next key of a rotation waits in a file next to the key file, and replaces that file when an epoch names it.
import { existsSync, renameSync } from "node:fs";
import { dirname } from "node:path";
import { syncPath } from "../base/sync-path.ts";
import { readPrivateKeyNow } from "../crypto/keys.ts";
import type { NextKey } from "./key-ring.ts";

export function nextKeyPath(keyPath: string): string {
  return `${keyPath}.next`;
}

/**
 * Returns a `NextKey` that reads the file `keyPath` with the suffix `.next`, and renames that file to `keyPath` when the cluster
 * has accepted the new key.
 */
export function nextKeyFile(keyPath: string): NextKey {
  const path = nextKeyPath(keyPath);
  return {
    read: () => (existsSync(path) ? readPrivateKeyNow(path) : undefined),
    adopt(key) {
      if (!readPrivateKeyNow(path).equals(key)) throw new Error(`${path} has changed during the rotation`);
      renameSync(path, keyPath);
      syncPath(dirname(keyPath));
    },
  };
}
