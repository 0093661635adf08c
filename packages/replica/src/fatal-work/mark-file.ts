// The file `applying`: the engine's mark of the running work (`WorkMark`), and a hash of the boot and the block log to which it
// belongs. A running replica does not sync the file, so a mark from another boot may be outdated, and is ignored.
//
// A clean stop *seals* the mark: the hash then covers the numbers instead of the boot, and so holds after a reboot. A start durably
// revokes the seal before it releases anything, because a loss of power would otherwise bring it back (safety.md, rule 29).
//
// The file stays open, and each mark overwrites the previous one. Its bytes are in shared memory, where the watchdog reads them.
import { closeSync, constants, fdatasyncSync, openSync, readSync, writeSync } from "node:fs";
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
  readonly #logId: string;
  #file: number | undefined;

  constructor({ bootId, directory, isFresh, logId }: MarkOwner) {
    const path = (this.path = join(directory, NAME));
    const owner = sha256(Buffer.from(`${bootId} ${logId}`));
    const bytes = (this.bytes = new Uint8Array(new SharedArrayBuffer(NUMBERS_BYTES + owner.length)));
    const numbers = new Float64Array(bytes.buffer, 0, MARK_NUMBERS);
    const file = (this.#file = onDevice(`open ${path}`, () =>
      openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600),
    ));
    this.#logId = logId;
    try {
      onDevice(`read ${path}`, () => readSync(file, bytes, 0, bytes.length, 0));
      const isValid = [owner, this.#sealHash].some((hash) => equalBytes(bytes.subarray(NUMBERS_BYTES), hash));
      if (!isValid) numbers.fill(0)[MARK.isKnown] = Number(isFresh);
      numbers[MARK.step] = 0;
      // This sync is needed even without a seal, because the previous process may have ended between its write and its sync.
      this.#writeDurably(owner);
    } catch (error) {
      this.close();
      throw error;
    }
    const what = `write ${path}`;
    // A commit can end after a listener has stopped the replica, so the file stays open until the instance closes.
    this.mark = new WorkMark(numbers, () => void onDevice(what, this.#write));
  }

  /** Makes the mark survive a reboot. The replica must release nothing afterwards. */
  seal(): void {
    this.#writeDurably(this.#sealHash);
  }

  get #sealHash(): Uint8Array {
    return sha256(Buffer.concat([Buffer.from(`sealed ${this.#logId} `), this.bytes.subarray(0, NUMBERS_BYTES)]));
  }

  readonly #write = (): number => writeSync(this.#file!, this.bytes, 0, this.bytes.length, 0);

  #writeDurably(hash: Uint8Array): void {
    this.bytes.set(hash, NUMBERS_BYTES);
    onDevice(`write ${this.path}`, this.#write);
    onDevice(`sync ${this.path}`, () => fdatasyncSync(this.#file!));
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }
}
