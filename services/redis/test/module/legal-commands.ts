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

/** A transaction has room for 200 of these. */
const SHORT_SCRIPTS = Object.values(WORST_SCRIPTS).filter(({ length }) => length < 20_000);

/** Attacks that once stopped replicas. */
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

/** Repeats the last `tail` words of a command, until it is about as long as a command may be, or has `count` words. */
export function lengthen(words: Words, tail: number, count = DEFAULT_CONFIG.argumentsMax): Words {
  const last = words.slice(-tail);
  const long = [...words];
  while (long.length + last.length <= count) long.push(...last);
  return long;
}

/** Commands that make the collections under attack, with this number of members. */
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
  yield ["SET", "text", "a".repeat(1_000_000)];
  yield ["SET", "number", "1"];
}

export class LegalCommands {
  readonly #chance: Chance;
  readonly #examples: readonly Words[];

  /** `isAllowed` leaves commands out, by their lower-case names. */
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

  /** One command, or those of a transaction. */
  some(): readonly Words[] {
    const chance = this.#chance;
    const command = this.one();
    const copies = chance.pick([1, 1, 3, 40, 200]);
    return Array.from({ length: copies }, (_, n) => (n > 0 && chance.once(3) ? this.one() : command));
  }

  /** Replaces some arguments of an example by worse ones. */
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
