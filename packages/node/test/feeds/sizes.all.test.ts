// The end of a commit appends the changes to their feeds. That work cannot be refused, because the writes are already final. If it
// exceeded a limit, the feed would be suspended and lose them. These tests use the largest sizes under the lowest allocation limit.
import { ALLOCATED_BYTES_MIN } from "@quorate/core";
import { configOf, DEFAULT_CONFIG, printReply } from "@quorate/machine";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../../../../services/redis/test/module/compare/chance.ts";
import type { Words } from "../../../../services/redis/test/module/compare/compare.ts";
import { FeedDriver } from "./copy.ts";

const MIB = 2 ** 20;
const TIMEOUT_MS = 600_000;

const newDriver = (valueBytesMax = 8 * MIB): FeedDriver =>
  new FeedDriver({
    config: configOf({ ...DEFAULT_CONFIG, allocatedBytesPerCommand: ALLOCATED_BYTES_MIN, valueBytesMax }),
  });
const smallWrites = (count: number): Words => [
  "MSET",
  ...Array.from({ length: count }, (_, at) => [`in:${at}`, "v"]).flat(),
];
const wideEntry = (key: string, words: number, word = ""): Words => [
  "XADD",
  key,
  "*",
  ...Array<string>(words).fill(word),
];
/** Returns Lua code that renames the key `prefix0` to `prefix1` and back, so that a feed records its whole value each time. */
const renames = (prefix: string, count: number): string =>
  `for i = 1, ${count} do redis.call('RENAME', '${prefix}' .. (i + 1) % 2, '${prefix}' .. i % 2) end `;

/** The commands that would make a feed record its own entries. */
const COPIES_OF_FEED: readonly Words[] = [
  ["COPY", "quorate:feed:f", "in:copy", "REPLACE"],
  ["EVAL", "return redis.call('RESTORE', 'in:copy', 0, redis.call('DUMP', 'quorate:feed:f'), 'REPLACE')", "0"],
];

it("a feed returns to its length limit when small entries replace large ones", { timeout: TIMEOUT_MS }, () => {
  const driver = newDriver();
  const length = 200;
  driver.cli(`FEED.CREATE f PREFIX in: MAXLEN ${length}`);
  for (let at = 0; at < length; at++) driver.run("SET", "in:large", "x".repeat(MIB));
  driver.run(...smallWrites(length));
  expect(driver.info("f", "state")).toBe("following");
  for (let at = 0; at < length / 4; at++) driver.cli("SET in:small v");
  expect([driver.info("f", "length"), driver.info("f", "entries")]).toEqual([length, 2 + 2.25 * length]);
});

it("a feed gets all changes of a script that records many words and many bytes", { timeout: TIMEOUT_MS }, () => {
  const driver = newDriver();
  const wide = 15;
  const large = 9;
  driver.run("SET", "in:large0", "x".repeat(8 * MIB));
  driver.run(...wideEntry("in:wide0", 20_000));
  driver.cli("FEED.CREATE f PREFIX in: WHENFULL REFUSE");
  while (driver.info("f", "state") === "copying") driver.commit([]);
  const before = driver.info("f", "entries") as number;
  expect(driver.cli(`EVAL "${renames("in:wide", wide)}${renames("in:large", large)}" 0`)).toBe("(nil)");
  // The rename of a stream adds DEL, XADD and XSETID, and that of a string DEL and SET.
  expect([driver.info("f", "state"), driver.info("f", "entries")]).toEqual([
    "following",
    before + 3 * wide + 2 * large,
  ]);
});

it("a feed keeps its size limit when large entries replace most of its entries", { timeout: TIMEOUT_MS }, () => {
  const driver = newDriver();
  driver.cli("FEED.CREATE f PREFIX in:");
  driver.run(...smallWrites(1000));
  for (let at = 0; at < 34; at++) driver.run("SET", "in:large", "x".repeat(8 * MIB));
  expect(driver.info("f", "state")).toBe("following");
  expect(driver.info("f", "bytes")).toBeLessThanOrEqual(256 * MIB);
});

it("a feed keeps its size limit when small entries replace one that exceeded it", () => {
  // Under the lowest limit, the feed would defer the large value, and add an entry after it.
  const driver = new FeedDriver();
  driver.cli("FEED.CREATE f PREFIX in: MAXBYTES 10000");
  driver.run("SET", "in:large", "x".repeat(8 * MIB));
  driver.run(...smallWrites(1000));
  expect(driver.info("f", "bytes")).toBeLessThanOrEqual(10_000);
});

it("a feed copies the largest elements of a cluster with the largest values", { timeout: TIMEOUT_MS }, () => {
  const driver = newDriver(32 * MIB);
  for (const letter of "abc") driver.run("HSET", "in:hash", letter.repeat(31 * MIB), "v".repeat(31 * MIB));
  driver.commit([wideEntry("in:wide", 524_000, "x".repeat(62))]);
  driver.cli("FEED.CREATE f PREFIX in: MAXBYTES 2000000000");
  while (driver.info("f", "state") === "copying") driver.commit([]);
  // The entries are RESET, three HSET, XADD, XSETID and READY.
  expect([driver.info("f", "state"), driver.info("f", "entries")]).toEqual(["following", 7]);
});

it("the entries of a feed cannot return to its keys with twice their words", { timeout: TIMEOUT_MS }, () => {
  const driver = new FeedDriver();
  driver.cli("FEED.CREATE f PREFIX in: WHENFULL REFUSE");
  driver.commit([wideEntry("in:wide", 270_000)]);
  expect(COPIES_OF_FEED.map((words) => printReply(driver.run(...words)))).toEqual([
    expect.stringContaining("cannot be renamed, moved or copied"),
    expect.stringContaining("an entry of a stream may have at most"),
  ]);
  for (const line of ["SWAPDB 0 1", "FEED.DROP f", "SWAPDB 0 1"]) driver.cli(line);
  expect(driver.cli("RENAME quorate:feed:f in:copy")).toContain("cannot be renamed, moved or copied");
});

it("a feed keeps its size limit when a user tries to put a large stream in its place", { timeout: TIMEOUT_MS }, () => {
  const driver = newDriver();
  driver.cli("FEED.CREATE f PREFIX in: MAXBYTES 10000");
  for (let at = 1; at <= 22; at++) driver.run("XADD", "large", `1-${at}`, "a", "x".repeat(8 * MIB));
  driver.cli(`XSETID large ${driver.info("f", "last-id")}`);
  expect(driver.cli("RENAME large quorate:feed:f")).toContain("only a feed may write");
  for (let at = 0; at < 22; at++) driver.cli("SET in:small v");
  expect(driver.info("f", "state")).toBe("following");
  expect(driver.info("f", "bytes")).toBeLessThanOrEqual(10_000);
});

/** Returns the commits of one phase, which adds either many small entries, large entries, wide entries, or a mixture. */
function phase(chance: Chance, valueBytesMax: number): readonly (readonly Words[])[] {
  const value = (): string => "x".repeat(chance.pick([MIB, valueBytesMax / 2, valueBytesMax - 100]));
  const large = (): Words =>
    chance.once(4) ? ["HSET", "in:hash", chance.below(4) + value(), value()] : ["SET", "in:large0", value()];
  const wide = (): Words =>
    wideEntry("in:wide0", chance.pick([2000, 20_000, 524_000]), "x".repeat(chance.pick([0, 28])));
  const script = (): Words => [
    "EVAL",
    renames("in:wide", 2 * chance.below(9)) + renames("in:large", 2 * chance.below(6)),
    "0",
  ];
  const same = (count: number, words: Words): readonly Words[][] => Array.from({ length: count }, () => [words]);
  const small = (): readonly Words[][] => same(chance.between(1, 20), smallWrites(chance.pick([200, 10_000])));
  // This much data fills a feed of the default size.
  const filling = (size: number): readonly Words[][] =>
    same(Math.ceil((260 * MIB) / size), ["SET", "in:large0", "x".repeat(size)]);
  return chance.pick<() => readonly (readonly Words[])[]>([
    small,
    () => [[wide()], ...same(4, chance.pick(COPIES_OF_FEED)).flatMap((commit) => [commit, [], []])],
    () => filling(chance.pick([MIB, valueBytesMax])),
    () => Array.from({ length: chance.between(1, 6) }, () => [large()]),
    () => [[["DEL", "in:wide0"]], [wide()], [large()], chance.some(1, 3, script)],
    () => [chance.some(2, 4, () => chance.pick([large, wide, () => smallWrites(2000)])())],
    () => [[chance.pick([["FEED.RESTART", "f"], ["FLUSHDB"], ["XTRIM", "quorate:feed:f", "MAXLEN", "0"]])], [], [], []],
  ])();
}

it.each(Array.from({ length: scaled({ small: 1, all: 1, long: 40 }) }, (_, at) => SEED + at))(
  "no sequence of large, wide and small changes suspends a feed, in seed %i",
  { timeout: TIMEOUT_MS },
  (seed) => {
    const chance = new Chance(seed);
    const valueBytesMax = chance.pick([8, 8, 32]) * MIB;
    const driver = newDriver(valueBytesMax);
    const limits = `MAXLEN ${chance.pick([200, 1_000_000])} MAXBYTES ${chance.pick([10 * MIB, 256 * MIB, 256 * MIB])}`;
    driver.cli(`FEED.CREATE f PREFIX in: ${limits} WHENFULL ${chance.pick(["TRIM", "TRIM", "REFUSE"])}`);
    if (chance.once(3)) driver.cli("SYNC.OPEN 1");
    for (let left = scaled({ small: 4, all: 4, long: 8 }); left > 0; left--) {
      for (const commands of phase(chance, valueBytesMax)) driver.commit(commands);
      expect(driver.cli("WORK.LIST")).toBe("(empty array)");
    }
  },
);
