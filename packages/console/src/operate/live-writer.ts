// Writes all the time while a page is open, and remembers how long each write took.
import { signal } from "@preact/signals";
import { run } from "../cluster/api.ts";
import type { WriteResult } from "../simulation/scene.ts";

export const WRITTEN_KEY = "console:writes";

const PAUSE_MS = 50;
const RESULTS_MAX = 5_000;

export class LiveWriter {
  /** A counter that triggers redrawing. It increases with each answer, and several times a second even without answers. */
  readonly version = signal(0);
  readonly #began = performance.now();
  #results: WriteResult[] = [];
  #isStopped = false;
  #ticker = setInterval(() => (this.version.value += 1), 100);

  constructor() {
    void this.#write();
  }

  get now(): number {
    return performance.now() - this.#began;
  }

  get results(): readonly WriteResult[] {
    return this.#results;
  }

  stop(): void {
    this.#isStopped = true;
    clearInterval(this.#ticker);
  }

  async #write(): Promise<void> {
    while (!this.#isStopped) {
      const sentAt = this.now;
      const isAcknowledged = await run("INCR", WRITTEN_KEY).then(
        () => true,
        () => false,
      );
      this.#results = [
        ...this.#results.slice(1 - RESULTS_MAX),
        { member: 0, sentAt, doneAt: this.now, isAcknowledged },
      ];
      this.version.value += 1;
      await new Promise((resolve) => setTimeout(resolve, isAcknowledged ? PAUSE_MS : 4 * PAUSE_MS));
    }
  }
}
