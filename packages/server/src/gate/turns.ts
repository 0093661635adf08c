// Limits the time that parsers get in each turn of the event loop. Input beyond it waits in lanes, which take turns by measured
// time. Within a lane, the connections take turns by slices.
import { performance } from "node:perf_hooks";

const TURN_MS = 10;
const SHORT_REQUESTS_MS = 50;
/** The time after which the next lane is served. A lane that has taken longer is passed over until it has made up for that. */
const LANE_MS = 1;

export interface WaitingInput {
  /** Passes one slice to the parser, and calls `Turns.add` again if more input waits. */
  takeTurn(): void;
}

interface Lane {
  readonly waiting: Set<WaitingInput>;
  usedMs: number;
}

export class Turns {
  /** The lanes by name, in the order of their turns. */
  readonly #lanes = new Map<string, Lane>();
  readonly #onTurn: () => void;
  /** The time of the first input in this turn of the event loop, if it has had any. */
  #start: number | undefined;

  /** `onTurn` is called once in each turn of the event loop that has input. */
  constructor(onTurn: () => void) {
    this.#onTurn = onTurn;
  }

  /**
   * Whether a slice may be parsed now, without waiting in a lane. Short requests get more time, because the replica would need a
   * further round of consensus for those that come a turn later.
   */
  hasTime(isShort: boolean): boolean {
    if (this.#start !== undefined)
      return this.#lanes.size === 0 && performance.now() - this.#start < (isShort ? SHORT_REQUESTS_MS : TURN_MS);
    this.#begin();
    return true;
  }

  add(input: WaitingInput, name: string): void {
    const lane = this.#lanes.get(name);
    if (lane === undefined) this.#lanes.set(name, { waiting: new Set([input]), usedMs: 0 });
    else lane.waiting.add(input);
    if (this.#start === undefined) this.#begin();
  }

  #begin(): void {
    this.#start = performance.now();
    setImmediate(this.#end);
  }

  readonly #end = (): void => {
    this.#onTurn();
    if (this.#lanes.size === 0) this.#start = undefined;
    else this.#serve(performance.now() + TURN_MS);
  };

  #serve(until: number): void {
    const [name, lane] = this.#nextLane();
    const input = lane.waiting.values().next().value!;
    const start = performance.now();
    const charge = (): void => {
      const now = performance.now();
      lane.usedMs += now - start;
      if (lane.waiting.size === 0) this.#lanes.delete(name);
      if (this.#lanes.size === 0) this.#start = undefined;
      else if (now < until) this.#serve(until);
      else setImmediate(this.#end);
    };
    // The time of a slice includes the promises that it resolves. A tick that a microtask schedules runs after all of them.
    queueMicrotask(() => process.nextTick(charge));
    lane.waiting.delete(input);
    input.takeTurn();
  }

  #nextLane(): readonly [string, Lane] {
    for (;;) {
      const [name, lane] = this.#lanes.entries().next().value!;
      if (lane.usedMs < LANE_MS) return [name, lane];
      lane.usedMs -= LANE_MS;
      this.#lanes.delete(name);
      this.#lanes.set(name, lane);
    }
  }
}
