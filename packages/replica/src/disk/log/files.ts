// The file system as the block log uses it. Tests replace it, for example to simulate a power loss.
//
// Written bytes are durable after a `sync` of their file that started later. A created, renamed or removed name is
// durable after a `syncDirectory` of its folder.

export interface OpenFile {
  /** Size in bytes when the file was opened. */
  readonly size: number;
  /** Writes synchronously to the operating system. */
  write(bytes: Uint8Array, position: number): void;
  /** Writes in another thread, for large writes. */
  writeLater(bytes: Uint8Array, position: number): Promise<void>;
  /** Returns the number of bytes read. */
  read(into: Uint8Array, position: number): Promise<number>;
  /** Includes the size of the file. */
  sync(): Promise<void>;
  /** The same in this thread. */
  syncNow(): void;
  /** If set, the block log never syncs in this thread. */
  readonly isSlow?: boolean | undefined;
  /** May be called twice. */
  close(): void;
}

export interface Files {
  /** Replaces an existing file. */
  create(path: string): Promise<OpenFile>;
  open(path: string): Promise<OpenFile>;
  /** Sorted names; empty if the folder does not exist. */
  list(directory: string): Promise<string[]>;
  /** Creates missing parents too. Returns the topmost folder that was created. */
  makeDirectory(path: string): Promise<string | undefined>;
  /** Replaces an existing file at `to`. */
  rename(from: string, to: string): Promise<void>;
  /** Removes a file or a folder with its content, if it exists. */
  remove(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  /** Synchronous, so that the value is current when the caller writes. */
  freeBytes(directory: string): number;
  /**
   * Locks a folder for this process and returns a function that unlocks it. Rejects if another process has the lock.
   */
  lock(directory: string): Promise<() => Promise<void>>;
}

/** `bytes` has the size of the file. */
export async function readAll(file: OpenFile, bytes: Buffer = Buffer.alloc(file.size)): Promise<Buffer> {
  const length = await file.read(bytes, 0);
  return bytes.subarray(0, length);
}
