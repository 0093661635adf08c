import type { Chance } from "./chance.ts";
import type { Generator, Words } from "./compare.ts";
import { misspoken } from "./sets.ts";

const element = (chance: Chance): string => (chance.once(12) ? chance.float() : String(chance.between(-5, 12)));

/**
 * Returns random options for a SORT command that runs on both Quorate and Redis. With both BY and STORE it omits ALPHA, because
 * Redis leaves the order of equal strings undefined, and so the two systems could store different results.
 */
function sortOptions(chance: Chance): string[] {
  const options = anyOptions(chance);
  const has = (name: string): boolean => options.some((option) => option.toLowerCase() === name);
  return has("by") && has("store") ? options.filter((option) => option.toLowerCase() !== "alpha") : options;
}

function anyOptions(chance: Chance): string[] {
  const pattern = (): string =>
    chance.pick(["w*", "k*", "h*->f", "h*->g", "*", "#", "nosort", "w*->", "h*->f*", "", "missing*"]);
  return chance
    .some(0, 4, () =>
      chance.weighted(
        [4, () => [chance.cased("BY"), pattern()]],
        [4, () => [chance.cased("GET"), pattern()]],
        [4, () => [chance.cased("LIMIT"), chance.index(), chance.index()]],
        [4, () => [chance.cased(chance.pick(["ASC", "DESC"]))]],
        [4, () => [chance.cased("ALPHA")]],
        [2, () => [chance.cased("STORE"), chance.key()]],
        [1, () => [chance.pick(["BY", "LIMIT", "GET", "STORE", "WITH"])]],
      )(),
    )
    .flat();
}

export const sorting: Generator = (chance) => {
  const key = chance.key();
  const elements = (): string[] => chance.some(1, 6, () => element(chance));
  const make = chance.weighted<() => Words>(
    [30, () => [chance.pick(["SORT", "SORT", "SORT_RO"]), key, ...sortOptions(chance)]],
    [5, () => ["RPUSH", key, ...elements()]],
    [5, () => ["SADD", key, ...elements()]],
    [5, () => ["ZADD", key, ...elements().flatMap((member) => [String(chance.below(5)), member])]],
    [6, () => ["SET", `w${element(chance)}`, chance.once(8) ? chance.value() : element(chance)]],
    [6, () => ["HSET", `h${element(chance)}`, chance.pick(["f", "g", "f1"]), element(chance)]],
    [5, () => ["LRANGE", key, "0", "-1"]],
    [3, () => ["DEL", key]],
  );
  const words = misspoken(chance, make());
  // Redis reports an overflow in an earlier command as an error of SORT. SCAN with such a cursor clears that state.
  return words[0]!.startsWith("SORT") ? [["SCAN", "00", "COUNT", "1"], words] : [words];
};
