// No bytes in the log and no query stop a replica. The memory store throws if a key exceeds the limits of a store on disk.

import { type CommandDefinition, commandTable, DEFAULT_CONFIG, type Reply } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { SEED, scaled } from "@quorate/test-kit";
import { clusterOf, Driver, FEW_STEPS } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { Chance } from "./compare/chance.ts";
import { examplesOf, HostileCommands, longWords, optionsOf, TELLING_WORDS } from "./hostile-commands.ts";
import type { Words } from "./legal-commands.ts";
import { observeUnseededKeys } from "./unseeded-keys.ts";

const COMMANDS = [...commandTable([redisModule]).values()];

const shown = (words: Words): string =>
  JSON.stringify(words.map((word) => (word.length > 40 ? `${word.slice(0, 10)}… (${word.length} bytes)` : word)));

/**
 * Throws if a reply is the error that the state machine returns after an unexpected exception in a command or a query. Such an
 * error shows a defect.
 */
function checkReply(reply: Reply | { readonly deadline: number }): void {
  if (!("kind" in reply)) return;
  if (reply.kind === "array") reply.items.forEach(checkReply);
  if (reply.kind === "error" && /failed and was not applied|the query failed/.test(reply.text))
    throw new Error(reply.text.slice(0, 200));
}

/**
 * Returns the variants of a command's documented example that contain the hostile argument `word`: one variant for each argument
 * that `word` replaces, and one for each option of the command, appended with `word` as its value.
 */
const variantsOf = (command: CommandDefinition, example: Words, word: string): readonly Words[] => [
  ...example.slice(1).map((_, place) => example.with(place + 1, word)),
  ...optionsOf(command).map((option) => [...example, option, word]),
];

/**
 * Tries hostile arguments on all commands, and returns the failures. For each command, it takes the first `examplesMax`
 * documented examples, puts each word of `hostile` into them in every position, and passes each variant to `run`. A variant runs
 * on the state that the command's preceding examples have built.
 */
function sweep(hostile: Words, examplesMax: number, run: (driver: Driver, words: Words) => void): readonly string[] {
  const failures: string[] = [];
  for (const command of COMMANDS) {
    const examples = examplesOf(command);
    for (const example of examples.filter(([name]) => name === command.name).slice(0, examplesMax)) {
      let driver: Driver | undefined;
      for (const words of hostile.flatMap((word) => variantsOf(command, example, word))) {
        try {
          if (driver === undefined) {
            driver = new Driver({ config: FEW_STEPS });
            driver.commit(examples.slice(0, examples.indexOf(example)));
          }
          run(driver, words);
        } catch (error) {
          failures.push(`${shown(words)}: ${String(error)}`);
          driver = undefined;
        }
      }
    }
  }
  return failures;
}

function applyAndQuery(driver: Driver, words: Words): void {
  const stop = observeUnseededKeys();
  try {
    checkReply(driver.query(words));
    driver.commit([words]).forEach(checkReply);
    driver.machine.flush();
  } finally {
    stop();
  }
  if (stop().length > 0) throw new Error("a Map or Set has a word as its key; use ByteMap or ByteSet");
}

describe("every command", () => {
  it("keeps the limits of the store, and lets no client choose collisions in a hash table", () => {
    expect(sweep(TELLING_WORDS, 100, applyAndQuery)).toEqual([]);
  });

  it("expects keys of all types", () => {
    const creations = [
      "SET KEY 1",
      "RPUSH KEY a",
      "HSET KEY a 1",
      "SADD KEY a",
      "ZADD KEY 1 a",
      "XADD KEY * a 1",
      "LOCK.TRY KEY me 30000",
      "ELECTION.STAND KEY me 30000",
      "SEMAPHORE.TRY KEY 2 alice 30000",
      "RATE.TAKE KEY 2 60000",
    ];
    const run = (driver: Driver, words: Words): void => {
      for (const creation of creations) {
        const [, created, reply] = driver.commit([["FLUSHALL"], creation.split(" "), words]);
        if (created!.kind === "error") throw new Error(`${creation} was refused`);
        checkReply(reply!);
      }
    };
    expect(sweep(["KEY"], 1, run)).toEqual([]);
  });

  it("parses words of the largest size without a stack overflow", () => {
    const oneIn = scaled({ small: 400, all: 400, long: 1 });
    const chance = new Chance(SEED);
    const run = (driver: Driver, words: Words): void => {
      if (chance.once(oneIn)) driver.commit([words]).forEach(checkReply);
    };
    expect(sweep(longWords(DEFAULT_CONFIG.valueBytesMax), 1, run)).toEqual([]);
  });
});

describe("a block with a timestamp beyond 48 bits", () => {
  it("starts deadlines that the store can hold", () => {
    const driver = new Driver({ config: FEW_STEPS });
    driver.commit([["SESSION.OPEN"], ["LOCK.TRY", "lock", "me", "1000"], ["TIMER.SET", "t", "1", "DBSIZE"]], 2 ** 53);
    expect(driver.machine.scrub()).toBe(true);
    expect(driver.nextDeadline).toBeGreaterThan(driver.time);
  });
});

describe("random hostile commands, users, sessions, timestamps and parts", () => {
  it("throw nothing, and leave a valid state without parts", () => {
    const commits = 200;
    for (let seed = SEED; seed < SEED + scaled({ small: 10, all: 10, long: 5000 }); seed++) {
      const chance = new Chance(seed);
      const driver = new Driver({ cluster: { ...clusterOf(1), verify: () => chance.once(2) } });
      const hostile = new HostileCommands(chance, COMMANDS);
      for (let commit = 0; commit < commits; commit++) {
        const series = hostile.series();
        try {
          const [opened] = driver.commit([["SESSION.OPEN"]]);
          if (opened?.kind === "bulk" && commit % 20 === 0) hostile.sessions.push(opened.value);
          const payload = series.flatMap((words) => hostile.logged(words));
          const timestamp = chance.once(8) ? chance.pick([0, 2 ** 48 - 1, 2 ** 53, 2 ** 64]) : driver.time;
          driver.apply(payload, timestamp).forEach(checkReply);
          for (const words of series) checkReply(driver.query(words));
          if (chance.once(10)) driver.machine.flush();
        } catch (cause) {
          throw new Error(`seed ${seed}: ${series.map(shown).join("\n")}\n${String(cause)}`, { cause });
        }
        driver.time += chance.pick([0, 1, 100, 20_000]);
      }
      driver.time += 60_000;
      driver.commit([]);
      expect(
        driver.entries().filter(([key]) => key.includes("parts.part")),
        `seed ${seed}`,
      ).toEqual([]);
      expect(driver.machine.scrub(), `seed ${seed}`).toBe(true);
    }
  });
});
