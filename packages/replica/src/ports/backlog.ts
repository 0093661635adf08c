// The times during which a replica had a backlog, and made progress with it. Time-outs of clients do not count them, so an overload
// slows a client down.
//
// A wait is excused only when progress ends it. So if the disk or the cluster stops, a client gets its error after the usual time.
import type { Millis } from "@quorate/core";
import { Pauses } from "./pauses.ts";

/** The shortest time that is recorded. It bounds the number of records, because a busy replica has many short backlogs. */
const RECORDED_MS_MIN = 100;

export class Backlog {
  readonly #now: () => Millis;
  readonly #excused: Pauses;
  /** The start of the part of the backlog that is not recorded yet; undefined without a backlog. */
  #since: Millis | undefined;

  constructor(now: () => Millis) {
    this.#now = now;
    this.#excused = new Pauses(now);
  }

  begin(): void {
    this.#since ??= this.#now();
  }

  /** Records progress, which excuses the wait for it. `remains` says whether there is a backlog now. */
  advanced(remains: boolean): void {
    if (this.#since !== undefined && this.#now() - this.#since >= RECORDED_MS_MIN) {
      this.#excused.begin(this.#since);
      this.#excused.end();
      this.#since = undefined;
    }
    if (remains) this.begin();
    else this.#since = undefined;
  }

  /** Returns how much of the last `ms` milliseconds is excused. */
  within(ms: Millis): Millis {
    return this.#excused.within(ms);
  }
}
