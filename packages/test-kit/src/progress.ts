// Prints the progress of a run in at most twenty lines. Vitest's reporter "minimal" prints the failures and the result.
import type { Reporter } from "vitest/node";

const LINES = 20;

export class Progress implements Reporter {
  #files = 0;
  #done = 0;

  onTestRunStart(files: readonly unknown[]): void {
    this.#files = files.length;
    this.#done = 0;
  }

  onTestModuleEnd(): void {
    if (++this.#done % Math.ceil(this.#files / LINES) === 0)
      console.log(`${this.#done} of ${this.#files} files after ${Math.round(process.uptime())} s`);
  }
}
