// Long series of random commands. After each step, random searches must equal a full scan.
import { MemoryStore } from "@quorate/machine";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../../../redis/test/module/compare/chance.ts";
import { SearchDriver } from "./driver.ts";
import { createIndex, type Doc, docOf, type Kind, newKey, pick, randomSearch, randomWrite } from "./oracle.ts";

const KINDS: readonly Kind[] = ["hash", "json"];
const SEEDS = Array.from({ length: scaled({ small: 1, all: 1, long: 40 }) }, (_, at) => SEED + at);

function scan(driver: SearchDriver, kind: Kind): Map<string, Doc> {
  const [, keys] = driver.read([
    "SCAN",
    "0",
    "COUNT",
    "100000",
    "MATCH",
    "doc:*",
    "TYPE",
    kind === "hash" ? kind : "ReJSON-RL",
  ]) as [string, string[]];
  const docs = keys.map(
    (key) => [key, docOf(driver.read([kind === "hash" ? "HGETALL" : "JSON.GET", key]) as string)] as const,
  );
  expect(driver.info(kind, "num_docs")).toBe(docs.filter(([, doc]) => doc !== undefined).length);
  expect(driver.info(kind, "hash_indexing_failures")).toBe(docs.filter(([, doc]) => doc === undefined).length);
  return new Map(docs.flatMap(([key, doc]) => (doc === undefined ? [] : [[key, doc] as const])));
}

it.each(SEEDS)(
  "searches equal a full scan through writes, expiry, eviction, undo and restarts, with seed %i",
  (seed) => {
    const chance = new Chance(seed);
    // Many keys fill several chunks of each list. Few keys meet each other often.
    const size = seed === SEED || seed % 4 !== 0 ? 20 : 900;
    const randomKey = (): string => `doc:${chance.below(size)}`;
    const options = {
      store: new MemoryStore(),
      config: {
        backgroundStepsPerCommit: 50,
        backgroundStepsPerStep: 1,
        stepsPerCommand: 50_000,
        stepsPerCommit: 4000,
      },
    };
    let driver = new SearchDriver(options);
    driver.commit(Array.from({ length: size }, (_, at) => newKey(chance, pick(chance, KINDS), `doc:${at}`)));
    for (const kind of KINDS) driver.run(...createIndex(kind));
    for (let round = 0; round < (size > 100 ? 8 : 25); round++) {
      for (let left = 4; left > 0; left--)
        driver.commit(Array.from({ length: size / 10 }, () => randomWrite(chance, randomKey)));
      for (const kind of KINDS) driver.build(kind);
      if (round % 5 === 3)
        driver.commit([["SETTING.SET", "memory-limit", String(Math.ceil(0.8 * driver.dataBytes)), "allkeys-random"]]);
      driver.run("SETTING.SET", "memory-limit", "0", "noeviction");
      driver.time += chance.below(200);
      driver.commit([]);
      if (round % 3 === 2) {
        driver.machine.flush();
        driver = new SearchDriver({ ...options, time: driver.time });
      }
      for (const kind of KINDS) {
        const docs = scan(driver, kind);
        for (let left = 8; left > 0; left--) {
          const { words, check } = randomSearch(chance, kind);
          expect(check(driver.read(words), docs), `round ${round}`).toBeUndefined();
        }
      }
    }
    driver.time += 1000;
    for (const key of driver.do("KEYS *") as string[]) driver.run("DEL", key);
    driver.run("\0\x01", "FLUSHDB");
    while (driver.nextDeadline !== undefined) driver.commit([]);
    // The size, the definition and the status of each index.
    expect(driver.entries().filter(([key]) => key.startsWith("dr")).length).toBe(3 * KINDS.length);
    for (const kind of KINDS) driver.run("FT.DROPINDEX", kind);
    while (driver.nextDeadline !== undefined) driver.commit([]);
    expect([driver.entries().filter(([key]) => key[0] === "d"), driver.dataBytes]).toEqual([[], 0]);
  },
);
