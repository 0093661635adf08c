// Well-formed commands with bad arguments, as a Byzantine member can put them into its blocks. They use keys of their own, so the
// checks of the clients' exercises still apply.
import { encodeCommand } from "@quorate/core";
import { type CommandTable, keysOf, PART } from "@quorate/machine";
import { wordsOf } from "../machine/words.ts";
import type { Rng } from "../rng.ts";

const LONG = "x".repeat(2_100);
const BAD_WORDS = ["", "0", "-1", "1.5", "nan", "-inf", "1e309", "9223372036854775807", "*", "$", "\0", LONG];

export class BadCommands {
  /**
   * The valid commands from which this class makes its hostile ones. They are the documentation examples of those commands that
   * write only the keys in their arguments.
   */
  readonly #examples: readonly { readonly words: readonly string[]; readonly keys: readonly string[] }[];
  readonly #rng: Rng;

  constructor(commands: CommandTable, rng: Rng) {
    this.#rng = rng;
    this.#examples = [...commands.values()].flatMap(({ examples, flags, keys, name, runsScript, within }) => {
      const isPlain = runsScript !== true && within === undefined && !flags.includes("dangerous");
      if (!flags.includes("write") || !isPlain) return [];
      return examples
        .map(({ run }) => run.split(" "))
        .filter(([first]) => first!.toLowerCase() === name.toLowerCase())
        .map((words) => ({ words, keys: keysOf(keys, words) }))
        .filter((example) => example.keys.length > 0);
    });
  }

  next(): Uint8Array {
    const rng = this.#rng;
    const words = rng.chance(0.1) ? this.#part() : this.#changedExample();
    const user = rng.chance(0.9) ? "" : "nobody";
    const session = rng.chance(0.9) ? undefined : { id: "bad", sequence: rng.pick([1, 2 ** 40]), acknowledgedUpTo: 0 };
    const command = { words: wordsOf(words), notAfter: Number.MAX_SAFE_INTEGER, user, session };
    return encodeCommand({ ...command, clientSignature: undefined });
  }

  #part(): readonly string[] {
    const rng = this.#rng;
    const number = () => rng.pick(["0", "1", "2", rng.pick(BAD_WORDS)]);
    return [PART, `bad:${rng.pick(BAD_WORDS)}`, number(), number(), "x"];
  }

  #changedExample(): readonly string[] {
    const rng = this.#rng;
    const { keys, words } = rng.pick(this.#examples);
    return words.map((word, at) => {
      if (keys.includes(word)) return `bad:${rng.chance(0.9) ? rng.integer(4) : LONG}`;
      return at > 0 && rng.chance(0.3) ? rng.pick(BAD_WORDS) : word;
    });
  }
}
