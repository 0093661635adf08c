import type { Chance } from "./chance.ts";
import type { Generator, Words } from "./compare.ts";
import { choiceCount, misspoken, scanWords } from "./sets.ts";

function field(chance: Chance): string {
  return chance.once(20) ? chance.value() : `f${chance.below(10)}`;
}

function value(chance: Chance): string {
  return chance.weighted(
    [3, () => chance.value()],
    [3, () => chance.integer()],
    [2, () => chance.float()],
    // Redis uses another encoding for strings longer than 64 bytes.
    [1, () => "z".repeat(chance.between(60, 68))],
  )();
}

function withValues(chance: Chance): string[] {
  if (chance.once(3)) return [];
  return [chance.once(10) ? chance.pick(["WITHVALUE", "", "1"]) : chance.cased("WITHVALUES")];
}

/**
 * Returns a random command that sets or reads the expiry of hash fields. The command runs on both Quorate and Redis, whose clocks
 * differ, so its expiry times are far in the future or in the past.
 */
function expiryWords(chance: Chance, key: string): Words {
  const fields = chance.some(1, 3, () => field(chance));
  const list = [chance.cased("FIELDS"), chance.once(12) ? chance.integer() : String(fields.length), ...fields];
  if (chance.once(2)) return [chance.pick(["HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME", "HPERSIST"]), key, ...list];
  const condition = chance.once(2) ? [chance.cased(chance.pick(["NX", "XX", "GT", "LT"]))] : [];
  const invalid = ["-1", "x", "70368744177664", "9223372036854775807"];
  const [name, times] = chance.pick([
    // With GT and LT, the clock would decide between equal relative times.
    ["HEXPIRE", /^.t$/i.test(condition.join()) ? ["0"] : ["0", "100000"]],
    ["HPEXPIRE", /^.t$/i.test(condition.join()) ? ["0"] : ["0", "200000000"]],
    ["HEXPIREAT", ["5", "4102444800", "4102444801"]],
    ["HPEXPIREAT", ["0", "4102444800000", "4102444800001", "70368744177663"]],
  ] as const);
  return [name, key, chance.pick<string>(chance.once(12) ? invalid : times), ...condition, ...list];
}

export const hashes: Generator = (chance) => {
  const key = chance.key();
  const pairs = (): string[] => chance.some(1, 4, () => [field(chance), value(chance)]).flat();
  const make = chance.weighted<() => Words>(
    [12, () => ["HSET", key, ...pairs()]],
    [2, () => ["HMSET", key, ...pairs()]],
    [4, () => ["HSETNX", key, field(chance), value(chance)]],
    [5, () => ["HGET", key, field(chance)]],
    [4, () => ["HMGET", key, ...chance.some(1, 4, () => field(chance))]],
    [5, () => ["HGETALL", key]],
    [3, () => [chance.pick(["HKEYS", "HVALS"]), key]],
    [3, () => ["HLEN", key]],
    [3, () => ["HEXISTS", key, field(chance)]],
    [3, () => ["HSTRLEN", key, field(chance)]],
    [7, () => ["HDEL", key, ...chance.some(1, 4, () => field(chance))]],
    [8, () => ["HINCRBY", key, field(chance), chance.integer()]],
    [8, () => ["HINCRBYFLOAT", key, field(chance), chance.float()]],
    [2, () => ["HRANDFIELD", key]],
    [4, () => ["HRANDFIELD", key, choiceCount(chance), ...withValues(chance)]],
    [2, () => ["HRANDFIELD", key, "1000", ...withValues(chance)]],
    [1, () => ["HRANDFIELD", key, "4611686018427387904", "WITHVALUES"]],
    [4, () => ["HSCAN", key, ...scanWords(chance, () => chance.pick(["*", "f*", "f[0-5]", "?2", "", "f1"]))]],
    [1, () => ["HSCAN", key, "0", "COUNT", "1000", chance.cased("NOVALUES")]],
    [24, () => expiryWords(chance, key)],
    [1, () => [chance.pick(["RENAME", "COPY"]), key, chance.key()]],
    [1, () => ["SET", key, chance.value()]],
    [1, () => ["DEL", key]],
    [1, () => ["EXPIRE", key, "100000"]],
    [1, () => ["TTL", key]],
  );
  const [name, ...rest] = misspoken(chance, make());
  return [[chance.cased(name!), ...rest]];
};
