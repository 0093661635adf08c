// Brings the state file back into the operating system's page cache, for example after a reboot.
//
// The store turns read-ahead off, because it is harmful for a file that exceeds the memory. So each page that is not cached blocks
// the replica for one read from the disk. If the file fits into the memory, it is much faster to read all of it once, in order.
import { open, stat } from "node:fs/promises";
import { freemem } from "node:os";
import { performance } from "node:perf_hooks";
import type { Millis } from "@quorate/core";

const MIB = 2 ** 20;
const CHECK_MS = 500;
/** The number of page faults between two checks from which the file counts as missing from the cache. */
const FAULTS_MIN = 100;
/** The size below which a file is not read ahead. The page faults themselves load such a file within seconds. */
const FILE_BYTES_MIN = 32 * MIB;
/** The largest share of the available memory that the file may take. Other programs and replicas need the page cache too. */
const MEMORY_SHARE_MAX = 1 / 4;
/** How many times longer the pause after a reading is than the reading. It bounds the load of the disk if the cache stays cold. */
const PAUSE_FACTOR = 20;
/** A low estimate of how many pages a disk reads in order during one read of a single page. */
const SEQUENTIAL_FACTOR = 8;

/** The figures of the operating system on which a `CacheWarmer` decides. */
export interface MemoryProbe {
  /** Returns the number of times that this process has waited for a page from the disk. */
  faults(): number;
  /** Returns the bytes of memory that the page cache may use. */
  availableBytes(): number;
  now(): Millis;
}

const SYSTEM: MemoryProbe = {
  faults: () => process.resourceUsage().majorPageFault,
  availableBytes: () => Math.min(freemem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
  now: () => performance.now(),
};

/** Reads a file from its start to its end in the background, whenever the process often waits for pages from the disk. */
export class CacheWarmer {
  readonly #path: string;
  readonly #probe: MemoryProbe;
  readonly #timer = setInterval(() => void this.check(), CHECK_MS).unref();
  #faults: number;
  /** The time before which no reading begins. It is `Infinity` during a reading. */
  #nextAt: Millis = 0;
  #reading: Promise<number> | undefined;
  #isStopped = false;

  constructor(path: string, probe: MemoryProbe = SYSTEM) {
    this.#path = path;
    this.#probe = probe;
    this.#faults = probe.faults();
  }

  /** Reads the file if there were many page faults since the last check, and if it fits. Resolves with the bytes that it read. */
  check(): Promise<number> {
    return this.#check(MEMORY_SHARE_MAX);
  }

  /**
   * Call this between the steps of a scan that reads the share `scanned` of the file's pages. If it is faster to read the whole
   * file in order, the scan waits for that. The file may take all available memory, because the scan fills the cache anyway.
   */
  async checkForScan(scanned: number): Promise<number> {
    return SEQUENTIAL_FACTOR * scanned < 1 ? 0 : await (this.#reading ?? this.#check(1));
  }

  async #check(memoryShare: number): Promise<number> {
    const before = this.#faults;
    const beganAt = this.#probe.now();
    this.#faults = this.#probe.faults();
    if (this.#faults - before < FAULTS_MIN || beganAt < this.#nextAt) return 0;
    this.#nextAt = Number.POSITIVE_INFINITY;
    // Nothing depends on this reading. If the file is damaged, the store's own reads report that.
    this.#reading = this.#read(memoryShare).catch(() => 0);
    const bytes = await this.#reading;
    this.#reading = undefined;
    const endedAt = this.#probe.now();
    this.#nextAt = endedAt + PAUSE_FACTOR * (endedAt - beganAt);
    return bytes;
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#isStopped = true;
  }

  async #read(memoryShare: number): Promise<number> {
    const { size } = await stat(this.#path);
    if (size < FILE_BYTES_MIN || size > memoryShare * this.#probe.availableBytes()) return 0;
    // LMDB keeps its locks in another file, so closing this descriptor releases none of them.
    await using file = await open(this.#path);
    const buffer = Buffer.allocUnsafeSlow(4 * MIB);
    let bytes = 0;
    for (let at = 0; at < size && !this.#isStopped; at += buffer.length)
      bytes += (await file.read(buffer, 0, buffer.length, at)).bytesRead;
    return bytes;
  }
}
