import type { Chance } from "./chance.ts";
import type { Generator, Words } from "./compare.ts";
import { misspoken } from "./sets.ts";

/**
 * Returns a random bit offset for a Redis bit command. It avoids offsets between 64 MiB and 512 MiB, which Redis accepts but
 * Quorate rejects.
 */
function offset(chance: Chance): string {
  if (chance.once(25)) return chance.integer().replace(/^214748364.$/, "4294967296");
  return String(chance.once(20) ? chance.below(10_000) : chance.below(200));
}

function fieldType(chance: Chance): string {
  if (chance.once(25)) return chance.pick(["u64", "i65", "i0", "8", "", "u08", "x8", "I8"]);
  return chance.pick(["u", "i"]) + chance.pick(["1", "2", "5", "7", "8", "13", "16", "31", "32", "33", "63"]);
}

function fieldOperation(chance: Chance): string[] {
  const place = (): string[] => {
    const type = chance.once(12) ? "i64" : fieldType(chance);
    return [type, chance.once(3) ? `#${chance.below(12)}` : offset(chance)];
  };
  const amount = (): string => (chance.once(4) ? chance.integer() : String(chance.between(-300, 300)));
  return chance.weighted<() => string[]>(
    [8, () => [chance.cased("GET"), ...place()]],
    [8, () => [chance.cased("SET"), ...place(), amount()]],
    [8, () => [chance.cased("INCRBY"), ...place(), amount()]],
    [6, () => [chance.cased("OVERFLOW"), chance.cased(chance.pick(["WRAP", "SAT", "FAIL"]))]],
    [1, () => [chance.pick(["OVERFLOW", "GET", "ADD", ""])]],
  )();
}

function range(chance: Chance): string[] {
  const unit = (): string => (chance.once(25) ? "BITS" : chance.cased(chance.pick(["BIT", "BYTE"])));
  const position = (): string => (chance.once(2) ? chance.index() : String(chance.between(-150, 150)));
  return [position(), position(), unit()].slice(0, chance.between(0, 3));
}

function lcsOptions(chance: Chance): string[] {
  return chance
    .some(0, 3, () =>
      chance.weighted(
        [3, () => [chance.cased("IDX")]],
        [1, () => ["LEN"]],
        [3, () => [chance.cased("MINMATCHLEN"), chance.index()]],
        [3, () => ["WITHMATCHLEN"]],
        [1, () => [chance.pick(["MINMATCHLEN", "LENGTH"])]],
      )(),
    )
    .flat();
}

export const bits: Generator = (chance) => {
  const key = chance.key();
  const sources = (): string[] => chance.some(1, 4, () => chance.key());
  const make = chance.weighted<() => Words>(
    [10, () => ["SETBIT", key, offset(chance), chance.once(25) ? chance.integer() : chance.pick(["0", "1"])]],
    [5, () => ["GETBIT", key, offset(chance)]],
    [8, () => ["BITCOUNT", key, ...range(chance)]],
    [8, () => ["BITPOS", key, chance.once(25) ? chance.integer() : chance.pick(["0", "1"]), ...range(chance)]],
    [6, () => ["BITOP", chance.cased(chance.pick(["AND", "OR", "XOR", "NOT", "NAND"])), chance.key(), ...sources()]],
    [10, () => ["BITFIELD", key, ...chance.some(0, 4, () => fieldOperation(chance)).flat()]],
    [4, () => ["BITFIELD_RO", key, ...chance.some(1, 2, () => ["GET", fieldType(chance), offset(chance)]).flat()]],
    [1, () => ["BITFIELD_RO", key, ...fieldOperation(chance)]],
    [6, () => ["LCS", key, chance.key(), ...lcsOptions(chance)]],
    [4, () => ["SET", key, chance.value()]],
    [2, () => ["SET", key, chance.pick(["\xff\xff\xff", "\xff\xf0\x00", "\x00\x00", "ohmytext", "mynewtext"])]],
    [3, () => ["GET", key]],
    [1, () => ["DEL", key]],
    [1, () => ["LPUSH", key, "a"]],
  );
  const [name, ...rest] = misspoken(chance, make());
  return [[chance.cased(name!), ...rest]];
};
