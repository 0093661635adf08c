// Well-formed commands with hostile arguments and fields, as a client or a Byzantine member can put them into the log.
// They follow from the examples and the syntax in the command table, so a new command needs no entry here.
import type { Command } from "@quorate/core";
import { byteString, type CommandDefinition, STORE_KEY_BYTES_MAX } from "@quorate/machine";
import { encoded, splitLine } from "@quorate/test-kit/driver";
import type { Chance } from "./compare/chance.ts";
import type { Words } from "./legal-commands.ts";

/**
 * The two hostile arguments that are tried in every documented example of every command. The first is longer than a key of the
 * store may be, and so long that V8 no longer hashes its content. The second looks like an integer, so V8 hashes it as one. With
 * both kinds of string, a client could cause collisions in a `Map`.
 */
export const TELLING_WORDS: Words = ["k".repeat(17_000), "65536"];

const WORDS: Words = [
  ...TELLING_WORDS,
  ...[1024, 1025, STORE_KEY_BYTES_MAX - 1, STORE_KEY_BYTES_MAX, 2000].flatMap((n) => ["k".repeat(n), "\xff".repeat(n)]),
  ...[31, 32, 47, 48, 53, 63, 64].flatMap((bits) => [-1n, 0n].map((more) => String(2n ** BigInt(bits) + more))),
  ...["", "\0", "\0\x01", "\0\x10", "\xff", "\xb5", "\r\n", "*", "$", ">", "-", "+", "(", "[", "#", "0-0", "0-*"],
  ...["0", "1", "2", "-1", "-0", "0.5", "1e308", "4096", "nan", "inf", "-inf", "-9223372036854775808"],
  ...["__proto__", "constructor", "9".repeat(400)],
];

/** Returns arguments of about `bytes` bytes that keep regular expressions and number parsers busy for as long as possible. */
export function longWords(bytes: number): Words {
  const forms = [
    ["", "1", ""],
    ["", "0", "x"],
    ["0x", "f", ""],
    ["1e", "1", ""],
    ["", " ", "1"],
    ["a", "$a", ""],
    ["#!", "a", ""],
    ["#!lua ", '"" ', ""],
    ["", "\n", ""],
  ] as const;
  return forms.map(
    ([head, body, tail]) => head + body.repeat((bytes - head.length - tail.length) / body.length) + tail,
  );
}

export const examplesOf = ({ examples }: CommandDefinition): readonly Words[] =>
  examples.map(({ run }) => splitLine(run));

/** Returns the keywords of the options in a command's syntax. */
export const optionsOf = ({ syntax }: CommandDefinition): Words =>
  syntax.match(/(?<![\w.-])[A-Z][A-Z_]+\b/g)?.slice(1) ?? [];

export class HostileCommands {
  readonly #chance: Chance;
  readonly #commands: readonly CommandDefinition[];
  /** The sessions that the machine has opened. */
  readonly sessions: string[] = [];

  constructor(chance: Chance, commands: Iterable<CommandDefinition>) {
    this.#chance = chance;
    this.#commands = [...commands];
  }

  /**
   * Returns a sequence of commands to run: the documented examples of a randomly chosen command, each preceded by up to two
   * variants of it with hostile arguments. The unchanged examples create the keys and other data that the command needs.
   */
  series(): readonly Words[] {
    const chance = this.#chance;
    const command = chance.pick(this.#commands);
    return examplesOf(command).flatMap((example) => [
      ...chance.some(0, 2, () => this.#wrapped(this.#changed(example, command))),
      example,
    ]);
  }

  /**
   * Encodes a command for the log. The result is usually one encoded command, but sometimes the command is split into several
   * `PART` commands. Occasionally the command gets hostile values in the fields that accompany its words, or one of its bytes is
   * corrupted.
   */
  logged(words: Words): readonly Uint8Array[] {
    const chance = this.#chance;
    const bytes = encoded(words, chance.once(4) ? this.#fields() : {});
    if (chance.once(100)) return [bytes.with(chance.below(bytes.length), chance.below(256))];
    if (!chance.once(15)) return [bytes];
    const id = chance.pick(["", "a", "a\0", "ab"]);
    const text = byteString(bytes);
    const count = chance.between(1, 3);
    const size = Math.ceil(text.length / count);
    const parts = Array.from({ length: count }, (_, at) => [
      ...["PART", id, String(at), String(count)],
      text.slice(at * size, (at + 1) * size),
    ]);
    return parts
      .flatMap((part) => chance.some(0, 2, () => (chance.once(5) ? this.#changed(part) : part)))
      .map((part) => encoded(part));
  }

  #fields(): Partial<Command> {
    const chance = this.#chance;
    const name = (known: Words): string =>
      chance.pick(known.length > 0 && !chance.once(3) ? known : ["", "\0", "7", "é%", "n".repeat(128)]);
    const number = (): number =>
      chance.once(4) ? chance.pick([2 ** 32, 2 ** 48 - 1, 2 ** 48, Number.MAX_SAFE_INTEGER]) : chance.below(50);
    return {
      user: chance.once(2) ? "" : name(["root", "ann"]),
      notAfter: chance.once(8) ? number() : Number.MAX_SAFE_INTEGER,
      session: chance.once(2) ? undefined : { id: name(this.sessions), sequence: number(), acknowledgedUpTo: number() },
      clientSignature: chance.once(8) ? new Uint8Array(64) : undefined,
    };
  }

  #changed(example: Words, command?: CommandDefinition): Words {
    const chance = this.#chance;
    const options = command === undefined ? [] : optionsOf(command);
    const words = [...example];
    for (let left = chance.between(1, 3); left > 0; left--) {
      const at = chance.between(1, words.length);
      const word = chance.pick(chance.once(5) ? [...example, ...this.sessions.slice(-2)] : WORDS);
      if (options.length > 0 && chance.once(3)) words.push(chance.pick(options), ...(chance.once(3) ? [] : [word]));
      else if (chance.once(8)) words.splice(at, 1);
      else words[at] = word;
    }
    return words;
  }

  #wrapped(words: Words): Words {
    const chance = this.#chance;
    if (!chance.once(4)) return words;
    const wrapper = chance.pick([
      ["\0\x01"],
      ["TXN.EXEC", "0", String(words.length)],
      ["TXN", "THEN", String(words.length)],
      ["TIMER.SET", "timer", "1"],
      ["EVAL", "return redis.pcall(unpack(ARGV))", "0"],
    ]);
    return this.#wrapped([...wrapper, ...words]);
  }
}
