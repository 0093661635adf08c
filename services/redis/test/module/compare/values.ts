// Values of all types and sizes, for tests that move them between servers.
import type { Words } from "./compare.ts";

const numbers = (count: number, scale: number): string[] =>
  Array.from({ length: count }, (_, at) => `${at * scale - 50}`);
export const words = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `word ${at} ${"x".repeat(at % 90)}`);
const paired = (texts: readonly string[]): string[] => texts.flatMap((text, at) => [text, `${at}`]);
export const scored = (texts: readonly string[]): string[] => texts.flatMap((text, at) => [`${at / 3}`, text]);

function expiring(fields: readonly string[]): readonly [create: readonly Words[], read: Words] {
  const expire = (at: number): Words => [
    "HPEXPIREAT",
    "v",
    String(4_102_444_800_000 + at ** 9),
    "FIELDS",
    "1",
    fields[at]!,
  ];
  return [
    [["HSET", "v", ...paired(fields)], ...[0, 3, 4, 15].map(expire)],
    ["HPEXPIRETIME", "v", "FIELDS", String(fields.length), ...fields],
  ];
}

/**
 * Sample values by name, each with the commands that create it and a command that reads it. The samples cover all encodings in
 * which Redis 7.4 stores values.
 */
export const VALUES: Readonly<Record<string, readonly [create: readonly Words[], read: Words]>> = {
  "a small integer": [[["SET", "v", "-7"]], ["GET", "v"]],
  "a large integer": [[["SET", "v", "-1234567890"]], ["GET", "v"]],
  "a 64-bit integer": [[["SET", "v", "9223372036854775807"]], ["GET", "v"]],
  "a binary string": [[["SET", "v", "\x00\xff\r\n"]], ["GET", "v"]],
  "a compressed string": [[["SET", "v", "abcabcabd".repeat(2000)]], ["GET", "v"]],
  "a list": [[["RPUSH", "v", "1", "-2", "5000", "-70000", "9000000000", ...words(20)]], ["LRANGE", "v", "0", "-1"]],
  "a long list": [[["RPUSH", "v", ...words(2000), "y".repeat(9000)]], ["LRANGE", "v", "0", "-1"]],
  "a set of short integers": [[["SADD", "v", ...numbers(100, 7)]], ["SMEMBERS", "v"]],
  "a set of long integers": [[["SADD", "v", ...numbers(100, 2 ** 40)]], ["SMEMBERS", "v"]],
  "a set": [[["SADD", "v", ...words(300)]], ["SMEMBERS", "v"]],
  "a small hash": [[["HSET", "v", ...paired(words(50))]], ["HGETALL", "v"]],
  "a large hash": [[["HSET", "v", ...paired(words(700))]], ["HGETALL", "v"]],
  "a small set": [[["SADD", "v", "7", ...words(20)]], ["SMEMBERS", "v"]],
  "a small hash with expiries": expiring(words(20)),
  "a large hash with expiries": expiring(words(700)),
  "a small sorted set": [
    [["ZADD", "v", "inf", "a", "-inf", "b", ...scored(words(50))]],
    ["ZRANGE", "v", "0", "-1", "WITHSCORES"],
  ],
  "a large sorted set": [[["ZADD", "v", "inf", "a", ...scored(words(700))]], ["ZRANGE", "v", "0", "-1", "WITHSCORES"]],
  "a HyperLogLog": [[["PFADD", "v", ...words(300)]], ["PFCOUNT", "v"]],
  "an empty stream": [[["XGROUP", "CREATE", "v", "g", "7-7", "MKSTREAM"]], ["XINFO", "STREAM", "v", "FULL"]],
  "a stream with groups": [
    [
      ...numbers(250, 1).map((text, at) => [
        "XADD",
        "v",
        `${5 + Math.floor(at / 9)}-*`,
        "field",
        text,
        ...(at % 7 === 0 ? ["f2", "x"] : []),
      ]),
      ["XDEL", "v", "6-1", "30-2"],
      ["XGROUP", "CREATE", "v", "g", "0"],
      ["XGROUP", "CREATE", "v", "empty", "$", "ENTRIESREAD", "9"],
      ["XREADGROUP", "GROUP", "g", "ann", "COUNT", "5", "STREAMS", "v", ">"],
      ["XREADGROUP", "GROUP", "g", "bob", "COUNT", "5", "STREAMS", "v", ">"],
    ],
    ["XINFO", "STREAM", "v", "FULL", "COUNT", "0"],
  ],
};
