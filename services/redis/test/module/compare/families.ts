// The generators of random commands, by family.

import { bits } from "./bits.ts";
import type { Generator } from "./compare.ts";
import { geo } from "./geo.ts";
import { hashes } from "./hashes.ts";
import { hyperLogLogs } from "./hyperloglogs.ts";
import { keys } from "./keys.ts";
import { lists } from "./lists.ts";
import { scripts } from "./scripts.ts";
import { sets } from "./sets.ts";
import { sorting } from "./sorting.ts";
import { streams } from "./streams.ts";
import { strings } from "./strings.ts";
import { zsets } from "./zsets.ts";

/** Values around the sizes from which strings and the roots of trees get their own record. */
export const largeValues: Generator = (chance) => {
  const family = chance.pick([strings, bits, keys, lists, hashes, sets, zsets, streams]);
  const longer = (word: string): string =>
    /^y+$/.test(word) ? word + "y".repeat(word.length % 2 ? 1850 : 3850) : word;
  // LCS has a lower limit than in Redis.
  return family(chance)
    .filter(([name]) => name?.toUpperCase() !== "LCS")
    .map((words) => words.map(longer));
};

export const GENERATORS: Readonly<Record<string, Generator>> = {
  strings,
  bits,
  sorting,
  keys,
  lists,
  hashes,
  sets,
  zsets,
  scripts,
  streams,
  geo,
  hyperLogLogs,
};
