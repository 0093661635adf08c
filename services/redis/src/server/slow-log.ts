// SLOWLOG: the work that has kept this replica busy for a long time. A command that has only waited for such work is not in it.
//
// An entry begins with what each replica knows: the name of the command, its user, and its origin. If a Redis client of this replica
// has sent the command, the entry gets the arguments and the client's address when that client is answered. So the values of a
// command appear only on the replica that has received them.
import type { ClientsReport } from "@quorate/client/api";
import type { TimedWork } from "@quorate/core";
import { type ByteString, byteString, type Reply, utf8 } from "@quorate/machine";
import type { RunningReplica, Words } from "@quorate/server";
import { array, bulk, integer } from "./replies.ts";
import type { ClientView } from "./server-command.ts";

interface SlowCommand {
  readonly id: number;
  readonly seconds: number;
  readonly work: TimedWork;
  words: readonly ByteString[];
  address: ByteString;
  name: ByteString;
}

const WORDS_MAX = 32;
const WORD_BYTES_MAX = 128;

export class SlowLog {
  readonly #replica: RunningReplica;
  /** The logged slow commands, oldest first. */
  #commands: SlowCommand[] = [];
  readonly #byWork = new WeakMap<TimedWork, SlowCommand>();
  #lastId = -1;

  constructor(replica: RunningReplica) {
    this.#replica = replica;
  }

  get size(): number {
    return this.#commands.length;
  }

  /** Adds an entry without values, and keeps the newest `max` entries. */
  add(work: TimedWork, seconds: number, max: number): void {
    const address = utf8(this.#originOf(work));
    const name = work.user === "" ? "" : utf8(`user:${work.user}`);
    const command = { id: ++this.#lastId, seconds, work, words: [work.kind], address, name };
    this.#byWork.set(work, command);
    this.#commands.push(command);
    if (this.#commands.length > max) this.#commands.splice(0, this.#commands.length - max);
  }

  #originOf({ origin }: TimedWork): string {
    if (origin === "background") return origin;
    const { epoch, name } = this.#replica;
    // A replica that catches up can apply the blocks of a member that the newest epoch lacks.
    return `replica:${origin === "read" ? name : (epoch.members.find(({ number }) => number === origin)?.name ?? origin)}`;
  }

  /** Completes the entry of `work`, if there is one, with the command and the client that have caused the work. */
  attribute(work: TimedWork, words: Words, { address, name }: ClientView): void {
    const command = this.#byWork.get(work);
    if (command !== undefined) Object.assign(command, { words: shortened(words), address, name });
  }

  reset(): void {
    this.#commands = [];
  }

  report(): ClientsReport["slow"] {
    return this.#commands.toReversed().map(({ address, seconds, words, work }) => ({
      at: seconds * 1000,
      tookMs: work.microseconds / 1000,
      address: printable(address),
      user: work.user === "" ? null : work.user,
      command: printable(words.join(" ")),
    }));
  }

  newest(count: number): Reply {
    return array(
      this.#commands
        .slice(Math.max(0, this.size - count))
        .reverse()
        .map(({ id, seconds, work, words, address, name }) =>
          array([
            integer(id),
            integer(seconds),
            integer(work.microseconds),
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
