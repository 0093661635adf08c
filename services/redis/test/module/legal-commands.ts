// Legal commands with the worst arguments: large collections, huge counts, long values, hostile scripts, and many of them in
// transactions.

import { type CommandTable, DEFAULT_CONFIG } from "@quorate/machine";
import type { Chance } from "./compare/chance.ts";
import { hostileScript } from "./hostile-scripts.ts";
import { WORST_SCRIPTS } from "./worst-scripts.ts";

export type Words = readonly string[];

const FILL = 2000;
const HUGE = [
  "100000000",
  "67000000",
  "9223372036854775807",
  "-9223372036854775807",
  "-100000000",
  "-1",
  "0",
  "7999000",
];
const KEYS = ["set", "other set", "hash", "list", "zset", "other zset", "text", "number", "missing", "target"];
const OPTIONS = [
  "COUNT",
  "MATCH",
  "WITHSCORES",
  "WITHVALUES",
  "LIMIT",
  "REPLACE",
  "WEIGHTS",
  "AGGREGATE",
  "RANK",
  "MAXLEN",
];

/**
 * The Lua scripts with the worst-case use of time, memory or stack, limited to those that are short enough for 200 copies to fit
 * into one transaction.
 */
const SHORT_SCRIPTS = Object.values(WORST_SCRIPTS).filter(({ length }) => length < 20_000);

/** Valid commands with extreme arguments that once stopped replicas. */
export const KNOWN_ATTACKS: readonly Words[] = [
  ["SETRANGE", "target", "7000000", "x"],
  ["SCAN", "0", "COUNT", "100000000"],
  ["COPY", "zset", "target", "REPLACE"],
  ["SUNIONSTORE", "target", "set", "other set"],
  ["ZUNIONSTORE", "target", "2", "zset", "other zset"],
  ["SRANDMEMBER", "set", "-100000000"],
  ["KEYS", "*a*a*a*a*a*b"],
  ["GET", "text"],
  ["APPEND", "text", "x".repeat(1000)],
  ["LREM", "list", "0", "element 1"],
  ["LINSERT", "list", "BEFORE", "missing", "x"],
  ["SMEMBERS", "set"],
];

/**
 * Returns the command with its last `tail` words repeated until it has about `count` words. By default, `count` is the most that
 * a command may have.
 */
export function lengthen(words: Words, tail: number, count = DEFAULT_CONFIG.argumentsMax): Words {
  const last = words.slice(-tail);
  const long = [...words];
  while (long.length + last.length <= count) long.push(...last);
  return long;
}

/**
 * Yields the commands that create the large collections on which the worst-case commands work. Each collection gets `members`
 * elements.
 */
export function* filling(members: number): Generator<Words> {
  const entries: Readonly<Record<string, (n: number) => Words>> = {
    "SADD/set": (n) => [`member ${n}`],
    "SADD/other set": (n) => [`member ${2 * n}`],
    "HSET/hash": (n) => [`field ${n}`, "value"],
    "RPUSH/list": (n) => [`element ${n % 7}`],
    "ZADD/zset": (n) => [String(n % 1000), `member ${n}`],
    "ZADD/other zset": (n) => [String(n), `member ${n}`],
    MSET: (n) => [`key ${n}`, "value"],
  };
  for (const [head, entry] of Object.entries(entries))
    for (let start = 0; start < members; start += FILL)
      yield [...head.split("/"), ...Array.from({ length: FILL }, (_, n) => entry(start + n)).flat()];
  // Half of the fields expire at the same moment.
  for (let start = 0; start < members; start += FILL) {
    const fields = Array.from({ length: FILL / 2 }, (_, n) => `field ${start + 2 * n}`);
    yield ["HPEXPIRE", "hash", "20", "FIELDS", String(fields.length), ...fields];
  }
  yield ["SET", "text", "a".repeat(1_000_000)];
  yield ["SET", "number", "1"];
}

export class LegalCommands {
  readonly #chance: Chance;
  readonly #examples: readonly Words[];

  /**
   * Creates a generator of worst-case commands from the examples in the command table. `isAllowed` can exclude commands by their
   * lower-case names.
   */
  constructor(chance: Chance, commands: CommandTable, isAllowed: (name: string) => boolean = () => true) {
    this.#chance = chance;
    this.#examples = [...commands.values()]
      .filter(({ flags, name }) => !/connection|admin/.test(flags.join()) && isAllowed(name.toLowerCase()))
      .flatMap(({ examples }) => examples.map(({ run }) => run.split(" ")));
  }

  one(): Words {
    const chance = this.#chance;
    const kind = chance.below(8);
    if (kind < 2) return chance.pick(KNOWN_ATTACKS);
    if (chance.once(50)) return lengthen(chance.pick(this.#examples), chance.between(1, 2));
    if (chance.once(30)) return ["EVAL", chance.pick(SHORT_SCRIPTS), "0"];
    if (kind < 3) return ["EVAL", hostileScript(chance), "2", chance.pick(KEYS), chance.pick(KEYS), "x".repeat(1000)];
    return this.#worsen(chance.pick(this.#examples));
  }

  /** Returns either one random command, or up to 200 commands for one transaction. */
  some(): readonly Words[] {
    const chance = this.#chance;
    const command = this.one();
    const copies = chance.pick([1, 1, 3, 40, 200]);
    return Array.from({ length: copies }, (_, n) => (n > 0 && chance.once(3) ? this.one() : command));
  }

  /**
   * Turns a documented example of a command into a worst-case command. It replaces some of the numbers by huge ones, and some of
   * the other arguments by the keys of the test's large values.
   */
  #worsen(words: Words): Words {
    const chance = this.#chance;
    const worse = words.map((word, at) => {
      if (at === 0 || chance.once(5)) return word;
      if (/^-?[0-9]+$/.test(word)) return chance.once(2) ? word : chance.pick(HUGE);
      return /^[A-Z]+$/.test(word) ? word : chance.pick(KEYS);
    });
    if (chance.once(4)) worse.push(chance.pick(OPTIONS), chance.pick(HUGE));
    if (chance.once(20)) worse.push("x".repeat(100_000));
    return worse;
  }
}
