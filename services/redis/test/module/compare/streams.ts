import type { Chance } from "./chance.ts";
import type { Generator, Words } from "./compare.ts";
import { misspoken } from "./sets.ts";

const HIGHEST = "18446744073709551615";

/** Returns a random key for a stream command. Most commands go to the same two streams, so that these have groups and entries. */
const streamKey = (chance: Chance): string => (chance.once(6) ? chance.key() : `k${chance.below(2)}`);

function id(chance: Chance): string {
  const kind = chance.below(40);
  if (kind < 20) return `30-${chance.below(60)}`;
  if (kind < 28) return `${chance.below(30)}-${chance.below(4)}`;
  if (kind < 38) return String(chance.below(30));
  if (kind === 38) return chance.pick([`${HIGHEST}-1`, "0-0", "0", "007-01", `5-${HIGHEST}`, `${HIGHEST}0`]);
  return chance.pick(["", "-", "+", "x", "1-x", "1-2-3", "-5", "$", ">", "1-*", "*", "+5", "1\x00"]);
}

/** Returns either a few random stream IDs, or nine consecutive IDs from the range that existing entries use. */
function manyIds(chance: Chance): string[] {
  const first = chance.below(50);
  return chance.once(2)
    ? chance.some(1, 4, () => id(chance))
    : chance.some(9, 9, () => "").map((_, at) => `30-${first + at}`);
}

/**
 * Returns a random ID argument for XADD. It is usually `30-*`, which means the next sequence number at time 30. That time is
 * higher than in the test's other IDs, and a stream refuses an ID below its last one. It is never `*`, because the resulting ID
 * would depend on the clock, and differ between Quorate and Redis.
 */
const newId = (chance: Chance): string => (chance.once(6) ? id(chance).replace(/^\*$/, "-") : "30-*");

function bound(chance: Chance, edge: string): string {
  if (chance.once(3)) return edge;
  return chance.once(4) ? `(${id(chance)}` : id(chance);
}

const group = (chance: Chance): string => (chance.once(50) ? chance.value() : chance.once(6) ? "g1" : "g0");
const consumer = (chance: Chance): string => (chance.once(50) ? chance.value() : `c${chance.below(3)}`);
const fields = (chance: Chance): string[] => chance.some(1, 3, () => [`f${chance.below(3)}`, chance.value()]).flat();
const countWords = (chance: Chance): string[] => (chance.once(3) ? [chance.cased("COUNT"), chance.index()] : []);

/**
 * Returns random options that trim a stream. It never uses `~`, because Redis then removes only whole nodes of its internal radix
 * tree, and so could keep other entries than Quorate.
 */
function trimWords(chance: Chance): string[] {
  const equals = chance.once(4) ? ["="] : [];
  const limit = chance.once(25) ? ["LIMIT", chance.index()] : [];
  return chance.weighted<() => string[]>(
    [
      8,
      () => [chance.cased("MAXLEN"), ...equals, chance.once(12) ? chance.index() : String(chance.below(12)), ...limit],
    ],
    [8, () => [chance.cased("MINID"), ...equals, id(chance), ...limit]],
    [1, () => ["MAXLEN", "5", "MINID", "3"]],
    [1, () => ["LIMIT", "5"]],
  )();
}

function readWords(chance: Chance, newest: string): string[] {
  const keys = chance.some(1, 3, () => streamKey(chance));
  const ids = keys.map(() => (chance.once(2) ? newest : id(chance)));
  const option = (): string[] => (chance.once(30) ? [chance.pick(["NOACK", "COUNT", "GROUP"])] : countWords(chance));
  return [...option(), chance.cased("STREAMS"), ...keys, ...ids];
}

function claimOptions(chance: Chance): string[] {
  return chance
    .some(0, 3, () =>
      chance.weighted(
        [3, () => [chance.cased("FORCE")]],
        [3, () => [chance.cased("JUSTID")]],
        [2, () => ["RETRYCOUNT", String(chance.between(-2, 9))]],
        [2, () => ["LASTID", id(chance)]],
        [2, () => ["IDLE", "0"]],
        [1, () => [chance.pick(["IDLE", "TIME", "COUNT", ""])]],
      )(),
    )
    .flat();
}

/**
 * Returns a random minimum idle time for a command that claims pending stream entries. Each value is such that all entries reach
 * it, or none. A value in between could give different results in Quorate and Redis, because their delivery times differ by
 * milliseconds.
 */
const minIdle = (chance: Chance): string => chance.pick(["0", "0", "0", "-5", "1000000", "abc"]);

/**
 * Returns a random COUNT option for claiming entries, or none. The count is small, because Redis allocates memory for the whole
 * COUNT.
 */
const claimCount = (chance: Chance): string[] => (chance.once(2) ? ["COUNT", String(chance.between(-1, 5))] : []);

function groupCommand(chance: Chance, key: string): Words {
  const name = group(chance);
  const read = chance.once(30) ? [] : ["GROUP", name, consumer(chance)];
  const start = (): string => (chance.once(2) ? "$" : id(chance));
  const entriesRead = (): string[] => (chance.once(4) ? ["ENTRIESREAD", String(chance.between(-2, 20))] : []);
  const make = (): string[] => (chance.once(2) ? ["MKSTREAM"] : []);
  return chance.weighted<() => Words>(
    [8, () => ["XGROUP", chance.cased("CREATE"), key, name, start(), ...make(), ...entriesRead()]],
    [2, () => ["XGROUP", "SETID", key, name, start(), ...entriesRead()]],
    [1, () => ["XGROUP", chance.pick(["DESTROY", "MOVE", "create"]), key, name]],
    [2, () => ["XGROUP", chance.pick(["CREATECONSUMER", "DELCONSUMER"]), key, name, consumer(chance)]],
    [24, () => ["XREADGROUP", ...read, ...readWords(chance, ">")]],
    [8, () => ["XACK", key, name, ...manyIds(chance)]],
    [8, () => ["XPENDING", key, name]],
    [8, () => ["XPENDING", key, name, bound(chance, "-"), bound(chance, "+"), chance.index()]],
    [4, () => ["XPENDING", key, name, "IDLE", "0", "-", "+", "10", consumer(chance)]],
    [6, () => ["XCLAIM", key, name, consumer(chance), minIdle(chance), ...manyIds(chance), ...claimOptions(chance)]],
    [6, () => ["XAUTOCLAIM", key, name, consumer(chance), minIdle(chance), bound(chance, "-"), ...claimCount(chance)]],
    [1, () => ["XAUTOCLAIM", key, name, consumer(chance), "0", "-", "JUSTID"]],
  )();
}

function change(chance: Chance, key: string): Words {
  const options = [...(chance.once(5) ? trimWords(chance) : []), ...(chance.once(12) ? ["NOMKSTREAM"] : [])];
  return chance.weighted<() => Words>(
    [24, () => ["XADD", key, ...options, newId(chance), ...fields(chance)]],
    [6, () => ["XDEL", key, ...chance.some(1, 4, () => id(chance))]],
    [3, () => ["XTRIM", key, ...trimWords(chance)]],
    [1, () => ["XSETID", key, id(chance)]],
    [1, () => ["XSETID", key, id(chance), "ENTRIESADDED", chance.index(), "MAXDELETEDID", id(chance)]],
    [1, () => ["COPY", key, chance.key()]],
    [2, () => ["DEL", key]],
  )();
}

function question(chance: Chance, key: string): Words {
  return chance.weighted<() => Words>(
    [3, () => ["XLEN", key]],
    [6, () => ["XRANGE", key, bound(chance, "-"), bound(chance, "+"), ...countWords(chance)]],
    [6, () => ["XREVRANGE", key, bound(chance, "+"), bound(chance, "-"), ...countWords(chance)]],
    [8, () => ["XREAD", ...readWords(chance, chance.pick(["$", "+"]))]],
    [4, () => ["XINFO", "STREAM", key]],
    [4, () => ["XINFO", chance.cased("STREAM"), key, "FULL", ...countWords(chance)]],
    [4, () => ["XINFO", "GROUPS", key]],
    [4, () => ["XINFO", "CONSUMERS", key, group(chance)]],
    [1, () => ["XINFO", chance.pick(["STREAMS", "stream", ""]), key, "EXTRA"]],
    [1, () => [chance.pick(["TYPE", "EXISTS"]), key]],
  )();
}

export const streams: Generator = (chance) => {
  const key = streamKey(chance);
  if (chance.once(60))
    return [
      ["XADD", "future", "99999999999999-*", "f", "v"],
      ["XADD", "future", "*", ...fields(chance)],
    ];
  const words = chance.weighted<() => Words>(
    [10, () => change(chance, key)],
    [12, () => groupCommand(chance, key)],
    [7, () => question(chance, key)],
  )();
  const [name, ...rest] = misspoken(chance, words);
  return [[chance.cased(name!), ...rest]];
};
