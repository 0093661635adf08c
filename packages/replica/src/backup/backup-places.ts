// The places of backups and archives: a folder, or a folder in S3. A file appears under its name only when it is complete.
import { createReadStream } from "node:fs";
import { mkdir, readdir, rm, stat, statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { DRAFT, viaDraft } from "../base/draft.ts";
import { writeStream } from "../base/write-stream.ts";
import { isArchiveName } from "./names.ts";
import { printS3Url, type S3Location } from "./s3/location.ts";
import type { S3Objects } from "./s3/objects.ts";

export interface PlaceEntry {
  readonly name: string;
  readonly isFolder: boolean;
  /** The size of a file, if the listing reports it. */
  readonly bytes?: number;
}

export interface BackupPlace {
  readonly kind: "directory" | "s3";
  /** Returns the path or the URL of a file in this place, or without a name that of the place. */
  locate(name?: string): string;
  /** Returns the subfolder with this name, which need not exist. */
  below(name: string): BackupPlace;
  /** Lists the files and the subfolders, without the content of the subfolders. A place that does not exist is empty. */
  list(): Promise<readonly PlaceEntry[]>;
  read(file: PlaceEntry): AsyncIterable<Uint8Array>;
  /** Writes a file, and creates the place if it does not exist. */
  write(name: string, bytes: Uint8Array | Iterable<Uint8Array>): Promise<void>;
  /** Deletes files, roughly in the given order. */
  remove(names: readonly string[]): Promise<void>;
  /** Deletes the place itself, after its files were deleted. */
  removeFolder(): Promise<void>;
  /** Creates the place, and deletes the unfinished backups that a killed process has left in it. */
  prepare(): Promise<void>;
  /** Returns how much of the space that `freeBytes` counts a file takes: its size, or 0 in S3. */
  usedBytes(name: string): Promise<number>;
  /** Returns the free space in bytes, which is infinite in S3. */
  freeBytes(): Promise<number>;
}

/** The number of requests with which a place in S3 deletes files at the same time. */
const REMOVALS_MAX = 8;

const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === "ENOENT";

/** Returns a place in a local directory. No other process may write to `directory`. */
export function folderPlace(directory: string, signal?: AbortSignal): BackupPlace {
  const create = () => mkdir(directory, { recursive: true, mode: 0o700 });
  return {
    kind: "directory",
    locate: (name = "") => join(directory, name),
    below: (name) => folderPlace(join(directory, name), signal),
    async list() {
      const found = await readdir(directory, { withFileTypes: true }).catch((error: unknown) => {
        if (isMissing(error)) return [];
        throw error;
      });
      const entries: PlaceEntry[] = [];
      for (const entry of found) {
        const target = entry.isSymbolicLink() ? await stat(join(directory, entry.name)).catch(() => entry) : entry;
        entries.push({ name: entry.name, isFolder: target.isDirectory() });
      }
      return entries;
    },
    read: ({ name }) => createReadStream(join(directory, name), { highWaterMark: 1024 * 1024 }),
    async write(name, bytes) {
      await create();
      const source = Readable.from(bytes instanceof Uint8Array ? [bytes] : bytes);
      await viaDraft(join(directory, name), (draft) => writeStream(draft, source, signal));
    },
    async remove(names) {
      // One at a time, because the block log needs the same few threads.
      for (const name of names) await rm(join(directory, name), { force: true });
    },
    removeFolder: () => rm(directory, { recursive: true, force: true }),
    async prepare() {
      await create();
      for (const left of await readdir(directory))
        if (left.endsWith(`.backup${DRAFT}`)) await rm(join(directory, left));
    },
    async usedBytes(name) {
      try {
        return (await stat(join(directory, name))).size;
      } catch (error) {
        // Another program may move the backups away.
        if (isMissing(error)) return 0;
        throw error;
      }
    },
    async freeBytes() {
      for (let path = directory; ; path = dirname(path)) {
        try {
          const { bavail, bsize } = await statfs(path);
          return bavail * bsize;
        } catch (error) {
          if (!isMissing(error) || path === dirname(path)) throw error;
        }
      }
    },
  };
}

/** Returns a place in an S3 folder. The key of `folder` must be empty, or end with a slash. */
export function s3Place(folder: S3Location, objects: S3Objects): BackupPlace {
  const at = (name: string): S3Location => ({ bucket: folder.bucket, key: folder.key + name });
  return {
    kind: "s3",
    locate: (name = "") => printS3Url(at(name)),
    below: (name) => s3Place(at(`${name}/`), objects),
    async list() {
      const { files, folders } = await objects.listFolder(folder);
      return [
        ...files.map(({ bytes, key }) => ({ name: key.slice(folder.key.length), isFolder: false, bytes })),
        ...folders.map((key) => ({ name: key.slice(folder.key.length, -1), isFolder: true })),
      ].filter(({ name }) => name !== "");
    },
    read: ({ bytes = 0, name }) => objects.read({ ...at(name), bytes }),
    write: (name, bytes) =>
      bytes instanceof Uint8Array ? objects.put(at(name), bytes) : objects.write(at(name), bytes),
    async remove(names) {
      for (let first = 0; first < names.length; first += REMOVALS_MAX)
        await Promise.all(names.slice(first, first + REMOVALS_MAX).map((name) => objects.remove(at(name))));
    },
    // Some services keep an empty folder as an object.
    removeFolder: () => objects.remove(folder),
    prepare: () => Promise.resolve(),
    usedBytes: () => Promise.resolve(0),
    freeBytes: () => Promise.resolve(Number.POSITIVE_INFINITY),
  };
}

export interface ListedPlace {
  readonly place: BackupPlace;
  readonly entries: readonly PlaceEntry[];
}

const SEARCHED_FOLDERS_MAX = 1000;

/**
 * Lists a place and all folders below it, except archive folders, which can have thousands of files each. Returns undefined if
 * there are too many folders.
 */
export async function listBelow(root: BackupPlace): Promise<readonly ListedPlace[] | undefined> {
  const places = [root];
  const listed = [] as ListedPlace[];
  for (const place of places) {
    if (places.length > SEARCHED_FOLDERS_MAX) return undefined;
    const entries = await place.list();
    listed.push({ place, entries });
    // Only root may read `lost+found`, which is at the top of many volumes.
    for (const { isFolder, name } of entries)
      if (isFolder && !isArchiveName(name) && name !== "lost+found") places.push(place.below(name));
  }
  return listed;
}
