// The file `applying`: the engine's mark of the running work (`WorkMark`), and a hash of the boot and the block log to which it
// belongs. The file is never synced, so a mark from another boot may be outdated, and is ignored.
//
// The file stays open, and each mark overwrites the previous one. Its bytes are in shared memory, where the watchdog reads them.
import { closeSync, constants, openSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import { equalBytes } from "@quorate/core";
import { MARK, MARK_NUMBERS, WorkMark } from "@quorate/engine";
import { onDevice } from "../base/storage-error.ts";
import { sha256 } from "../crypto/node-crypto.ts";

const NAME = "applying";
const NUMBERS_BYTES = MARK_NUMBERS * Float64Array.BYTES_PER_ELEMENT;

interface MarkOwner {
  readonly directory: string;
  readonly bootId: string;
  /** The id of the block log. */
  readonly logId: string;
  /** Whether the replica starts for the first time, and so has released nothing. */
  readonly isFresh: boolean;
}

export class MarkFile {
  readonly path: string;
  readonly bytes: Uint8Array<SharedArrayBuffer>;
  readonly mark: WorkMark;
  #file: number | undefined;

  constructor({ bootId, directory, isFresh, logId }: MarkOwner) {
    const path = (this.path = join(directory, NAME));
    const owner = sha256(Buffer.from(`${bootId} ${logId}`));
    const bytes = (this.bytes = new Uint8Array(new SharedArrayBuffer(NUMBERS_BYTES + owner.length)));
    const numbers = new Float64Array(bytes.buffer, 0, MARK_NUMBERS);
    const file = (this.#file = onDevice(`open ${path}`, () =>
      openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600),
    ));
    try {
      onDevice(`read ${path}`, () => readSync(file, bytes, 0, bytes.length, 0));
    } catch (error) {
      this.close();
      throw error;
    }
    if (!equalBytes(bytes.subarray(NUMBERS_BYTES), owner)) numbers.fill(0)[MARK.isKnown] = Number(isFresh);
    numbers[MARK.step] = 0;
    bytes.set(owner, NUMBERS_BYTES);
    const what = `write ${path}`;
    const write = (): number => writeSync(this.#file!, bytes, 0, bytes.length, 0);
    // A commit can end after a listener has stopped the replica, so the file stays open until the instance closes.
    this.mark = new WorkMark(numbers, () => void onDevice(what, write));
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }
}
