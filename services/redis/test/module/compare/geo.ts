import type { Chance } from "./chance.ts";
import type { Generator, Words } from "./compare.ts";
import { misspoken } from "./sets.ts";

/** Returns a random longitude and latitude. Half of the positions are close to each other, so that searches find some of them. */
function position(chance: Chance): string[] {
  if (chance.once(60)) return [chance.float(), chance.float()];
  if (chance.once(60))
    return chance.pick([
      ["180", "85.05112878"],
      ["-180", "-85.05112878"],
      ["0", "0"],
      ["181", "0"],
    ]);
  const around = (middle: number, width: number): string => String(middle + (chance.below(2e6) / 1e6 - 1) * width);
  return chance.once(2) ? [around(5, 1), around(52, 1)] : [around(0, 180), around(0, 85)];
}

const member = (chance: Chance): string => (chance.once(60) ? chance.value() : `p${chance.below(12)}`);
const unit = (chance: Chance): string => (chance.once(60) ? "yd" : chance.cased(chance.pick(["M", "KM", "FT", "MI"])));

function length(chance: Chance): string {
  if (chance.once(60)) return chance.float().replace(/inf.*|.*e.*/i, "-1");
  return String(10 ** chance.between(0, 5) * chance.between(1, 9));
}

function resultOptions(chance: Chance): string[] {
  return chance
    .some(0, 4, () =>
      chance.weighted(
        [4, () => [chance.cased(chance.pick(["WITHDIST", "WITHCOORD", "WITHHASH"]))]],
        [3, () => [chance.cased(chance.pick(["ASC", "DESC"]))]],
        [2, () => ["COUNT", chance.once(9) ? chance.index() : String(chance.between(1, 6))]],
        [1, () => ["COUNT", "2", "ANY"]],
      )(),
    )
    .flat();
}

function searchWords(chance: Chance): string[] {
  const centre = (): string[] =>
    chance.once(2) ? [chance.cased("FROMMEMBER"), member(chance)] : ["FROMLONLAT", ...position(chance)];
  const size = (): string[] =>
    chance.once(2)
      ? [chance.cased("BYRADIUS"), length(chance), unit(chance)]
      : ["BYBOX", length(chance), length(chance), unit(chance)];
  const parts = [centre(), size()];
  if (chance.once(40)) parts.push(chance.once(2) ? centre() : size());
  return (chance.once(2) ? parts : parts.reverse()).flat();
}

export const geo: Generator = (chance) => {
  const key = chance.once(3) ? chance.key() : "places";
  const options = (): string[] => resultOptions(chance);
  const fixed = (): string[] => [length(chance), unit(chance)];
  // Distances may differ in the last digit, so their scores are not compared.
  if (chance.once(30))
    return [
      ["GEORADIUS", key, ...position(chance), ...fixed(), "STOREDIST", "distances"],
      ["GEOSEARCHSTORE", "distances", key, ...searchWords(chance), "STOREDIST"],
      ["DEL", "distances"],
    ];
  const make = chance.weighted<() => Words>(
    [10, () => ["GEOADD", key, ...chance.some(1, 5, () => [...position(chance), member(chance)]).flat()]],
    [3, () => ["GEOADD", key, chance.pick(["NX", "XX", "CH", "xx", "GT"]), ...position(chance), member(chance)]],
    [5, () => ["GEODIST", key, member(chance), member(chance), ...chance.some(0, 1, () => unit(chance))]],
    [4, () => ["GEOHASH", key, ...chance.some(1, 3, () => member(chance))]],
    [4, () => ["GEOPOS", key, ...chance.some(1, 3, () => member(chance))]],
    [20, () => ["GEOSEARCH", key, ...searchWords(chance), ...options()]],
    [3, () => ["GEOSEARCHSTORE", chance.key(), key, ...searchWords(chance)]],
    [4, () => [chance.pick(["GEORADIUS", "GEORADIUS_RO"]), key, ...position(chance), ...fixed(), ...options()]],
    [
      4,
      () => [chance.pick(["GEORADIUSBYMEMBER", "GEORADIUSBYMEMBER_RO"]), key, member(chance), ...fixed(), ...options()],
    ],
    [2, () => ["GEORADIUSBYMEMBER", key, member(chance), ...fixed(), "STORE", chance.key()]],
    [2, () => ["ZRANGE", key, "0", "-1", "WITHSCORES"]],
    [1, () => ["ZADD", key, chance.float(), member(chance)]],
    [1, () => ["DEL", key]],
  );
  return [misspoken(chance, make())];
};
