import type { Chance } from "./chance.ts";
import type { Generator, Words } from "./compare.ts";
import { misspoken } from "./sets.ts";

const element = (chance: Chance): string => (chance.once(9) ? chance.value() : `e${chance.below(1e6)}`);

export const hyperLogLogs: Generator = (chance) => {
  const key = (): string => (chance.once(20) ? chance.key() : `hll${chance.below(4)}`);
  const name = key();
  // Redis stores the estimate of a single key in its value, so a copy is counted.
  if (chance.once(4))
    return [
      ["COPY", name, "counted", "REPLACE"],
      ["PFCOUNT", "counted"],
      ["DEL", "counted"],
    ];
  const make = chance.weighted<() => Words>(
    [20, () => ["PFADD", name, ...chance.some(0, 9, () => element(chance))]],
    [2, () => ["PFADD", name, ...chance.some(100, 900, () => element(chance))]],
    [6, () => ["PFCOUNT", name, name, ...chance.some(0, 2, key)]],
    [3, () => ["PFMERGE", name, ...chance.some(0, 3, key)]],
    [4, () => ["STRLEN", name]],
    [2, () => ["DEL", name]],
  );
  return [misspoken(chance, make())];
};
