// Parses the commands that a Redis primary sends to its replicas, and groups them into transactions.
import { type ByteString, DATABASES, type MachineConfig, quote } from "@quorate/machine";
import { ForwardError } from "../forward/sides.ts";
import { redisModule } from "../module/index.ts";
import { withoutFeedKeys } from "./feed-keys.ts";
import { FullCopyNeeded } from "./primary-link.ts";

export type Words = readonly ByteString[];

/** The commands of one MULTI block, or one command. It has no commands if the primary has sent only a PING or the like. */
export interface Transaction {
  /** The commands, including `SELECT`. */
  readonly commands: readonly Words[];
  readonly bytes: number;
  /** The offsets of the first byte and after the last one. */
  readonly start: number;
  readonly end: number;
  /** The database that is selected after the transaction. */
  readonly database: number;
}

/** Room for the words that the import adds to a transaction. */
const RESERVE = { bytes: 4096, words: 16 };
const LENGTH_BYTES_MAX = 16;

/**
 * The commands that the cluster shares with Redis, except those that run scripts. The import signs in as an administrator, so the
 * source must not get at the cluster's own commands, such as those for settings, timers and votes.
 */
const SHARED: ReadonlySet<string> = new Set(
  redisModule.families.flatMap(({ commands }) =>
    commands.flatMap(({ name, runsScript }) => (name.includes(".") || runsScript === true ? [] : name)),
  ),
);
const OF_REDIS_MODULES = /^(JSON|FT)\./;

export class CommandStream {
  readonly #take: () => ByteString;
  readonly #config: MachineConfig;
  readonly #parser: Generator<Transaction | undefined, never>;
  #text: ByteString = "";
  #at = 0;
  /** The offset of the first byte of `#text`. */
  #base: number;
  #start: number;
  #database: number;
  /** The number of words in the current transaction, with one more for each command. */
  #count = 0;

  /** `take` returns the next bytes after `offset`, or none if they have not arrived yet. */
  constructor(take: () => ByteString, offset: number, database: number, config: MachineConfig) {
    this.#take = take;
    this.#base = this.#start = offset;
    this.#database = database;
    this.#config = config;
    this.#parser = this.#transactions();
  }

  /** Returns the next transaction, or undefined if it is not complete yet. Do not call it again after it has thrown. */
  next(): Transaction | undefined {
    return this.#parser.next().value;
  }

  get #offset(): number {
    return this.#base + this.#at;
  }

  *#transactions(): Generator<Transaction | undefined, never> {
    for (;;) {
      const commands: Words[] = [];
      [this.#start, this.#count] = [this.#offset, 0];
      let isOpen = false;
      do {
        const words = yield* this.#command();
        const name = words[0]!.toUpperCase();
        if (name === "MULTI" || name === "EXEC") {
          if (isOpen === (name === "MULTI") || words.length > 1) throw this.#malformed();
          isOpen = !isOpen;
        } else if (name === "SELECT") commands.push(this.#select(words));
        else if (name !== "PING" && name !== "REPLCONF")
          for (const kept of importable(words, this.#start)) commands.push(this.#shared(kept));
      } while (isOpen);
      const start = this.#start;
      const end = this.#offset;
      yield { commands, bytes: end - start, start, end, database: this.#database };
    }
  }

  #shared(words: Words): Words {
    const name = words[0]!.toUpperCase();
    if (name === "XADD" || name === "XTRIM") return withoutLimit(words, this.#start);
    if (SHARED.has(name) || OF_REDIS_MODULES.test(name)) return words;
    throw refusal(words, this.#start, "the import does not support this command");
  }

  #select(words: Words): Words {
    if (words.length !== 2 || !/^(0|[1-9]\d{0,8})$/.test(words[1]!)) throw this.#malformed();
    this.#database = Number(words[1]);
    if (this.#database < DATABASES) return ["SELECT", words[1]!];
    throw refusal(words, this.#start, `it has databases 0 to ${DATABASES - 1}`);
  }

  *#command(): Generator<undefined, Words> {
    const { argumentsMax, commandBytesMax, valueBytesMax } = this.#config;
    const count = yield* this.#length("*");
    if (count === 0) throw this.#malformed();
    const words: ByteString[] = [];
    this.#count++;
    while (words.length < count) {
      const length = yield* this.#length("$");
      if (length > valueBytesMax)
        throw refusal(words, this.#start, `a value has ${length} bytes, and the limit is ${valueBytesMax}`);
      if (
        ++this.#count > argumentsMax - RESERVE.words ||
        this.#offset + length - this.#start > commandBytesMax - RESERVE.bytes
      )
        throw refusal(words, this.#start, `a transaction may have ${commandBytesMax} bytes and ${argumentsMax} words`);
      while (this.#text.length < this.#at + length + 2) if (!this.#fill()) yield;
      if (!this.#text.startsWith("\r\n", this.#at + length)) throw this.#malformed();
      words.push(this.#text.slice(this.#at, this.#at + length));
      this.#at += length + 2;
    }
    return words;
  }

  *#length(type: "*" | "$"): Generator<undefined, number> {
    for (;;) {
      const line = this.#text.slice(this.#at, this.#at + LENGTH_BYTES_MAX);
      const end = line.indexOf("\r\n");
      if (end < 0 && line.length < LENGTH_BYTES_MAX) {
        if (!this.#fill()) yield;
        continue;
      }
      const length = Number(line.slice(1, end));
      if (!(length >= 0 && Number.isInteger(length)) || line.slice(0, end) !== type + length) throw this.#malformed();
      this.#at += end + 2;
      return length;
    }
  }

  #fill(): boolean {
    const bytes = this.#take();
    if (bytes === "") return false;
    this.#text = this.#at === 0 ? this.#text + bytes : this.#text.slice(this.#at) + bytes;
    this.#base += this.#at;
    this.#at = 0;
    return true;
  }

  #malformed(): ForwardError {
    return new ForwardError(
      `Redis has sent a malformed command near offset ${this.#offset}; check for a proxy on the way, and run the import again`,
    );
  }
}

function importable(words: Words, offset: number): readonly Words[] {
  const commands = withoutFeedKeys(words);
  if (commands !== undefined) return commands;
  throw new FullCopyNeeded(
    `the command at offset ${offset} needs the value of a key whose name is reserved for the stream of a feed`,
  );
}

/** Returns the error for a command that the cluster cannot apply. `offset` is the start of its transaction. */
export function refusal([name = "a command", ...args]: Words, offset: number, why: string): ForwardError {
  const shown = [name.slice(0, 40).replace(/[^ -~]/g, "?"), ...args.slice(0, 2).map((arg) => quote(arg.slice(0, 100)))];
  // The second argument is usually a value, which must not reach a log.
  const command = shown.slice(0, /^(XGROUP|BITOP)$/i.test(name) ? 3 : 2).join(" ");
  return new ForwardError(
    `the cluster refuses ${command} at offset ${offset}: ${why}. It has all earlier commands. Remove the cause, and run the import again; if the command itself is the cause, first run CONFIG SET import-mode no in the cluster, and add --replace`,
  );
}

/**
 * Removes the option LIMIT from XADD or XTRIM. A primary turns `~` into an exact threshold but keeps that option, which only its
 * replicas accept and then ignore. Throws for the option IDMP, which the cluster would report as an invalid ID.
 */
function withoutLimit(words: Words, offset: number): Words {
  for (let at = 2; at < words.length; at++) {
    const option = words[at]!.toUpperCase();
    if (option === "LIMIT") return withoutLimit(words.toSpliced(at, 2), offset);
    if (option.startsWith("IDMP")) throw refusal(words, offset, "the import does not support the option IDMP");
    if (option === "MAXLEN" || option === "MINID") at += words[at + 1] === "=" ? 2 : 1;
    else if (!/^[A-Z]+$/.test(option)) break;
  }
  return words;
}
