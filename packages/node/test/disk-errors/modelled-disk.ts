// A folder with a model of its page cache and its device. Processes run with faults.c, and the model follows their journals.
//
// The model is that of Linux. A write makes whole pages dirty. A sync copies the dirty pages of a file to the device, or the names in
// a folder. A failed sync drops the dirty pages: they can still be read, but reach the device only if they are written again.
// A loss of power keeps only what is on the device.
import { type ChildProcess, execFileSync, spawnSync } from "node:child_process";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { startProcess, temporaryDirectory } from "@quorate/test-kit";

const PAGE_BYTES = 4096;
const FOLDER_MODE = 0o040000;

/**
 * Whether this host can inject disk faults. The tests do so by preloading a library, compiled from faults.c, which needs Linux
 * and a C compiler.
 */
export const CAN_INJECT: boolean = process.platform === "linux" && spawnSync("cc", ["--version"]).status === 0;

export interface Fault {
  /**
   * A shell glob pattern that selects the file system calls which may fail. It is matched against the kind and the path of a
   * call, as in `sync /data/*`.
   */
  readonly pattern: string;
  /** Which of the file system calls that match `pattern` fails, counted from 1. With 0, no call fails. */
  readonly nth: number;
  /** What happens to the file system calls that follow the failed one: they succeed, fail too, or block. */
  readonly later: "succeed" | "fail" | "block";
}

export const NO_FAULT: Fault = { pattern: "*", nth: 0, later: "succeed" };

export interface Call {
  readonly unixMs: number;
  /** The result of the call: `ok`, or the name of the error. */
  readonly result: string;
  /** The kind of the call, and its path on the disk: `sync /r1/data/epochs`. */
  readonly name: string;
}

/** The model of a file or a folder, with its content both in the page cache and on the device. */
class Inode {
  readonly mode: number;
  /** For a folder, the entries that have been synced to the simulated device, and so would survive a power loss, keyed by name. */
  names = new Map<string, Inode>();
  readonly #cached = new Map<number, Buffer>();
  readonly #dirty = new Set<number>();
  readonly #durable = new Map<number, Buffer>();
  #size = 0;
  #durableSize = 0;

  constructor(mode: number) {
    this.mode = mode;
  }

  write(bytes: Buffer, position: number): void {
    const end = position + bytes.length;
    for (let page = Math.floor(position / PAGE_BYTES); page * PAGE_BYTES < end; page++) {
      const start = page * PAGE_BYTES;
      const from = Math.max(start, position);
      const to = Math.min(start + PAGE_BYTES, end);
      const part = bytes.subarray(from - position, to - position);
      // The device may share the old buffer of the page.
      const content =
        part.length === PAGE_BYTES ? part : Buffer.concat([this.#cached.get(page) ?? Buffer.alloc(1)], PAGE_BYTES);
      if (content !== part) content.set(part, from - start);
      this.#cached.set(page, content);
      this.#dirty.add(page);
    }
    this.#size = Math.max(this.#size, end);
  }

  resize(size: number): void {
    if (size < this.#size) this.write(Buffer.alloc(this.#size - size), size);
    this.#size = size;
  }

  sync(succeeds: boolean, position = 0, length = Number.POSITIVE_INFINITY): void {
    for (const page of this.#dirty) {
      if ((page + 1) * PAGE_BYTES <= position || page * PAGE_BYTES >= position + length) continue;
      if (succeeds) this.#durable.set(page, this.#cached.get(page)!);
      this.#dirty.delete(page);
    }
    if (succeeds) this.#durableSize = this.#size;
  }

  /**
   * Writes this modelled file or folder to the real file system at `path`, as a power loss would leave it: with only the content
   * that has been synced to the simulated device.
   */
  restore(path: string): void {
    if ((this.mode & FOLDER_MODE) !== 0) {
      mkdirSync(path, { mode: this.mode & 0o777 });
      for (const [name, inode] of this.names) inode.restore(join(path, name));
      return;
    }
    const bytes = Buffer.alloc(this.#durableSize);
    for (const [page, content] of this.#durable)
      if (page * PAGE_BYTES < bytes.length) content.copy(bytes, page * PAGE_BYTES);
    writeFileSync(path, bytes, { mode: this.mode & 0o777 });
  }
}

/**
 * Compiles faults.c, the library that is preloaded into a process to log its file system calls and make one of them fail. Returns
 * the path of the library.
 */
export function compileFaults(): string {
  const library = join(temporaryDirectory("faults"), "faults.so");
  const source = join(import.meta.dirname, "faults.c");
  execFileSync("cc", ["-shared", "-fPIC", "-O1", "-Wall", "-o", library, source, "-ldl", "-lpthread"]);
  return library;
}

export class ModelledDisk {
  readonly root: string;
  /** A temporary folder for files that are not on the modelled disk, and so are not affected by its faults. */
  readonly outside: string = realpathSync(temporaryDirectory("disk"));
  readonly #library: string;
  readonly #journal = join(this.outside, "journal");
  readonly #armed = join(this.outside, "armed");
  /** The modelled files and folders, keyed by their inode numbers in the real file system. */
  readonly #inodes = new Map<string, Inode>();
  #top: Inode | undefined;

  constructor(library: string) {
    this.#library = library;
    this.root = join(this.outside, "disk");
    mkdirSync(this.root);
  }

  /**
   * Initializes the model of the disk from the real files that exist now, as if a program had just written them. `state` says
   * whether they count as synced, and so survive a simulated power loss.
   */
  adopt(state: "synced" | "unsynced"): void {
    const read = (path: string): Inode => {
      const status = lstatSync(path, { bigint: true });
      const inode = new Inode(Number(status.mode));
      this.#inodes.set(String(status.ino), inode);
      if (status.isFile()) inode.write(readFileSync(path), 0);
      const names = status.isDirectory() ? readdirSync(path) : [];
      const children = new Map(names.map((name) => [name, read(join(path, name))]));
      if (state === "unsynced") return inode;
      inode.names = children;
      inode.sync(true);
      return inode;
    };
    this.#top = read(this.root);
  }

  /**
   * Starts a process whose file system calls are logged, and in which the given fault makes one of them fail. After the process
   * has exited, and before the next one starts, call `follow` to update the model of the disk from that log.
   */
  run(command: readonly string[], { later, nth, pattern }: Fault): ChildProcess {
    const env = {
      TMPDIR: process.env["TMPDIR"],
      LD_PRELOAD: this.#library,
      // With io_uring, Node.js would bypass the library.
      UV_USE_IO_URING: "0",
      DISK_ROOT: this.root,
      DISK_JOURNAL: this.#journal,
      DISK_ARMED: this.#armed,
      DISK_PATTERN: pattern,
      DISK_NTH: String(nth),
      DISK_LATER: later,
    };
    return startProcess(command, { env, stdio: ["ignore", "ignore", "pipe"] });
  }

  /**
   * Enables the fault of the running process. The fault makes the n-th matching file system call fail, and only the calls from
   * now on are counted.
   */
  arm(): void {
    writeFileSync(this.#armed, "");
  }

  /**
   * Updates the model of the disk from the log of file system calls that an exited process has left. Returns the calls that the
   * process made after `arm` had enabled its fault.
   */
  follow(): readonly Call[] {
    const journal = existsSync(this.#journal) ? readFileSync(this.#journal) : Buffer.alloc(0);
    for (const path of [this.#journal, this.#armed]) rmSync(path, { force: true });
    const calls: Call[] = [];
    let names = new Map<string, Inode>();
    // A killed process can leave half an entry.
    for (let at = 0, end = journal.indexOf("\n"); end >= 0; end = journal.indexOf("\n", at)) {
      const [entry, number = "", ...words] = journal.toString("utf8", at, end).split(" ");
      const [position, length] = words.map(Number);
      const inode = this.#inodes.get(number)!;
      at = end + 1;
      if (entry === "call") calls.push({ unixMs: Number(number), result: words[0]!, name: words.slice(1).join(" ") });
      else if (entry === "create") this.#inodes.set(number, new Inode(Number.parseInt(words[0]!, 8)));
      else if (entry === "write") inode.write(journal.subarray(at, (at += length!)), position!);
      else if (entry === "resize") inode.resize(position!);
      else if (entry === "name") names.set(words.join(" "), inode);
      else if (entry === "list") [inode.names, names] = [names, new Map()];
      else inode.sync(entry === "sync", position, length);
    }
    return calls;
  }

  /**
   * Simulates a power loss: replaces the real files by the content that, according to the model, has been synced to the device.
   * No process may be using the files.
   */
  losePower(): void {
    rmSync(this.root, { recursive: true });
    this.#top!.restore(this.root);
  }
}
