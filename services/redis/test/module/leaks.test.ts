// Equal digests do not show a record that all replicas fail to delete. So these tests look at the store.
import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Chance } from "./compare/chance.ts";

type Words = readonly string[];

const ELEMENTS = 1500;
const numbers = (from: number, count: number): string[] => Array.from({ length: count }, (_, at) => String(from + at));
const padded = (number: string): string => number.padEnd(60, "x");

/** Returns the stored records that hold the nodes of collections and large values. */
const nodesOf = (driver: Driver) => driver.entries().filter(([key]) => key.startsWith("n"));

function nodesAfterFlush(driver: Driver): number {
  driver.run("FLUSHALL");
  driver.passDeadlines(3_600_000);
  return nodesOf(driver).length;
}

it.each([1, 500])("COPY in the commit of an LTRIM copies only the %i elements that stay", (kept) => {
  const driver = new Driver();
  for (let part = 0; part < 20; part++) driver.run("RPUSH", "list", ...numbers(1000 * part, 1000).map(padded));
  driver.commit([
    ["LTRIM", "list", "0", String(kept - 1)],
    ["COPY", "list", "copy"],
  ]);
  driver.passDeadlines(3_600_000);
  expect(driver.cli("LRANGE copy 0 -1")).toBe(driver.cli("LRANGE list 0 -1"));
  expect(nodesOf(driver).reduce((sum, [, record]) => sum + record.length, 0)).toBeLessThan(2 * kept * 100);
  expect(nodesAfterFlush(driver)).toBe(0);
});

/**
 * One function for each type of collection. It returns the commands that fill a key, and the commands that remove all but about
 * `kept` elements.
 */
const TYPES: readonly ((key: string, all: Words, kept: number) => readonly [Words[], Words[]])[] = [
  (key, all, kept) => [[["RPUSH", key, ...all.map(padded)]], [["LTRIM", key, "1", `${kept}`]]],
  (key, all, kept) => [[["SADD", key, ...all.map(padded)]], [["SPOP", key, `${ELEMENTS - kept}`]]],
  (key, all, kept) => [
    [["ZADD", key, ...all.flatMap((each) => [each, padded(each)])]],
    [["ZREMRANGEBYRANK", key, `${kept}`, "-1"]],
  ],
  (key, all, kept) => [
    [["HSET", key, ...all.flatMap((each) => [each, padded(each)])]],
    [["HPEXPIRE", key, "1", "FIELDS", `${ELEMENTS - kept}`, ...all.slice(kept)]],
  ],
  (key, all, kept) => [
    [
      ...all.map((each) => ["XADD", key, `${each}-1`, "field", padded(each)]),
      ["XGROUP", "CREATE", key, "group", "0"],
      ["XREADGROUP", "GROUP", "group", "ann", "STREAMS", key, ">"],
    ],
    [
      ["XTRIM", key, "MAXLEN", `${kept}`],
      ["XGROUP", "DESTROY", key, "group"],
    ],
  ],
  (key, all) => [[["SET", key, all.map(padded).join("")]], [["SET", key, "short"]]],
];

const moves = (key: string, other: string): readonly Words[] => [
  ["COPY", key, other, "REPLACE"],
  ["COPY", key, other, "DB", "1", "REPLACE"],
  ["RENAME", key, other],
  ["MOVE", key, "1"],
  ["SORT", key, "ALPHA", "STORE", other],
  ["ZUNIONSTORE", other, "1", key],
  ["PEXPIRE", key, "1"],
  ["SWAPDB", "0", "1"],
  ["DEL", key],
];

it("FLUSHALL deletes all nodes, also after commands have shrunk and moved large values in one commit", () => {
  for (let seed = 0; seed < scaled({ small: 2, all: 6, long: 500 }); seed++) {
    const chance = new Chance(seed);
    const driver = new Driver();
    for (const type of TYPES) {
      const [key, other] = chance.pick([["a", "b"] as const, ["b", "a"] as const]);
      const [fill, shrink] = type(key, numbers(1, ELEMENTS), chance.pick([1, 2, 40, 700]));
      driver.commit([["DEL", key], ...fill]);
      driver.commit([...shrink, ...chance.some(1, 4, () => chance.pick(moves(key, other)))]);
      driver.time += chance.pick([0, 2]);
    }
    expect(nodesAfterFlush(driver), `seed ${seed}`).toBe(0);
  }
});
