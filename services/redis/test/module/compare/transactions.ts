import type { Chance } from "./chance.ts";
import type { Generator, Words } from "./compare.ts";

/**
 * The commands that the random transactions never send between WATCH and MULTI, because Quorate and Redis could then differ. In
 * Redis, these commands can change a key without triggering WATCH, or trigger WATCH without changing the key.
 */
const UNWATCHED: ReadonlySet<string> = new Set(
  "BITFIELD XREADGROUP XACK XCLAIM XAUTOCLAIM XGROUP XSETID PFCOUNT".split(" "),
);

/** Returns a generator of transactions: random commands between WATCH, MULTI and EXEC, some of them invalid. */
export function transactions(others: readonly Generator[]): Generator {
  // Without FLUSHALL: the machine counts it as a change of all keys, also of missing ones. Redis does not.
  const some = (chance: Chance): Words[] =>
    chance
      .some(0, 3, () => chance.pick(others)(chance))
      .flat()
      .filter(([name]) => !name?.startsWith("FLUSH"));
  const mistake = (chance: Chance): Words[] =>
    chance.once(4)
      ? [
          chance.pick([
            ["MULTI"],
            ["WATCH", "k1"],
            ["EXEC"],
            ["DISCARD"],
            ["GET"],
            ["NOSUCH", "x"],
            ["UNWATCH"],
            ["WATCH"],
            ["EXEC", "x"],
          ]),
        ]
      : [];
  return (chance) => [
    ...(chance.once(2) ? [["WATCH", chance.key(), ...chance.some(0, 2, () => chance.key())]] : []),
    ...(chance.once(2) ? some(chance).filter(([name]) => !UNWATCHED.has(name!.toUpperCase())) : []),
    ...mistake(chance),
    ["MULTI"],
    ...some(chance),
    ...mistake(chance),
    ...some(chance),
    chance.weighted<Words>([8, ["EXEC"]], [1, ["DISCARD"]]),
    ...(chance.once(5) ? [["UNWATCH"]] : []),
  ];
}
