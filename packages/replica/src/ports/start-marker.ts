// A file with the commit or the unit of work that a start applies. It outlives a process that ends meanwhile.
//
// The file stays open, and each text overwrites the one before. To create the file again takes longer than a small commit.
import { closeSync, constants, existsSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { onDevice } from "../base/storage-error.ts";

export class StartMarker {
  /** The text that the last start has left. */
  readonly found: string | undefined;
  readonly #path: string;
  #file: number | undefined;

  constructor(path: string) {
    this.#path = path;
    // After the first line come the remains of longer texts.
    this.found = (existsSync(path) && readFileSync(path, "utf8").split("\n")[0]) || undefined;
  }

  write(text: string): void {
    // Another error would count as a defect of the commit, and the log would advise to skip its work.
    onDevice(`write ${this.#path}`, () => {
      this.#file ??= openSync(this.#path, constants.O_WRONLY | constants.O_CREAT);
      writeSync(this.#file, `${text}\n`, 0);
    });
  }

  /** The text stays. */
  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  remove(): void {
    this.close();
    rmSync(this.#path, { force: true });
  }
}
