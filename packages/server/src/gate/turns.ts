// Limits the time that clients get in each turn of the event loop, for their input and for work that continues after a wait. The
// rest waits in lanes, which take turns by measured time. Within a lane, the connections take turns by slices.
import { performance } from "node:perf_hooks";

const TURN_MS = 10;
const SHORT_REQUESTS_MS = 50;
/** The time after which the next lane is served. A lane that has taken longer is passed over until it has made up for that. */
const LANE_MS = 1;
/** The shortest slice of work. Each slice ends with a write to the socket, which takes about a tenth of this time. */
const WORK_MS_MIN = 0.25;
/**
 * The size of the bodies and replies that may continue in one turn, outside of the lanes. The clock cannot limit them: if many
 * promises resolve together, all of them find time left before the first one has begun its work.
 */
const ANNOUNCED_BYTES_MAX = 4 * 1024 * 1024;
/** The least that a body or a reply counts. */
const ANNOUNCED_BYTES_MIN = 1024;
/** The most that a parser gets at once. The gate stops reading from a socket when this much waits. */
export const SLICE_BYTES: number = 16 * 1024;
/** The slice of a stranger, and a connection's first slice in a lane. An ordinary sign-in fits into it. */
export const SMALL_BYTES = 2048;

export interface WaitingInput {
  /** Whether a slice consists of short steps that each ask for time. Such slices shrink if many connections wait in the lane. */
  readonly isDivisible?: boolean;
  /** Passes one slice to the parser, and calls `Turns.add` again if more input waits. */
  takeTurn(bytesMax: number): void;
}

interface Lane {
  /** Each input with the size of its next slice. Only quick slices grow, because 16 KiB can open hundreds of HTTP/2 streams. */
  readonly waiting: Map<WaitingInput, number>;
  usedMs: number;
}

export class Turns {
  /** The lanes by name, in the order of their turns. */
  readonly #lanes = new Map<string, Lane>();
  readonly #onTurn: () => void;
  /** The time of the first input in this turn of the event loop, if it has had any. */
  #start: number | undefined;
  /** The time at which the running slice of a lane must end. */
  #sliceEnd: number | undefined;
  #announcedBytes = 0;

  /** `onTurn` is called once in each turn of the event loop that has input. */
  constructor(onTurn: () => void = () => {}) {
    this.#onTurn = onTurn;
  }

  /**
   * Whether a slice may be parsed now, or a request may start, without waiting in a lane. Short requests get more time, because the
   * replica would need a further round of consensus for those that come a turn later. `bytes` is the size of a body or a reply
   * that the work will parse or encode, perhaps only in later promises.
   */
  hasTime(isShort: boolean, bytes?: number): boolean {
    // The lane of the slice pays for the requests that the slice starts.
    if (this.#sliceEnd !== undefined) return performance.now() < this.#sliceEnd;
    if (this.#start === undefined) this.#begin();
    else if (this.#lanes.size > 0 || this.#announcedBytes >= ANNOUNCED_BYTES_MAX) return false;
    else if (performance.now() - this.#start >= (isShort ? SHORT_REQUESTS_MS : TURN_MS)) return false;
    if (bytes !== undefined) this.#announcedBytes += Math.max(ANNOUNCED_BYTES_MIN, bytes);
    return true;
  }

  add(input: WaitingInput, name: string): void {
    const lane = this.#lanes.get(name);
    if (lane === undefined) this.#lanes.set(name, { waiting: new Map([[input, SMALL_BYTES]]), usedMs: 0 });
    else lane.waiting.set(input, SMALL_BYTES);
    if (this.#start === undefined) this.#begin();
  }

  #begin(): void {
    this.#start = performance.now();
    this.#announcedBytes = 0;
    setImmediate(this.#end);
  }

  readonly #end = (): void => {
    this.#onTurn();
    if (this.#lanes.size === 0) this.#start = undefined;
    else this.#serve(performance.now() + TURN_MS);
  };

  #serve(until: number): void {
    const [name, lane] = this.#nextLane();
    const [input, bytes] = lane.waiting.entries().next().value!;
    const start = performance.now();
    this.#sliceEnd = start + (input.isDivisible ? Math.max(WORK_MS_MIN, TURN_MS / lane.waiting.size) : TURN_MS);
    const charge = (): void => {
      const now = performance.now();
      this.#sliceEnd = undefined;
      lane.usedMs += now - start;
      const isQuick = now - start < TURN_MS / 2;
      if (isQuick && lane.waiting.has(input)) lane.waiting.set(input, Math.min(SLICE_BYTES, 2 * bytes));
      if (lane.waiting.size === 0) this.#lanes.delete(name);
      if (this.#lanes.size === 0) this.#start = undefined;
      else if (now < until) this.#serve(until);
      else setImmediate(this.#end);
    };
    // The time of a slice includes the promises that it resolves. A tick that a microtask schedules runs after all of them, and a
    // second tick runs after those in which the servers write their output.
    queueMicrotask(() => process.nextTick(process.nextTick, charge));
    lane.waiting.delete(input);
    input.takeTurn(bytes);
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
