// Random writes of all families, for tests that compare a copy with its original.
import { Chance } from "../module/compare/chance.ts";
import type { Generator, Words } from "../module/compare/compare.ts";
import { GENERATORS } from "../module/compare/families.ts";

const databases: Generator = (chance) => [["SELECT", chance.pick(["0", "0", "3"])]];

/** Returns about `count` commands, without those that `isExcluded` matches in upper case. */
export function randomWrites(seed: number, count: number, isExcluded: RegExp): readonly Words[] {
  const chance = new Chance(seed);
  const commands: Words[] = [];
  while (commands.length < count) {
    // A family needs a run of its own commands to build up keys of its type.
    const family = chance.pick(Object.values(GENERATORS));
    commands.push(...databases(chance), ["DEL", "k0", "k1", chance.key()]);
    for (let left = 60; left > 0; left--) commands.push(...family(chance));
  }
  return commands.filter((words) => !isExcluded.test(words.join(" ").toUpperCase()));
}
