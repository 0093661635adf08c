// SLOWLOG: commands that took long, from their arrival to the reply. Under load these can be all commands. Of the commands that end in
// the same second, the log takes only as many as it holds, because each entry costs more time than a plain command.
import type { ClientsReport } from "@quorate/client/api";
import { type ByteString, byteString, type Reply } from "@quorate/machine";
import type { Words } from "@quorate/server";
import { array, bulk, integer } from "./replies.ts";
import type { ClientView } from "./server-command.ts";

interface SlowCommand {
  readonly id: number;
  readonly seconds: number;
  readonly microseconds: number;
  readonly words: readonly ByteString[];
  readonly address: string;
  readonly name: ByteString;
}

const WORDS_MAX = 32;
const WORD_BYTES_MAX = 128;

export class SlowLog {
  /** The logged slow commands, newest first. */
  #commands: SlowCommand[] = [];
  #lastId = -1;
  #second = 0;
  #addedInSecond = 0;

  get size(): number {
    return this.#commands.length;
  }

  /**
   * Whether the slow log accepts another command that ends in this second. `max` is the capacity of the slow log, and also the
   * most commands that it accepts in one second.
   */
  mayAdd(second: number, max: number): boolean {
    if (second !== this.#second) this.#addedInSecond = 0;
    this.#second = second;
    return this.#addedInSecond < max;
  }

  add(words: Words, { address, name }: ClientView, seconds: number, microseconds: number, max: number): void {
    this.#lastId += 1;
    this.#addedInSecond += 1;
    this.#commands.unshift({ id: this.#lastId, seconds, microseconds, words: shortened(words), address, name });
    this.#commands.length = Math.min(this.#commands.length, max);
  }

  reset(): void {
    this.#commands = [];
  }

  report(): ClientsReport["slow"] {
    return this.#commands.map(({ address, microseconds, seconds, words }) => ({
      at: seconds * 1000,
      tookMs: microseconds / 1000,
      address,
      command: printable(words.join(" ")),
    }));
  }

  newest(count: number): Reply {
    return array(
      this.#commands
        .slice(0, count)
        .map(({ id, seconds, microseconds, words, address, name }) =>
          array([
            integer(id),
            integer(seconds),
            integer(microseconds),
            array(words.map(bulk)),
            bulk(address),
            bulk(name),
          ]),
        ),
    );
  }
}

/** Replaces bytes that are not visible ASCII by dots. */
export const printable = (text: ByteString): string => text.replace(/[^\x20-\x7e]/g, ".");

/** Shortens a command for the slow log as Redis does, by truncating long words and omitting excess arguments. */
function shortened(words: Words): readonly ByteString[] {
  const isLong = words.length > WORDS_MAX;
  const kept = words.slice(0, isLong ? WORDS_MAX - 1 : WORDS_MAX).map((word) => {
    const text = byteString(word.subarray(0, WORD_BYTES_MAX));
    return word.length > WORD_BYTES_MAX ? `${text}... (${word.length - WORD_BYTES_MAX} more bytes)` : text;
  });
  return isLong ? [...kept, `... (${words.length - kept.length} more arguments)`] : kept;
}
