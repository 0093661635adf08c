// Temporary files of an import. They have no names, so the operating system frees them even if the process is killed.
import { closeSync, mkdtempDisposableSync, openSync, readSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ByteString } from "@quorate/machine";
import { ForwardError } from "../forward/sides.ts";

function onDisk<T>(run: () => T): T {
  try {
    return run();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new ForwardError(
      `cannot use a temporary file in ${tmpdir()} (${code}); set TMPDIR to a disk with free space`,
    );
  }
}

export class TemporaryFile {
  readonly descriptor: number;
  size = 0;

  constructor() {
    this.descriptor = onDisk(() => {
      using directory = mkdtempDisposableSync(join(tmpdir(), "quorate-import-"));
      return openSync(join(directory.path, "data"), "w+", 0o600);
    });
  }

  append(text: ByteString): void {
    const bytes = Buffer.from(text, "latin1");
    for (let at = 0; at < bytes.length;)
      at += onDisk(() => writeSync(this.descriptor, bytes, at, bytes.length - at, this.size + at));
    this.size += bytes.length;
  }

  close(): void {
    closeSync(this.descriptor);
  }
}

const SEGMENT_BYTES = 64 * 1024 * 1024;
/** The most bytes that may wait. A cluster that is this far behind does not catch up. */
const SPOOL_BYTES_MAX = 16 * 2 ** 30;
const READ_BYTES = 256 * 1024;

/** A queue of bytes on disk. It consists of segments, so that the bytes that were read take no space. */
export class Spool {
  readonly #segments: TemporaryFile[] = [];
  /** The position of the next byte in the first segment. */
  #position = 0;
  #size = 0;

  append(text: ByteString): void {
    if (this.#size > SPOOL_BYTES_MAX)
      throw new ForwardError(
        `the cluster is ${SPOOL_BYTES_MAX / 2 ** 30} GiB of commands behind Redis; reduce the writes, and run the import again with --replace`,
      );
    if ((this.#segments.at(-1)?.size ?? Infinity) >= SEGMENT_BYTES) this.#segments.push(new TemporaryFile());
    this.#segments.at(-1)!.append(text);
    this.#size += text.length;
  }

  /** Removes and returns the next bytes; none if the queue is empty. */
  take(): ByteString {
    if (this.#size === 0) return "";
    if (this.#position === this.#segments[0]!.size) {
      this.#segments.shift()!.close();
      this.#position = 0;
    }
    const { descriptor, size } = this.#segments[0]!;
    const bytes = Buffer.allocUnsafe(Math.min(READ_BYTES, size - this.#position));
    const count = onDisk(() => readSync(descriptor, bytes, 0, bytes.length, this.#position));
    this.#position += count;
    this.#size -= count;
    return bytes.toString("latin1", 0, count);
  }

  close(): void {
    for (const segment of this.#segments.splice(0)) segment.close();
    this.#size = 0;
  }
}
