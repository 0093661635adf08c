// Reports the keys that clients read on this replica, so that eviction keeps them on all replicas.
//
// A replica sends one report at a time, and only after reads under a policy that needs them. A refused report is not repeated.
import type { Machine } from "@quorate/machine";
import type { Words } from "@quorate/server";

/**
 * The delay before a replica reports to the cluster which keys its clients have read, so that eviction keeps them. Each report is
 * a write. The delay and the size limit of a report bound the writes that reads cause.
 */
const PAUSE_MS = 250;

type Source = Pick<Machine, "hasUnreportedReads" | "takeReadReport">;
type Submit = (words: Words, answered: () => void) => void;

export class ReadReports {
  readonly #machine: Source;
  readonly #submit: Submit;
  #state: "idle" | "reporting" | "stopped" = "idle";
  #timer: NodeJS.Timeout | undefined;

  constructor(machine: Source, submit: Submit) {
    this.#machine = machine;
    this.#submit = submit;
  }

  /**
   * If clients have read keys that have not been reported to the cluster yet, schedules a report, so that eviction keeps these
   * keys. Call it after each query.
   */
  check(): void {
    if (this.#state !== "idle" || !this.#machine.hasUnreportedReads) return;
    this.#state = "reporting";
    this.#timer = setTimeout(() => this.#report(), PAUSE_MS).unref();
  }

  stop(): void {
    this.#state = "stopped";
    clearTimeout(this.#timer);
  }

  #report(): void {
    const words = this.#machine.takeReadReport();
    if (words === undefined) this.#finish();
    else this.#submit(words, () => this.#finish());
  }

  #finish(): void {
    if (this.#state === "stopped") return;
    this.#state = "idle";
    this.check();
  }
}
