// Unused segments, prepared in the background so that no log write waits for them. Some are reserved, so that votes and
// deletions continue on a full disk.
//
// Obsolete segments are used again, because to fill a new one with zeros takes as many writes as the log itself. Their old
// entries are not valid under the new header.
//
// A segment gets its name after its header is durable, and is used after its name is durable.
import { join } from "node:path";
import { deviceError, FULL_TODO, isDiskFull, StorageError } from "../../base/storage-error.ts";
import type { Files } from "./files.ts";
import { encodeSegmentHeader, type LogIdentity, Segment, segmentName } from "./segment.ts";

export interface SpareOptions {
  readonly files: Files;
  readonly directory: string;
  readonly identity: LogIdentity;
  readonly segmentBytes: number;
  /**
   * The number of preallocated segments that are kept in reserve for when the disk is full, in addition to the one that will be
   * used next.
   */
  readonly reservedSegments: number;
  /**
   * The disk space that the block log leaves free for the store of the state. It creates no spare segment if less than this would
   * remain.
   */
  readonly keepFreeBytes: number;
}

export const MAKING_NAME = "making.tmp";
const CHUNK = Buffer.alloc(256 * 1024);
/**
 * The number of bytes after which a new segment is synced while it is filled with zeros. The syncs are small, so that a log write
 * never waits for a long sync.
 */
const SYNC_EVERY_BYTES = 1024 * 1024;
/**
 * The number of segments that the log no longer needs and that are kept for reuse, in addition to those reserved for a full disk.
 */
const KEPT_SEGMENTS = 4;

export class Spares {
  readonly #options: SpareOptions;
  readonly #changed: () => void;
  readonly #ready: Segment[];
  /** The segments that the log no longer needs, and that wait to be reused or removed. Oldest first. */
  readonly #obsolete: Segment[] = [];
  #next: number;
  #working: Promise<void> | undefined;
  /** The error of the last attempt to prepare a segment, if it failed because the disk was full. */
  #full: unknown;
  #failure: unknown;
  #closed = false;
  /** The free disk space at the last check. */
  freeBytes: number = Number.POSITIVE_INFINITY;

  /**
   * Creates the pool of preallocated, unused segments. `changed` is called when the number of segments or the free space may have
   * changed.
   */
  constructor(options: SpareOptions, ready: readonly Segment[], next: number, changed: () => void) {
    this.#options = options;
    this.#changed = changed;
    this.#ready = [...ready];
    this.#next = next;
  }

  get ready(): number {
    return this.#ready.length;
  }

  /** Whether the last attempt to preallocate a segment failed because the disk was full. */
  get full(): boolean {
    return this.#full !== undefined;
  }

  /**
   * Removes a preallocated segment from the pool, and returns it for the block log to write to. Waits only if no segment is
   * ready.
   */
  async take(): Promise<Segment> {
    for (;;) {
      const segment = this.#ready.shift();
      this.refill();
      if (segment !== undefined) return segment;
      await this.#working;
      if (this.#ready.length > 0) continue;
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#full !== undefined) throw this.#full;
      if (this.#closed) throw new StorageError("storage-failed", "the block log is closed");
    }
  }

  /**
   * Takes over segments that the log does not need any more, oldest first, to reuse or delete them. The caller must have called
   * `retire` on each.
   */
  reclaim(segments: readonly Segment[]): void {
    this.#obsolete.push(...segments);
    this.refill();
  }

  /**
   * In the background, preallocates segments until the pool has enough, and reuses or deletes the segments that the log no longer
   * needs.
   */
  refill(): void {
    if (this.#working !== undefined || !this.#hasWork) return;
    this.#working = this.#work().finally(() => {
      this.#working = undefined;
      this.#changed();
    });
  }

  /**
   * Reads the free disk space, and preallocates segments for the block log until there are enough spare ones. Throws if the
   * device has failed.
   */
  async check(): Promise<void> {
    this.freeBytes = this.#options.files.freeBytes(this.#options.directory);
    this.refill();
    await this.#working;
    // The log would otherwise fail much later, when it has used up the spare segments.
    if (this.#failure !== undefined) throw this.#failure;
    this.#changed();
  }

  /**
   * Stops the background work and closes the spare segments. Obsolete segments may stay on the disk; the next opening finds them.
   */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#working;
    for (const segment of this.#ready) segment.file.close();
  }

  get #hasWork(): boolean {
    if (this.#closed || this.#failure !== undefined) return false;
    return this.#obsolete.length > 0 || this.#ready.length <= this.#options.reservedSegments;
  }

  async #work(): Promise<void> {
    const { directory } = this.#options;
    try {
      while (this.#hasWork) {
        // One at a time, each synced before the next: a crash must not leave a gap between the segments.
        // For the same reason, a segment stays first in the list until its name is gone, even if the disk is full.
        const [obsolete] = this.#obsolete;
        if (obsolete === undefined) await this.#add(await this.#create());
        else if (this.#isReusable(obsolete)) await this.#add(await this.#reuse(obsolete));
        else await this.#remove(obsolete);
      }
    } catch (cause) {
      const error = deviceError(`prepare a log segment in ${directory}`, cause);
      if (isDiskFull(error)) this.#full = error;
      else this.#failure = error;
    }
  }

  #isReusable({ bytes, isRead }: Segment): boolean {
    const { reservedSegments, segmentBytes } = this.#options;
    return !isRead && bytes === segmentBytes && this.#ready.length <= reservedSegments + KEPT_SEGMENTS;
  }

  async #remove({ path }: Segment): Promise<void> {
    const { directory, files } = this.#options;
    await files.remove(path);
    this.#obsolete.shift();
    await files.syncDirectory(directory);
  }

  /** Recycles an obsolete segment by writing a new header over the old one. Returns the new header. */
  async #reuse({ path }: Segment): Promise<Buffer> {
    const { directory, files, identity } = this.#options;
    await files.rename(path, this.#making);
    this.#obsolete.shift();
    // Under its old name, the file would be corrupt with the new header.
    await files.syncDirectory(directory);
    const header = encodeSegmentHeader(identity, this.#next);
    const file = await files.open(this.#making);
    try {
      file.write(header, 0);
      await file.sync();
    } finally {
      file.close();
    }
    return header;
  }

  async #create(): Promise<Buffer> {
    const { directory, files, identity, keepFreeBytes, segmentBytes } = this.#options;
    this.freeBytes = files.freeBytes(directory);
    if (this.freeBytes - segmentBytes < keepFreeBytes) {
      throw new StorageError("disk-full", `no space for a log segment in ${directory}; ${FULL_TODO}`);
    }
    const header = encodeSegmentHeader(identity, this.#next);
    const file = await files.create(this.#making);
    try {
      file.write(header, 0);
      for (let at = header.length, unsynced = 0; at < segmentBytes;) {
        const bytes = CHUNK.subarray(0, Math.min(CHUNK.length, segmentBytes - at));
        await file.writeLater(bytes, at);
        at += bytes.length;
        unsynced += bytes.length;
        if (unsynced < SYNC_EVERY_BYTES && at < segmentBytes) continue;
        await file.sync();
        unsynced = 0;
      }
    } catch (error) {
      file.close();
      await files.remove(this.#making);
      throw error;
    }
    file.close();
    return header;
  }

  /**
   * Renames the file that was just preallocated to the name of the next segment, and adds it to the segments that are ready for
   * the block log to write to.
   */
  async #add(header: Buffer): Promise<void> {
    const { directory, files, identity } = this.#options;
    const path = join(directory, segmentName(this.#next));
    await files.rename(this.#making, path);
    await files.syncDirectory(directory);
    this.#ready.push(new Segment(this.#next, path, await files.open(path), header, identity));
    this.#next += 1;
    this.#full = undefined;
  }

  get #making(): string {
    return join(this.#options.directory, MAKING_NAME);
  }
}
