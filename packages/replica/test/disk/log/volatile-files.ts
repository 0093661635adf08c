// Files that keep writes in memory until they are synced. Tests use them to simulate a power loss: a real page cache
// would survive the end of a process. With `ignoreSyncs`, syncs do nothing, which tests must detect.
//
// Synced writes always survive a power loss. Of the others, each file keeps a prefix that the test chooses; the last
// write may be torn.
import type { Files, OpenFile } from "../../../src/disk/log/files.ts";

/** A function that chooses how many of a file's unsynced bytes survive a power loss. */
export type Survival = (bytes: number) => number;

export interface VolatileFiles extends Files {
  /** Whether syncs report success without making any write durable. */
  ignoreSyncs: boolean;
  /**
   * Simulates a power loss: drops the unsynced writes, and rejects the pending syncs. For each file, `survives` chooses how many
   * of its unsynced bytes are kept. The caller must stop the replica too. If `directory` is given, only the files below it are
   * affected, as if only one host had lost power.
   */
  losePower(survives: Survival, directory?: string): void;
}

interface Write {
  readonly bytes: Uint8Array;
  readonly position: number;
}

export function volatileFiles(
  files: Files,
  options: { readonly ignoreSyncs: boolean } = { ignoreSyncs: false },
): VolatileFiles {
  const opened = new Set<VolatileFile>();
  const wrap = (path: string, file: OpenFile): OpenFile => {
    const made = new VolatileFile(path, file, () => cache.ignoreSyncs, opened);
    opened.add(made);
    return made;
  };
  const cache: VolatileFiles = {
    ignoreSyncs: options.ignoreSyncs,
    losePower(survives, directory = "") {
      for (const file of opened) {
        if (!file.path.startsWith(directory)) continue;
        file.losePower(survives);
        opened.delete(file);
      }
    },
    create: async (path) => wrap(path, await files.create(path)),
    open: async (path) => wrap(path, await files.open(path)),
    list: (directory) => files.list(directory),
    makeDirectory: (path) => files.makeDirectory(path),
    rename: (from, to) => files.rename(from, to),
    remove: (path) => files.remove(path),
    syncDirectory: (path) => files.syncDirectory(path),
    freeBytes: (directory) => files.freeBytes(directory),
    lock: (directory) => files.lock(directory),
  };
  return cache;
}

const POWER_LOST = "the power is lost";

class VolatileFile implements OpenFile {
  readonly path: string;
  readonly size: number;
  readonly #file: OpenFile;
  readonly #ignoresSyncs: () => boolean;
  readonly #opened: Set<VolatileFile>;
  /** Unsynced writes, in order. */
  #writes: Write[] = [];
  /** The promise of the most recently requested sync. The next sync waits for it. */
  #syncing: Promise<void> = Promise.resolve();
  #dead = false;

  constructor(path: string, file: OpenFile, ignoresSyncs: () => boolean, opened: Set<VolatileFile>) {
    this.path = path;
    this.size = file.size;
    this.#file = file;
    this.#ignoresSyncs = ignoresSyncs;
    this.#opened = opened;
  }

  get isSlow(): boolean | undefined {
    return this.#file.isSlow;
  }

  write(bytes: Uint8Array, position: number): void {
    if (!this.#dead) this.#writes.push({ bytes: Uint8Array.from(bytes), position });
  }

  // The log writes only new segments this way, and uses them after a sync.
  writeLater(bytes: Uint8Array, position: number): Promise<void> {
    return this.#dead ? Promise.reject(new Error(POWER_LOST)) : this.#file.writeLater(bytes, position);
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    // A copy, because a sync that ends during the read removes writes from the list.
    const writes = [...this.#writes];
    let length = await this.#file.read(into, position);
    for (const write of writes) {
      const from = Math.max(write.position, position);
      const to = Math.min(write.position + write.bytes.length, position + into.length);
      if (from >= to) continue;
      into.set(write.bytes.subarray(from - write.position, to - write.position), from - position);
      length = Math.max(length, to - position);
    }
    return length;
  }

  /** Makes the writes so far durable. Syncs run one at a time, so that the confirmed writes are always a prefix of all writes. */
  sync(): Promise<void> {
    if (this.#dead) return Promise.reject(new Error(POWER_LOST));
    if (this.#ignoresSyncs()) return Promise.resolve();
    const last = this.#writes.length === 0 ? undefined : this.#writes.at(-1);
    const syncing = this.#syncing.then(() => this.#sync(last));
    this.#syncing = syncing.catch(() => undefined);
    return syncing;
  }

  syncNow(): void {
    if (this.#dead) throw new Error(POWER_LOST);
    if (this.#ignoresSyncs()) return;
    for (const { bytes, position } of this.#writes.splice(0)) this.#file.write(bytes, position);
  }

  close(): void {
    this.#opened.delete(this);
    this.#file.close();
  }

  losePower(survives: Survival): void {
    this.#dead = true;
    const writes = this.#writes;
    this.#writes = [];
    let left = survives(writes.reduce((sum, { bytes }) => sum + bytes.length, 0));
    for (const { bytes, position } of writes) {
      if (left <= 0) return;
      this.#file.write(bytes.subarray(0, left), position);
      left -= bytes.length;
    }
  }

  async #sync(last: Write | undefined): Promise<void> {
    // The power may fail during the sync.
    await this.#file.sync();
    if (this.#dead) throw new Error(POWER_LOST);
    const count = last === undefined ? 0 : this.#writes.indexOf(last) + 1;
    for (const { bytes, position } of this.#writes.splice(0, count)) this.#file.write(bytes, position);
  }
}
