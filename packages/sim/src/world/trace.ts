// The events of a run: always as a hash, and as text only if there is a reader. Text changes nothing else about a run.
import type { Millis } from "@quorate/core";
import { BLOCK_KIND, Block } from "@quorate/engine";

/** The numeric codes of the kinds of event that are mixed into the hash of a simulated run. */
export const EVENT = {
  frame: 1,
  append: 2,
  commit: 3,
  restored: 4,
  start: 5,
  crash: 6,
  fault: 7,
} as const;

export class Trace {
  readonly #sink: ((line: string) => void) | undefined;
  readonly #now: () => Millis;
  #high = 0x243f6a88;
  #low = 0x13198a2e;

  /** Creates an empty trace. The optional `sink` receives a line of text for each event. */
  constructor(now: () => Millis, sink?: (line: string) => void) {
    this.#now = now;
    this.#sink = sink;
  }

  /**
   * Mixes an event into the hash of the simulated run: the current virtual time, the kind of the event, the member at which it
   * happened, and two numbers whose meaning depends on the kind.
   */
  add(kind: number, member: number, first: number, second: number): void {
    // Microseconds in two halves, because virtual time exceeds 32 bits after an hour.
    const time = Math.round(this.#now() * 1000);
    let word = Math.imul((kind << 24) ^ (member << 16) ^ time, 0x9e3779b1) ^ Math.floor(time / 0x1_0000_0000);
    word = Math.imul(word ^ (word >>> 15) ^ first, 0x85ebca6b);
    word = Math.imul(word ^ (word >>> 13) ^ second, 0xc2b2ae35);
    this.#low = Math.imul(this.#low ^ word, 0x27d4eb2f) + 0x165667b1;
    this.#high = Math.imul(this.#high ^ (this.#low >>> 7) ^ word, 0x9e3779b1) ^ (this.#high >>> 16);
  }

  /**
   * Writes a line to the text of the trace. `text` is called only if the trace was created with a function that receives its
   * lines.
   */
  line(who: number | "!", text: () => string): void {
    this.#sink?.(`${this.#now().toFixed(3).padStart(11)} ${String(who).padEnd(3)} ${text()}`);
  }

  /** The hash of all events of the simulated run so far, as 16 hex digits. */
  get hash(): string {
    return hex(this.#high) + hex(this.#low);
  }
}

/** Returns a short description of a frame or a log record, for the trace. */
export function describeFrame(bytes: Uint8Array, members: number): string {
  if (bytes[0] !== BLOCK_KIND) return `${bytes.length} bytes of kind ${bytes[0]}`;
  const { commands, isRider, member, round } = new Block(bytes, members);
  return `the ${isRider ? "rider" : "block"} of ${member} in round ${round} with ${commands} commands`;
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, "0");
}
