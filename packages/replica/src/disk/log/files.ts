// The file system as the block log uses it. Tests replace it, for example to simulate a power loss.
//
// Written bytes are durable after a `sync` of their file that started later. A created, renamed or removed name is
// durable after a `syncDirectory` of its folder.

export interface OpenFile {
  /** Size in bytes when the file was opened. */
  readonly size: number;
  /**
   * Writes the bytes at `position` in the file, and blocks this thread until the operating system has taken them. They are
   * durable only after a sync.
   */
  write(bytes: Uint8Array, position: number): void;
  /** Writes in another thread, for large writes. */
  writeLater(bytes: Uint8Array, position: number): Promise<void>;
  /** Reads from `position` into the buffer, and resolves with the number of bytes read. */
  read(into: Uint8Array, position: number): Promise<number>;
  /** Makes the written bytes and the size of the file durable, in another thread. */
  sync(): Promise<void>;
  /** Makes the written bytes and the size of the file durable, and blocks this thread until then. */
  syncNow(): void;
  /** Whether syncs of this file are known to be slow. If so, the block log never calls `syncNow`. */
  readonly isSlow?: boolean | undefined;
  /** Closes the file. May be called twice. */
  close(): void;
}

export interface Files {
  /** Creates and opens an empty file, replacing an existing file. */
  create(path: string): Promise<OpenFile>;
  open(path: string): Promise<OpenFile>;
  /** Lists the names in a folder, sorted. The list is empty if the folder does not exist. */
  list(directory: string): Promise<string[]>;
  /** Creates a folder and its missing parents. Returns the topmost folder that was created. */
  makeDirectory(path: string): Promise<string | undefined>;
  /** Renames a file or folder, replacing an existing file at `to`. */
  rename(from: string, to: string): Promise<void>;
  /** Removes a file or a folder with its content, if it exists. */
  remove(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  /**
   * Returns the free space on the directory's file system. It is synchronous, so that the value is still current when the caller
   * writes.
   */
  freeBytes(directory: string): number;
  /**
   * Locks a folder for this process and returns a function that unlocks it. Rejects if another process has the lock.
   */
  lock(directory: string): Promise<() => Promise<void>>;
}

/** Reads a whole file. If a buffer `bytes` is given, it must have the size of the file. */
export async function readAll(file: OpenFile, bytes: Buffer = Buffer.alloc(file.size)): Promise<Buffer> {
  const length = await file.read(bytes, 0);
  return bytes.subarray(0, length);
}
