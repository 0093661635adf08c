// The file `skips`: the replica's promises not to apply a commit, and the members' decisions to skip a part of it.
//
// The file is missing until its first record, and outlives the incarnations of the data directory. Each line is a record in hex,
// and the last line is a checksum.
import { existsSync, readFileSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { fromHex, toHex } from "@quorate/core";
import { replaceDurably } from "../../base/draft.ts";
import { onDevice, StorageError } from "../../base/storage-error.ts";

export class SkipFile {
  records: readonly Uint8Array[] = [];
  readonly #path: string;
  readonly #seed: number;

  /**
   * Reads the file of a data directory. If it is corrupt, the replica may have forgotten a promise, and must start as after a lost
   * disk. So this throws, unless `isLogLost` says that the replica does so anyway.
   */
  constructor(directory: string, genesisHash: Uint8Array, isLogLost = false) {
    const path = (this.#path = join(directory, "skips"));
    this.#seed = crc32(genesisHash);
    if (!existsSync(path)) return;
    const text = onDevice(`read ${path}`, () => readFileSync(path, "latin1"));
    const lines = text.split("\n").slice(0, -2);
    if (text === this.#textOf(lines)) this.records = lines.map(fromHex);
    else if (isLogLost) onDevice(`remove ${path}`, () => unlinkSync(path));
    else
      throw new StorageError(
        "corruption",
        `${path} is corrupt; start with --rebuild to recover from the other members`,
      );
  }

  /** Adds a record, which is durable when this method returns. */
  append(record: Uint8Array): void {
    const records = [...this.records, record];
    replaceDurably(this.#path, this.#textOf(records.map(toHex)));
    this.records = records;
  }

  #textOf(lines: readonly string[]): string {
    const text = lines.map((line) => `${line}\n`).join("");
    return `${text}${crc32(text, this.#seed)}\n`;
  }
}
