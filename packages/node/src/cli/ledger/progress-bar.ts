// Shows the progress of long tasks on standard error: as one bar in a terminal, otherwise as a line now and then.
import type { Context } from "../base/io.ts";

const WIDTH = 30;

export class ProgressBar {
  readonly #context: Context;
  readonly #isTerminal: boolean;
  #shownAt = performance.now();
  #isShown = false;

  constructor(context: Context) {
    this.#context = context;
    this.#isTerminal = context.host?.interactive === true;
  }

  readonly show = (task: string, done: number, total: number): void => {
    if (performance.now() - this.#shownAt < (this.#isTerminal ? 100 : 2000)) return;
    this.#shownAt = performance.now();
    const bar = "#".repeat(Math.round((WIDTH * done) / total)).padEnd(WIDTH, ".");
    const line = `${task.padEnd(16)}[${bar}] ${String(Math.floor((100 * done) / total)).padStart(3)} %`;
    this.#context.stderr(this.#isTerminal ? `\r${line}` : `${line}\n`);
    this.#isShown = this.#isTerminal;
  };

  end(): void {
    if (this.#isShown) this.#context.stderr("\r\x1b[K");
  }
}
