// The destinations for scheduled backups: a folder, or S3. A backup appears under its name only when it is complete.
import { createWriteStream } from "node:fs";
import { mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { DRAFT, viaDraft } from "../base/draft.ts";
import { printS3Url, type S3Location, type S3Options } from "./s3/location.ts";
import { S3Objects } from "./s3/objects.ts";

export interface BackupPlace {
  readonly kind: "directory" | "s3";
  /** Lists the names of all files in this destination. */
  list(): Promise<readonly string[]>;
  /** Writes a backup under this name, and resolves with its path or URL. */
  write(name: string, bytes: Iterable<Uint8Array>): Promise<string>;
  remove(name: string): Promise<void>;
}

/** Returns a backup destination in a local directory. No other process may write to `directory`. */
export function folderPlace(directory: string, signal: AbortSignal): BackupPlace {
  return {
    kind: "directory",
    async list() {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      return await readdir(directory);
    },
    async write(name, bytes) {
      // A killed process leaves its file behind.
      for (const left of await readdir(directory))
        if (left.endsWith(`.backup${DRAFT}`)) await rm(join(directory, left));
      const path = join(directory, name);
      await viaDraft(path, (draft) =>
        pipeline(Readable.from(bytes), createWriteStream(draft, { mode: 0o600, flush: true }), { signal }),
      );
      return path;
    },
    remove: (name) => rm(join(directory, name)),
  };
}

/** Returns a backup destination in an S3 folder. The key of `folder` must end with a slash. */
export function s3Place(folder: S3Location, options: S3Options, signal: AbortSignal): BackupPlace {
  const objects = new S3Objects(options, signal);
  const at = (name: string): S3Location => ({ bucket: folder.bucket, key: folder.key + name });
  return {
    kind: "s3",
    list: async () => (await objects.list(folder)).map(({ key }) => key.slice(folder.key.length)),
    async write(name, bytes) {
      await objects.write(at(name), bytes);
      return printS3Url(at(name));
    },
    remove: (name) => objects.remove(at(name)),
  };
}
