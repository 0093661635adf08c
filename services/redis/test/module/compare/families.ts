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

/**
 * Generates random commands with large values. Their sizes are close to the thresholds above which a string, or the root node of
 * a collection's tree, is moved out of its key's entry into a separate entry of the store.
 */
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
