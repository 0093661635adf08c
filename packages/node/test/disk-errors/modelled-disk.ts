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
import { fileURLToPath } from "node:url";
import { startProcess, temporaryDirectory } from "@quorate/test-kit";

const PAGE_BYTES = 4096;
const FOLDER_MODE = 0o040000;

/** The library needs Linux and a compiler. */
export const CAN_INJECT: boolean = process.platform === "linux" && spawnSync("cc", ["--version"]).status === 0;

export interface Fault {
  /** A pattern of the shell for the names of calls. */
  readonly pattern: string;
  /** Which of the calls with that pattern fails, from 1; 0 for none. */
  readonly nth: number;
  /** What the calls after it do. */
  readonly later: "succeed" | "fail" | "block";
}

export const NO_FAULT: Fault = { pattern: "*", nth: 0, later: "succeed" };

export interface Call {
  readonly unixMs: number;
  /** `ok`, or the name of the error. */
  readonly result: string;
  /** The kind of the call, and its path on the disk: `sync /r1/data/epochs`. */
  readonly name: string;
}

/** A file or a folder. */
class Inode {
  readonly mode: number;
  /** The names of a folder on the device. */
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
      const [from, to] = [Math.max(start, position), Math.min(start + PAGE_BYTES, end)];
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

  /** Creates the file or the folder as the device has it. */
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

/** Compiles faults.c, and returns the path of the library. */
export function compileFaults(): string {
  const library = join(temporaryDirectory("faults"), "faults.so");
  const source = fileURLToPath(new URL("faults.c", import.meta.url));
  execFileSync("cc", ["-shared", "-fPIC", "-O1", "-Wall", "-o", library, source, "-ldl", "-lpthread"]);
  return library;
}

export class ModelledDisk {
  readonly root: string;
  /** A folder beside the disk. */
  readonly outside: string = realpathSync(temporaryDirectory("disk"));
  readonly #library: string;
  readonly #journal = join(this.outside, "journal");
  readonly #armed = join(this.outside, "armed");
  /** By their numbers in the real file system. */
  readonly #inodes = new Map<string, Inode>();
  #top: Inode | undefined;

  constructor(library: string) {
    this.#library = library;
    this.root = join(this.outside, "disk");
    mkdirSync(this.root);
  }

  /** Begins the model with the present files, as if a program had just written them, with or without syncs. */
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

  /** Starts a process on the disk. Call `follow` after its end, and before the next one starts. */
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

  /** Calls count from now on. */
  arm(): void {
    writeFileSync(this.#armed, "");
  }

  /** Applies the journal of a process that has ended, and returns its counted calls. */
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

  /** Replaces the files by those of the device. No process may run on the disk. */
  losePower(): void {
    rmSync(this.root, { recursive: true });
    this.#top!.restore(this.root);
  }
}
