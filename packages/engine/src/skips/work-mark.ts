// The mark: a few numbers that tell the next process which commit this process was applying, and which results may have left it.
//
// The mark is written without a sync, because it changes twice for each commit. So it survives the end of the process, but that of the
// machine only after a clean stop. A replica without a mark does not know what it has released, until `confirm` is called (safety.md,
// rule 29).
//
// A process that dies, for example with a full heap, cannot record why. So its commit only becomes *suspect*. The next process
// writes the mark before each unit of work of that commit. If it dies there too, the mark names the unit.
import type { CommitIndex } from "@quorate/core";

/** The positions of the mark's numbers. A watchdog in another thread uses them too. */
export const MARK = {
  /** 1 if `released` and `seen` cover all earlier processes of this member. */
  isKnown: 0,
  /** The last commit whose results may have left the replica. */
  released: 1,
  /** The last unit of the commit after `released` whose results may have left the replica, because the commit has paused there. */
  seen: 2,
  /** The commit that has begun and is not finished; 0 if there is none. */
  running: 3,
  /** The number of skips with which that commit runs. */
  skips: 4,
  /** The place of the running unit of work; 0 between units. */
  place: 5,
  /** The commit whose work has failed if the process ends while that commit runs; 0 if there is none. */
  suspect: 6,
  /** A number that changes with each step of the running commit; 0 while the process does other work. */
  step: 7,
  /** The last commit in which a counter may have decided. The member has applied the later ones, up to `released`, by itself. */
  decided: 8,
} as const;

export const MARK_NUMBERS = 9;

/** The work that has ended the previous process. */
export interface Failure {
  readonly index: CommitIndex;
  /** The number of skips with which the commit ran. */
  readonly skips: number;
  /** The unit that was running; 0 if the process ended between two units. */
  readonly place: number;
}

export class WorkMark {
  readonly #numbers: Float64Array;
  readonly #write: () => void;
  #steps = 0;
  /** The last unit that the running commit has begun. */
  #lastPlace = 0;
  #hasFailed = false;

  /**
   * `numbers` has the mark of the previous process, or zeros if there is none. `write` stores the numbers where the next process
   * finds them.
   */
  constructor(numbers: Float64Array, write: () => void) {
    this.#numbers = numbers;
    this.#write = write;
  }

  get isKnown(): boolean {
    return this.#numbers[MARK.isKnown] === 1;
  }

  /** The work that has ended the previous process. Read it before `resume`. */
  get failure(): Failure | undefined {
    const numbers = this.#numbers;
    const index = numbers[MARK.running]!;
    if (index === 0 || index !== numbers[MARK.suspect]) return undefined;
    return { index, skips: numbers[MARK.skips]!, place: numbers[MARK.place]! };
  }

  /** The last unit of the next new commit whose results may have left the replica. */
  get seen(): number {
    return this.#numbers[MARK.seen]!;
  }

  /** Whether no process of this member has finished the commit `index`, or has had a state that includes it. */
  isUnreleased(index: CommitIndex): boolean {
    return this.isKnown && this.#numbers[MARK.released]! < index;
  }

  /** Whether this member may have released the decision of a counter in the commit `index`. */
  mayHaveDecided(index: CommitIndex): boolean {
    return this.#numbers[MARK.decided]! >= index;
  }

  /** Whether this member has finished the commit `index` without the decision of a counter (safety.md, rule 31). */
  vouchesFor(index: CommitIndex): boolean {
    return index <= this.#numbers[MARK.released]! && !this.mayHaveDecided(index);
  }

  /** Records that a counter may have decided in the commit `index`. Call it before a result of that decision leaves the replica. */
  decided(index: CommitIndex): void {
    if (this.mayHaveDecided(index)) return;
    this.#numbers[MARK.decided] = index;
    this.#write();
  }

  /** Stops vouching if the member has released the commit `index`, because the commits from there on get other results. */
  overruled(index: CommitIndex): void {
    const released = this.#numbers[MARK.released]!;
    if (released >= index) this.decided(released);
  }

  /** Continues the mark of the previous process. `index` is the last commit of the state. */
  resume(index: CommitIndex): void {
    const numbers = this.#numbers;
    numbers[MARK.suspect] = numbers[MARK.running]! || numbers[MARK.suspect]!;
    if (index > numbers[MARK.released]!) this.decided(index);
    this.reached(index);
  }

  /** Records that the state after the commit `index` includes all that earlier processes of this member have released. */
  confirm(index: CommitIndex): void {
    this.#numbers[MARK.isKnown] = 1;
    this.reached(index);
  }

  begin(index: CommitIndex, skips: number): void {
    const numbers = this.#numbers;
    numbers[MARK.running] = index;
    numbers[MARK.skips] = skips;
    numbers[MARK.place] = this.#lastPlace = 0;
    this.#write();
  }

  /** Records that the running commit begins its next step, which ends when the state machine yields. */
  step(): void {
    this.#numbers[MARK.step] = ++this.#steps;
  }

  /** Records that the unit of work at `place` begins. The place 0 means that the unit has ended. */
  enter(place: number): void {
    const numbers = this.#numbers;
    numbers[MARK.place] = place;
    this.#lastPlace = Math.max(this.#lastPlace, place);
    if (numbers[MARK.running] === numbers[MARK.suspect]) this.#write();
  }

  /** Records that the running commit pauses. Stale reads can then see the results of its units so far. */
  pause(): void {
    const numbers = this.#numbers;
    numbers[MARK.step] = 0;
    if (numbers[MARK.running]! <= numbers[MARK.released]! || this.#lastPlace <= numbers[MARK.seen]!) return;
    numbers[MARK.seen] = this.#lastPlace;
    this.#write();
  }

  /** Records that the state includes the commit `index`. Call it before any result of that commit leaves the replica. */
  reached(index: CommitIndex): void {
    const numbers = this.#numbers;
    if (index > numbers[MARK.released]!) {
      numbers[MARK.released] = index;
      numbers[MARK.seen] = 0;
    }
    if (index >= numbers[MARK.suspect]!) numbers[MARK.suspect] = 0;
    this.#end();
  }

  /** Records that the running work has thrown an error that ends the replica. */
  fail(): void {
    const numbers = this.#numbers;
    this.#hasFailed = true;
    numbers[MARK.suspect] = numbers[MARK.running]!;
    numbers[MARK.step] = 0;
    this.#write();
  }

  /** Records that the running commit is given up for a reason that is not in its work, such as a stop or a fault of the disk. */
  cancel(): void {
    if (this.#steps > 0 && !this.#hasFailed && this.#numbers[MARK.running] !== 0) this.#end();
  }

  #end(): void {
    const numbers = this.#numbers;
    numbers[MARK.running] = numbers[MARK.place] = numbers[MARK.step] = 0;
    this.#write();
  }
}
