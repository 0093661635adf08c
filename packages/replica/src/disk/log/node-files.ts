// Files of the operating system. Log writes are synchronous, because copying some kilobytes to the page cache is
// faster than a switch to another thread.
import { close, fdatasync, fdatasyncSync, fstatSync, fsync, open, read, statfsSync, write, writeSync } from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { lockDirectory } from "./directory-lock.ts";
import type { Files, OpenFile } from "./files.ts";

const openPath = promisify(open);
const readAt = promisify(read);
const writeAt = promisify(write);
const syncData = promisify(fdatasync);
const syncAll = promisify(fsync);
const closeFd = promisify(close);

class NodeFile implements OpenFile {
  readonly size: number;
  readonly #fd: number;
  #closed = false;

  constructor(fd: number) {
    this.#fd = fd;
    this.size = fstatSync(fd).size;
  }

  write(bytes: Uint8Array, position: number): void {
    for (let done = 0; done < bytes.length;) {
      done += writeSync(this.#fd, bytes, done, bytes.length - done, position + done);
    }
  }

  async writeLater(bytes: Uint8Array, position: number): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      done += (await writeAt(this.#fd, bytes, done, bytes.length - done, position + done)).bytesWritten;
    }
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    let done = 0;
    while (done < into.length) {
      const { bytesRead } = await readAt(this.#fd, into, done, into.length - done, position + done);
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return done;
  }

  sync(): Promise<void> {
    return syncData(this.#fd);
  }

  syncNow(): void {
    fdatasyncSync(this.#fd);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    // Ignore errors of `close`, because a sync has reported each error that matters. Without a callback, an error would crash the
    // process.
    close(this.#fd, () => undefined);
  }
}

/**
 * Creates a folder and its missing parents, and returns the topmost folder that it has created. It replaces the recursive `mkdir`
 * of Node.js, which reports errors such as EIO and EROFS as ENOENT.
 */
export async function makeFolders(path: string, mode: number): Promise<string | undefined> {
  const found = await stat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT" || dirname(path) === path) throw error;
  });
  if (found?.isDirectory() === true) return undefined;
  const above = await makeFolders(dirname(path), mode);
  await mkdir(path, { mode }).catch(async (error: NodeJS.ErrnoException) => {
    // Another process may have created the folder meanwhile.
    if (error.code !== "EEXIST" || !(await stat(path)).isDirectory()) throw error;
  });
  return above ?? path;
}

export const nodeFiles: Files = {
  async create(path) {
    return new NodeFile(await openPath(path, "w+", 0o600));
  },
  async open(path) {
    return new NodeFile(await openPath(path, "r+"));
  },
  async list(directory) {
    try {
      return (await readdir(directory)).sort();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  },
  makeDirectory: (path) => makeFolders(path, 0o700),
  rename,
  async remove(path) {
    await rm(path, { recursive: true, force: true });
  },
  async syncDirectory(path) {
    const fd = await openPath(path, "r");
    try {
      await syncAll(fd);
    } finally {
      await closeFd(fd);
    }
  },
  freeBytes(directory) {
    const { bavail, bsize } = statfsSync(directory);
    return bavail * bsize;
  },
  lock: lockDirectory,
};
