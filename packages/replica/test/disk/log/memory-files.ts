// A simulated disk that can lose power at any write or sync. Then each sector written since the last sync of its file
// is old or new, as the test chooses. Names that were created or removed since the last sync of their folder survive
// in order, as in a journalling file system. A failed sync drops its sectors, as Linux does: they can still be read, but reach the
// device only if they are written again.
import { dirname } from "node:path";
import { type Files, type OpenFile, StorageError } from "../../../src/disk/log/index.ts";

export const SECTOR_BYTES = 512;

interface Content {
  /** The content of the file as a read returns it, including unsynced writes. */
  bytes: Buffer;
  /** The content of the file that has reached the simulated device. */
  durable: Buffer;
  /** Sectors that were written since the last sync. */
  dirty: Set<number>;
  /**
   * The sectors whose sync has failed, and that have not been written since. A later sync does not make them durable, so a
   * simulated power loss always discards their new content.
   */
  dropped: Set<number>;
}

interface NameChange {
  readonly path: string;
  readonly to: Content | undefined;
}

/**
 * The outcome of a simulated power loss. `sector` is called for each unsynced sector, and returns whether it survives. `names`
 * gets the number of unsynced creations and removals of files, and returns how many of them survive, oldest first.
 */
export interface PowerLoss {
  readonly sector: () => boolean;
  readonly names: (count: number) => number;
}

export class MemoryFiles implements Files {
  /**
   * The files of the simulated disk by path, as a running program sees them. `#durableNames` has only the paths that have been
   * synced to the simulated device.
   */
  readonly #names = new Map<string, Content>();
  readonly #durableNames = new Map<string, Content>();
  #changes: NameChange[] = [];
  readonly #locks = new Set<string>();
  /** The capacity of the simulated disk. Default: unlimited. */
  capacityBytes: number = Number.POSITIVE_INFINITY;
  /** Whether a sync of a simulated file reports success without making anything durable. */
  ignoreSyncs = false;
  syncs = 0;
  /** A pattern of paths. If it is set, the next sync of a matching file fails. */
  failsNextSync: RegExp | undefined;
  /** Called before every write and sync. Tests cut the power here. */
  onStep: () => void = () => undefined;

  create(path: string): Promise<OpenFile> {
    const content: Content = { bytes: Buffer.alloc(0), durable: Buffer.alloc(0), dirty: new Set(), dropped: new Set() };
    this.#rename(path, content);
    return Promise.resolve(this.#handle(content));
  }

  open(path: string): Promise<OpenFile> {
    const content = this.#names.get(path);
    if (content === undefined) return Promise.reject(Object.assign(new Error(`no file ${path}`), { code: "ENOENT" }));
    return Promise.resolve(this.#handle(content));
  }

  list(directory: string): Promise<string[]> {
    const names = [...this.#names.keys()].filter((path) => path.startsWith(`${directory}/`));
    return Promise.resolve([...new Set(names.map((path) => path.slice(directory.length + 1).split("/")[0]!))].sort());
  }

  makeDirectory(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  rename(from: string, to: string): Promise<void> {
    const content = this.#names.get(from);
    if (content === undefined) return Promise.reject(Object.assign(new Error(`no file ${from}`), { code: "ENOENT" }));
    this.#rename(from, undefined);
    this.#rename(to, content);
    return Promise.resolve();
  }

  remove(path: string): Promise<void> {
    for (const name of [...this.#names.keys()])
      if (name === path || name.startsWith(`${path}/`)) this.#rename(name, undefined);
    return Promise.resolve();
  }

  syncDirectory(path: string): Promise<void> {
    this.onStep();
    if (this.ignoreSyncs) return Promise.resolve();
    this.#changes = this.#changes.filter((change) => {
      if (dirname(change.path) !== path) return true;
      this.#applyName(this.#durableNames, change);
      return false;
    });
    return Promise.resolve();
  }

  freeBytes(): number {
    return this.capacityBytes - this.#usedBytes();
  }

  lock(directory: string): Promise<() => Promise<void>> {
    if (this.#locks.has(directory)) {
      return Promise.reject(new StorageError("data-directory-in-use", `${directory} is in use`));
    }
    this.#locks.add(directory);
    return Promise.resolve(() => {
      this.#locks.delete(directory);
      return Promise.resolve();
    });
  }

  /**
   * Returns a copy of the disk as it would be after a power loss. The argument decides which unsynced changes survive: `sector`
   * is asked for each written sector, and `names` returns how many of the changes to file names survive.
   */
  afterPowerLoss({ sector, names }: PowerLoss): MemoryFiles {
    const left = new Map(this.#durableNames);
    for (const change of this.#changes.slice(0, names(this.#changes.length))) this.#applyName(left, change);
    return MemoryFiles.#of(left, (content) => {
      const bytes = Buffer.from(content.bytes);
      for (const at of [...content.dirty, ...content.dropped]) {
        if (content.dirty.has(at) && sector()) continue;
        const from = at * SECTOR_BYTES;
        const to = Math.min(from + SECTOR_BYTES, bytes.length);
        bytes.fill(0, from, to);
        if (from < content.durable.length) content.durable.copy(bytes, from, from, to);
      }
      return bytes;
    });
  }

  /** Returns a copy of the disk as a kill of the process leaves it: all writes survive, synced or not. */
  afterKill(): MemoryFiles {
    const files = new MemoryFiles();
    const copies = new Map<Content, Content>();
    const copy = (content: Content): Content => {
      const known = copies.get(content);
      if (known !== undefined) return known;
      const { bytes, durable, dirty, dropped } = content;
      const made = {
        bytes: Buffer.from(bytes),
        durable: Buffer.from(durable),
        dirty: new Set(dirty),
        dropped: new Set(dropped),
      };
      copies.set(content, made);
      return made;
    };
    for (const [path, content] of this.#names) files.#names.set(path, copy(content));
    for (const [path, content] of this.#durableNames) files.#durableNames.set(path, copy(content));
    files.#changes = this.#changes.map(({ path, to }) => ({ path, to: to && copy(to) }));
    return files;
  }

  /** The content of a file, for tests that corrupt it. */
  bytesOf(path: string): Buffer {
    return this.#names.get(path)!.bytes;
  }

  get paths(): string[] {
    return [...this.#names.keys()].sort();
  }

  static #of(names: ReadonlyMap<string, Content>, read: (content: Content) => Buffer): MemoryFiles {
    const files = new MemoryFiles();
    for (const [path, content] of names) {
      const bytes = read(content);
      const copy: Content = { bytes, durable: Buffer.from(bytes), dirty: new Set(), dropped: new Set() };
      files.#names.set(path, copy);
      files.#durableNames.set(path, copy);
    }
    return files;
  }

  #handle(content: Content): OpenFile {
    let closed = false;
    const usable = (): void => {
      if (closed) throw Object.assign(new Error("the file is closed"), { code: "EBADF" });
    };
    const write = (bytes: Uint8Array, position: number): void => {
      usable();
      this.onStep();
      this.#write(content, bytes, position);
    };
    return {
      size: content.bytes.length,
      write,
      writeLater: async (bytes, position) => write(bytes, position),
      read: async (into, position) => {
        usable();
        return content.bytes.copy(
          into,
          0,
          position,
          Math.max(position, Math.min(content.bytes.length, position + into.length)),
        );
      },
      sync: async () => {
        usable();
        this.onStep();
        this.syncs += 1;
        const promised = [...content.dirty];
        // Other calls run during a sync.
        await Promise.resolve();
        if (this.ignoreSyncs) return;
        this.#flush(content, promised);
      },
      syncNow: () => {
        usable();
        this.onStep();
        if (!this.ignoreSyncs) this.#flush(content, [...content.dirty]);
      },
      close: () => {
        closed = true;
      },
    };
  }

  #write(content: Content, bytes: Uint8Array, position: number): void {
    const end = position + bytes.length;
    if (end > content.bytes.length) {
      const growth = end - content.bytes.length;
      if (this.#usedBytes() + growth > this.capacityBytes) throw Object.assign(new Error("full"), { code: "ENOSPC" });
      content.bytes = Buffer.concat([content.bytes, Buffer.alloc(growth)]);
    }
    content.bytes.set(bytes, position);
    for (let at = Math.floor(position / SECTOR_BYTES); at * SECTOR_BYTES < end; at++) {
      content.dirty.add(at);
      content.dropped.delete(at);
    }
  }

  #flush(content: Content, sectors: readonly number[]): void {
    if ([...this.#names].some(([path, named]) => named === content && this.failsNextSync?.test(path))) {
      this.failsNextSync = undefined;
      for (const at of sectors) if (content.dirty.delete(at)) content.dropped.add(at);
      throw Object.assign(new Error("the sync has failed"), { code: "EIO" });
    }
    if (content.durable.length < content.bytes.length) {
      content.durable = Buffer.concat([content.durable, Buffer.alloc(content.bytes.length - content.durable.length)]);
    }
    for (const at of sectors) {
      content.bytes.copy(content.durable, at * SECTOR_BYTES, at * SECTOR_BYTES, (at + 1) * SECTOR_BYTES);
      content.dirty.delete(at);
    }
  }

  #rename(path: string, to: Content | undefined): void {
    const change = { path, to };
    this.#applyName(this.#names, change);
    this.#changes.push(change);
  }

  #applyName(names: Map<string, Content>, { path, to }: NameChange): void {
    if (to === undefined) names.delete(path);
    else names.set(path, to);
  }

  #usedBytes(): number {
    let used = 0;
    for (const content of this.#names.values()) used += content.bytes.length;
    return used;
  }
}
