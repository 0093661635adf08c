// V8 hashes some keys without a seed. A script could choose thousands that collide, and then use time that no step counts.

import { printReply } from "@quorate/machine";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

const COUNT = 40;
const numbers = Array.from({ length: COUNT }, (_, at) => String((at + 1) * 65_536));
const longs = numbers.map((number) => number.padStart(16_384, "k"));

const isUnseeded = (key: unknown): boolean =>
  typeof key === "number" || (typeof key === "string" && (key.length > 16_383 || /^\d{1,16}$/.test(key)));

/**
 * Calls `run`, and watches all `Map` and `Set` objects that it fills. Returns the largest number of keys in any one of them that
 * V8 hashes without its random seed, and that an attacker could therefore choose to collide.
 */
function mostUnseeded(run: () => void): number {
  const { set } = Map.prototype;
  const { add } = Set.prototype;
  const filled = new Set<Map<unknown, unknown> | Set<unknown>>();
  Map.prototype.set = function (key, value) {
    add.call(filled, this);
    return set.call(this, key, value);
  };
  Set.prototype.add = function (key) {
    add.call(filled, this);
    return add.call(this, key);
  };
  try {
    run();
  } finally {
    Map.prototype.set = set;
    Set.prototype.add = add;
  }
  return Math.max(0, ...[...filled].map((table) => [...table.keys()].filter(isUnseeded).length));
}

const filling = (key: string, args: readonly string[]): readonly string[] => [
  "EVAL",
  `local t = {} for _, a in ipairs(ARGV) do t[${key}] = 1 end`,
  "0",
  ...args,
];

describe("no table of a script gets keys that V8 hashes without a seed", () => {
  it.each<[string, ...(readonly string[])[]]>([
    ["integers in a Lua table", filling("a + 0", numbers)],
    ["fractions in a Lua table", filling("a + 0.5", numbers)],
    ["digits in a Lua table", filling("a", numbers)],
    ["long strings in a Lua table", filling("a", longs)],
    [
      "a set that a script reads",
      ["SADD", "set", ...numbers],
      ["EVAL", "redis.setresp(3) redis.call('SMEMBERS', 'set')", "0"],
    ],
  ])("%s", (_, ...commands) => {
    const driver = new Driver();
    const most = mostUnseeded(() => {
      for (const words of commands) expect(printReply(driver.run(...words))).not.toContain("(error)");
    });
    expect(most).toBeLessThan(COUNT / 2);
  });
});
