// Large but ordinary commands, which Redis runs within a second. Their garbage must not reach the smallest allocation limit.
import { ALLOCATED_BYTES_MIN } from "@quorate/core";
import { DEFAULT_CONFIG, printReply } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Wallet } from "../../../../services/ledger/test/wallet.ts";
import type { Words } from "./examples.ts";
import { MODULES } from "./world.ts";

/** The divisor of all sizes and limits. The titles give the full sizes. */
const SHRINK = scaled({ small: 20, all: 20, long: 1 });
const config = {
  allocatedBytesPerCommand: Math.floor(ALLOCATED_BYTES_MIN / SHRINK),
  stepsPerCommand: DEFAULT_CONFIG.stepsPerCommand / SHRINK,
};

const size = (full: number): number => Math.floor(full / SHRINK);
const times = <Item>(count: number, make: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => make(at));
const script = (source: string, ...args: Words): Words => ["EVAL", source, "0", ...args];
const loop = (passes: number, body: string, ...args: Words): Words =>
  script(`local n = 0 for i = 1, ${size(passes)} do ${body} end return n`, ...args);
const users = (count: number): string =>
  JSON.stringify(
    times(count, (id) => ({ id, name: `user ${id}`, email: `u${id}@example.org`, tags: ["a", "b"], score: id / 8 })),
  );

/** Returns commands that add `count` elements to a key, 500 at a time. */
const filled = (name: string, key: string, count: number, element: (at: number) => Words): Words[] =>
  times(Math.ceil(count / 500), (part) => [name, key, ...times(500, (at) => element(500 * part + at)).flat()]);
const list = (count: number) => filled("RPUSH", "k", count, (at) => [String((at * 7919) % 1_000_003)]);
const hash = (count: number) => filled("HSET", "k", count, (at) => [`field${at}`, `value${at}`]);
const zset = (key: string) => filled("ZADD", key, size(30_000), (at) => [String(at), `m${at}`]);
const deploy = (code: string, gas: number): Words => ["ETH.SEND", new Wallet(1).sign({ data: `0x${code}`, gas }).raw];

const CASES: Readonly<Record<string, () => readonly Words[]>> = {
  "cjson.decode and cjson.encode of 3 MB": () => [
    ["SET", "k", users(size(33_000))],
    script("local d = cjson.decode(redis.call('GET', 'k')) d[1].name = 'x' redis.call('SET', 'k', cjson.encode(d))"),
  ],
  "cjson.decode of 1 MB of numbers": () => [
    script("return #cjson.decode(ARGV[1])", JSON.stringify(times(size(150_000), (at) => at))),
  ],
  "cjson.encode of 2 MB of HTML": () => [
    script("return #cjson.encode({page = ARGV[1]})", '<a href="/a/b">link</a>\n'.repeat(size(85_000))),
  ],
  "20,000 calls of cjson.decode": () => [loop(20_000, "n = n + cjson.decode(ARGV[1])[2].id", users(4))],
  "cmsgpack of 100,000 items": () => [
    script(
      `local t = {} for i = 1, ${size(1e5)} do t[i] = {i, 'name' .. i} end return #cmsgpack.unpack(cmsgpack.pack(t))`,
    ),
  ],
  "ten million additions": () => [loop(1e7, "n = n + i % 7")],
  "CRC32 of 1 MB": () => [
    script(
      `local s, c, t = ARGV[1], -1, {} for i = 0, 255 do t[i] = i * 7919 end
       for i = 1, #s do c = bit.bxor(bit.rshift(c, 8), t[bit.band(bit.bxor(c, s:byte(i)), 255)]) end return c`,
      "x".repeat(size(1e6)),
    ),
  ],
  "string.gmatch of 300,000 words": () => [
    script("for word in ARGV[1]:gmatch('[^,]+') do end", "a-longer-word-here,".repeat(size(300_000))),
  ],
  "a million calls of string.format": () => [loop(1e6, "n = n + #string.format('user:%d:session:%s', i, 'abc')")],
  "string.gsub on 5 MB": () => [script("return #ARGV[1]:gsub('%s+', ' ')", "some  words and\n".repeat(size(325_000)))],
  "string.gsub with captures on 2 MB": () => [
    script("return #ARGV[1]:gsub('(%w+) (%w+)', '%2 %1')", "some  words and\n".repeat(size(130_000))),
  ],
  "string.gsub with a function on 2 MB": () => [
    script("return #ARGV[1]:gsub('%w+', string.len)", "some  words and\n".repeat(size(130_000))),
  ],
  "table.sort of 100,000 numbers with a function": () => [
    script(
      `local t = {} for i = 1, ${size(1e5)} do t[i] = i * 7919 % 100003 end table.sort(t, function(a, b) return a > b end)`,
    ),
  ],
  "pairs over 1,000 fields, 2,000 times": () => [
    script(
      `local t, n = {}, 0 for i = 1, 1000 do t['k' .. i] = i end
       for i = 1, ${size(2000)} do for _, v in pairs(t) do n = n + v end end return n`,
    ),
  ],
  "100,000 calls of HGET": () => [...hash(1000), loop(1e5, "n = n + #redis.call('HGET', 'k', 'field' .. i % 1000)")],
  "a transaction of 80,000 SET": () => [
    ["TXN.EXEC", "0", ...times(size(80_000), (at) => ["3", "SET", `key${at}`, "value"]).flat()],
  ],
  "LRANGE of 400,000 elements": () => [...list(size(400_000)), ["LRANGE", "k", "0", "-1"]],
  "SORT of 200,000 elements": () => [...list(size(200_000)), ["SORT", "k", "STORE", "to"]],
  "HGETALL of 100,000 fields": () => [...hash(size(100_000)), ["HGETALL", "k"]],
  "ZUNIONSTORE of twice 30,000 members": () => [...zset("a"), ...zset("b"), ["ZUNIONSTORE", "to", "2", "a", "b"]],
  "BITOP of twice 8 MB": () => [
    ...["a", "b"].map((key) => ["SETBIT", key, String(size(6e7)), "1"]),
    ["BITOP", "AND", "to", "a", "b"],
  ],
  "JSON.SET of 3 MB": () => [
    ["JSON.SET", "k", "$", users(size(33_000))],
    ["JSON.SET", "k", "$[5].name", '"x"'],
  ],
  "the deployment of a contract of 24 kB": () => [deploy(`6160008061000b5f395ff3${"5b".repeat(24_576)}`, 7e6)],
  "a contract that computes until its gas ends": () => [deploy("5f195b808009600301800260025600", size(1e7))],
};

it.for(Object.entries(CASES))("no counter stops %s", ([, linesOf]) => {
  const driver = new Driver({ config, modules: MODULES });
  const exceeded: string[] = [];
  driver.machine.observer.counterExceeded = (counter) => exceeded.push(counter);
  const errors = linesOf()
    .map((words) => driver.run(...words))
    .filter(({ kind }) => kind === "error");
  expect([errors.map((reply) => printReply(reply)), exceeded]).toEqual([[], []]);
});

// A script's own limit counts each string and table that the script gets, even if the script drops it at once.
it.for([
  ["appends 5,000 lines", script("local s = '' for i = 1, 5000 do s = s .. 'line number ' .. i .. '\\n' end")],
  ["decodes 50,000 jobs", script("for i = 1, 50000 do cjson.decode(ARGV[1]) end", users(4))],
] as const)("with the default limits, no counter stops a script that %s", ([, words]) => {
  const driver = new Driver();
  const exceeded: string[] = [];
  driver.machine.observer.counterExceeded = (counter) => exceeded.push(counter);
  driver.run(...words);
  expect(exceeded).toEqual([]);
});
