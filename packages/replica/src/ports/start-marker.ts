// A file with the commit or the unit of work that a start is applying. The file remains if the process dies meanwhile.
//
// The file stays open, and each text overwrites the previous one, because creating the file again takes longer than a small
// commit.
import { closeSync, constants, existsSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { onDevice } from "../base/storage-error.ts";

export class StartMarker {
  /**
   * The commit or the unit of work that the previous process was applying again at its start when it died. Each process notes
   * this in a marker file. Undefined if there is no such file.
   */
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

  /**
   * Closes the marker file, which names the commit or unit of work that is being replayed. The file is not removed, so the next
   * process still finds its text.
   */
  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  remove(): void {
    this.close();
    rmSync(this.#path, { force: true });
  }
}
