// The places for scheduled backups: a folder, or S3. A backup has its name only when it is complete.
import { createWriteStream } from "node:fs";
import { mkdir, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { printS3Url, type S3Location, type S3Options } from "./s3/location.ts";
import { S3Objects } from "./s3/objects.ts";

export interface BackupPlace {
  /** The names of all its files. */
  list(): Promise<readonly string[]>;
  /** Resolves with the path or URL. */
  write(name: string, bytes: Iterable<Uint8Array>): Promise<string>;
  remove(name: string): Promise<void>;
}

export function folderPlace(directory: string, signal: AbortSignal): BackupPlace {
  return {
    async list() {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      return await readdir(directory);
    },
    async write(name, bytes) {
      const path = join(directory, name);
      const partial = `${path}.partial`;
      try {
        await pipeline(Readable.from(bytes), createWriteStream(partial, { mode: 0o600, flush: true }), { signal });
        await rename(partial, path);
        return path;
      } finally {
        await rm(partial, { force: true });
      }
    },
    remove: (name) => rm(join(directory, name)),
  };
}

/** The key of `folder` ends with a slash. */
export function s3Place(folder: S3Location, options: S3Options, signal: AbortSignal): BackupPlace {
  const objects = new S3Objects(options, signal);
  const at = (name: string): S3Location => ({ bucket: folder.bucket, key: folder.key + name });
  return {
    list: async () => (await objects.list(folder)).map(({ key }) => key.slice(folder.key.length)),
    async write(name, bytes) {
      await objects.write(at(name), bytes);
      return printS3Url(at(name));
    },
    remove: (name) => objects.remove(at(name)),
  };
}
