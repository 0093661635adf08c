// Compares the newer commands of Redis 8 with a real server, as `redis.test.ts` does for Redis 7.4.
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import type { Chance } from "./chance.ts";
import { compare, type Generator, type Words } from "./compare.ts";
import { hasRedis8, REDIS_8, RedisServer } from "./redis-server.ts";

const COMMANDS = scaled({ small: 2000, all: 8000, long: 100_000 });

/**
 * Returns random expiry options for a command. The command runs on both Quorate and Redis, whose clocks differ, so the times are
 * far in the future, in the past, or invalid.
 */
const expiry = (chance: Chance): Words =>
  chance.pick([
    ...[[], [], ["KEEPTTL"], ["PERSIST"], ["EX", "100000"], ["PX", "200000000"], ["EXAT", "4102444800"]],
    ...[["PXAT", "4102444800001"], ["EX", "0"], ["EX", "-1"], ["PX", "x"], ["EX", "100000", "KEEPTTL"], ["OTHER"]],
  ]);

const conditional: Generator = (chance) => {
  const key = () => `k${chance.below(4)}`;
  const value = () => `v${chance.below(3)}`;
  const comparison = (): Words => [chance.cased(chance.pick(["IFEQ", "IFNE"])), value()];
  const counted = (item: () => Words): Words => {
    const items = chance.some(1, 3, item);
    return [chance.once(10) ? chance.pick(["0", "x", "1", "2", "5"]) : String(items.length), ...items.flat()];
  };
  const field = (): Words => [`f${chance.below(4)}`];
  const optional = (...words: string[]): Words => (chance.once(2) ? [] : [chance.pick(words)]);
  const make = chance.weighted<() => Words>(
    [3, () => ["SET", key(), value(), ...comparison(), ...optional("GET"), ...expiry(chance)]],
    [3, () => ["DELEX", key(), ...chance.pick([[], comparison(), comparison(), ["IFEQ"], [...comparison(), "x"]])]],
    [2, () => ["MSETEX", ...counted(() => [key(), value()]), ...optional("NX", "XX"), ...expiry(chance)]],
    [
      6,
      () => [
        "HSETEX",
        key(),
        ...optional("FNX", "FXX"),
        ...expiry(chance),
        "FIELDS",
        ...counted(() => [...field(), value()]),
      ],
    ],
    [3, () => ["HGETEX", key(), ...expiry(chance), "FIELDS", ...counted(field)]],
    [1, () => ["HGETEX", key(), "FIELDS", ...counted(field), ...expiry(chance)]],
    [2, () => ["HGETDEL", key(), "FIELDS", ...counted(field)]],
    [2, () => ["DEL", key()]],
    [3, () => ["HTTL", key(), "FIELDS", "4", "f0", "f1", "f2", "f3"]],
    [4, () => [chance.pick(["GET", "HGETALL", "TTL", "TYPE"]), key()]],
  );
  return [make()];
};

const deleting: Generator = (chance) => {
  const id = () => `1-${chance.below(30)}`;
  const group = () => `g${chance.below(2)}`;
  const policy = (): Words => chance.pick([[], ["KEEPREF"], ["DELREF"], ["acked"], ["ACKED"], ["ACKED", "DELREF"]]);
  const ids = (): Words => {
    const some = chance.some(1, 4, () => (chance.once(50) ? "x" : id()));
    return ["IDS", chance.once(15) ? chance.pick(["0", "x", "1", "9"]) : String(some.length), ...some];
  };
  const trim = (): Words => (chance.once(2) ? ["MAXLEN", String(chance.below(9))] : ["MINID", id()]);
  const bits = (): string => `b${chance.below(4)}`;
  const make = chance.weighted<() => readonly Words[]>(
    [8, () => [["XADD", "s", "1-*", "f", "v"]]],
    [1, () => [["XADD", "s", ...policy(), ...trim(), "1-*", "f", "v"]]],
    [1, () => [["XTRIM", "s", ...trim(), ...policy()]]],
    [2, () => [["XGROUP", "CREATE", "s", group(), "0"]]],
    [4, () => [["XREADGROUP", "GROUP", group(), "c", "COUNT", "3", "STREAMS", "s", ">"]]],
    [3, () => [["XDELEX", "s", ...policy(), ...ids()]]],
    [4, () => [["XACKDEL", "s", group(), ...ids(), ...policy()]]],
    [
      3,
      () => [
        ["XRANGE", "s", "-", "+"],
        ["XPENDING", "s", group()],
      ],
    ],
    [1, () => (chance.once(3) ? [["DEL", "s"]] : [])],
    [2, () => [["SET", bits(), chance.value()]]],
    [
      2,
      () => [
        ["BITOP", chance.pick(["DIFF", "diff1", "ANDOR", "ONE"]), "b0", ...chance.some(1, 4, bits)],
        ["GET", "b0"],
      ],
    ],
  );
  return make();
};

it.runIf(hasRedis8).each([2, 3] as const)("the newer commands reply as Redis 8 does in RESP%i", async (protocol) => {
  const { port } = await RedisServer.start({}, REDIS_8);
  for (const generator of [conditional, deleting]) {
    const options = { port, protocol, generators: [generator], seed: SEED + protocol, commands: COMMANDS };
    expect(await compare(options)).toBeGreaterThanOrEqual(COMMANDS);
  }
});
