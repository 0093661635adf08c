// In Byzantine mode, each member may use its stake's share of `stepsPerSecond`. Otherwise one member could keep all replicas busy
// with legal commands. A command starts only while its author has steps left, and is postponed otherwise. Its steps are counted
// afterwards, so the allowance can become negative.
import type { AuthorIndex, Millis } from "@quorate/core";
import { Unpacker, varint } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";
import type { MachineConfig } from "./config.ts";
import { ALLOWANCES_KEY } from "./layout.ts";
import type { Meta } from "./meta.ts";

/** A member can save the steps of so much log time. */
const SAVED_MS = 1000;
/** Not counted of each command. To postpone a plain command takes about as long as to run it. */
const FREE_STEPS = 100;

interface AllowanceParts {
  readonly batch: Batch;
  readonly config: MachineConfig;
  readonly meta: Meta;
}

export class Allowances {
  readonly #state: AllowanceParts;
  readonly #stakes: readonly number[];
  readonly #totalStake: number;
  /** By member: the log time, in microseconds, at which its allowance is full again. No undo changes it. */
  readonly #fullAt = new Map<AuthorIndex, number>();
  #hasChanged = false;

  /** Without `stakes`, no member has a limit. */
  constructor(state: AllowanceParts, stakes: readonly number[] = []) {
    this.#state = state;
    this.#stakes = stakes;
    this.#totalStake = stakes.reduce((sum, stake) => sum + stake, 0);
    for (const from = new Unpacker(state.batch.peek(ALLOWANCES_KEY) ?? ""); !from.done; )
      this.#fullAt.set(from.varint(), from.varint());
  }

  /** The log time from which the member has steps again. */
  readyAt(author: AuthorIndex): Millis {
    return this.#fullAt.size === 0 ? 0 : Math.ceil((this.#fullAt.get(author) ?? 0) / 1000) - SAVED_MS;
  }

  /** Counts the steps of one command. */
  spend(author: AuthorIndex, steps: number): void {
    if (steps <= FREE_STEPS) return;
    const stepsPerSecond = this.#state.config.stepsPerSecond * this.#shareOf(author);
    if (stepsPerSecond === 0) return;
    const from = Math.max(this.#fullAt.get(author) ?? 0, 1000 * this.#state.meta.time);
    this.#fullAt.set(author, from + Math.ceil((1e6 * (steps - FREE_STEPS)) / stepsPerSecond));
    this.#hasChanged = true;
  }

  /** Ends a commit. */
  seal(): void {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    const entries = [...this.#fullAt].map(([author, fullAt]) => varint(author) + varint(fullAt));
    this.#state.batch.set(ALLOWANCES_KEY, entries.join(""));
  }

  /** The only place that reads stakes. 0: no limit. */
  #shareOf(author: AuthorIndex): number {
    return author in this.#stakes ? this.#stakes[author]! / this.#totalStake : 0;
  }
}
