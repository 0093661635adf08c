// Files that can be taken away from one replica of several in a process, as if its process was killed.
//
// After `kill`, nothing is written, renamed or removed through them, and pending calls never settle. What the
// operating system has already received stays.
import type { Files, OpenFile } from "./files.ts";

export interface KillableFiles extends Files {
  /**
   * Cuts off all further file operations, as if the process were killed. Resolves when pending calls have ended and another
   * replica can open the directory.
   */
  kill(): Promise<void>;
}

export function killableFiles(files: Files): KillableFiles {
  return new Killable(files);
}

const NEVER = new Promise<never>(() => undefined);

class Killable implements KillableFiles {
  readonly #files: Files;
  readonly #open = new Set<OpenFile>();
  readonly #unlocks = new Set<() => Promise<void>>();
  readonly #pending = new Set<Promise<unknown>>();
  #killed: Promise<void> | undefined;

  constructor(files: Files) {
    this.#files = files;
  }

  create(path: string): Promise<OpenFile> {
    return this.#opening(() => this.#files.create(path));
  }

  open(path: string): Promise<OpenFile> {
    return this.#opening(() => this.#files.open(path));
  }

  list(directory: string): Promise<string[]> {
    return this.#run(() => this.#files.list(directory));
  }

  makeDirectory(path: string): Promise<string | undefined> {
    return this.#run(() => this.#files.makeDirectory(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#run(() => this.#files.rename(from, to));
  }

  remove(path: string): Promise<void> {
    return this.#run(() => this.#files.remove(path));
  }

  syncDirectory(path: string): Promise<void> {
    return this.#run(() => this.#files.syncDirectory(path));
  }

  freeBytes(directory: string): number {
    return this.#files.freeBytes(directory);
  }

  lock(directory: string): Promise<() => Promise<void>> {
    return this.#run(async () => {
      const unlock = await this.#files.lock(directory);
      this.#unlocks.add(unlock);
      return async () => {
        if (this.#unlocks.delete(unlock)) await unlock();
      };
    });
  }

  kill(): Promise<void> {
    this.#killed ??= this.#kill();
    return this.#killed;
  }

  async #kill(): Promise<void> {
    while (this.#pending.size > 0) await Promise.allSettled(this.#pending);
    for (const file of this.#open) file.close();
    this.#open.clear();
    await Promise.all([...this.#unlocks].map((unlock) => unlock()));
    this.#unlocks.clear();
  }

  #opening(open: () => Promise<OpenFile>): Promise<OpenFile> {
    return this.#run(async () => {
      const file = await open();
      this.#open.add(file);
      return this.#wrap(file);
    });
  }

  #wrap(file: OpenFile): OpenFile {
    return {
      get isSlow() {
        return file.isSlow;
      },
      syncNow: () => {
        if (this.#killed === undefined) file.syncNow();
      },
      size: file.size,
      write: (bytes, position) => {
        if (this.#killed === undefined) file.write(bytes, position);
      },
      writeLater: (bytes, position) => this.#run(() => file.writeLater(bytes, position)),
      read: (into, position) => this.#run(() => file.read(into, position)),
      sync: () => this.#run(() => file.sync()),
      close: () => {
        if (this.#open.delete(file)) file.close();
      },
    };
  }

  /** Runs a file operation, unless `kill` was called. If the operation ends after `kill`, the returned promise never settles. */
  #run<Result>(action: () => Promise<Result>): Promise<Result> {
    if (this.#killed !== undefined) return NEVER;
    const running = action();
    this.#pending.add(running);
    const settled = (): void => {
      this.#pending.delete(running);
    };
    running.then(settled, settled);
    return running.then(
      (result) => (this.#killed === undefined ? result : NEVER),
      (error: unknown) => {
        if (this.#killed === undefined) throw error;
        return NEVER;
      },
    );
  }
}
