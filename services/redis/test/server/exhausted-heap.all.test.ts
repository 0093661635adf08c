// Each of these inputs once exhausted the heap of a replica. They need the default limits, so the kernel's test with a small heap
// does not include them.
import { RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { sealed } from "../../src/module/rdb/seal.ts";
import { dumpLength } from "../../src/module/rdb/writer.ts";

type Words = readonly string[];

const repeated = (count: number, word: string): Words => new Array<string>(count).fill(word);
const numbers = (count: number): Words => Array.from({ length: count }, (_, at) => String(at));
const script = (source: string): readonly Words[] => [["EVAL", source, "0"]];
const withList = (length: number, rest: string) => script(`local t = {} for i = 1, ${length} do t[i] = 1 end ${rest}`);

/** LZF-compressed data that expands to 528,001 bytes: one literal byte, followed by 2,000 copies of 264 bytes. */
const LZF = `\0x${"\xe0\xff\0".repeat(2000)}`;
const COMPRESSED = `\xc3${dumpLength(LZF.length)}${dumpLength(1 + 2000 * 264)}${LZF}`;

const INPUTS: Readonly<Record<string, readonly Words[]>> = {
  "SORT with many missing keys": [
    ["RPUSH", "k", ...numbers(5000)],
    ["SORT", "k", ...numbers(150).flatMap((at) => ["GET", `${at.padEnd(1000, "x")}*`])],
  ],
  "ZINTERSTORE with a long member in many sources": [
    ["ZADD", "k", "1", "m".repeat(40_000)],
    ["ZINTERSTORE", "to", "20000", ...repeated(20_000, "k")],
  ],
  "XREAD of an entry with many words in many streams": [
    ["XADD", "k", "1-1", ...repeated(100_000, "")],
    ["XREAD", "STREAMS", ...repeated(190, "k"), ...repeated(190, "0")],
  ],
  "RESTORE of many compressed strings": [
    ["RESTORE", "k", "0", sealed(`\x01${dumpLength(1100)}${COMPRESSED.repeat(1100)}`)],
  ],
  "a script that packs a table inside itself": withList(600_000, "t[1] = t cmsgpack.pack(t)"),
  "a script that returns a map inside itself": withList(300_000, "t[1] = {map = t} return t[1]"),
  "a script that sorts in its comparison": withList(1_000_000, "local function f() table.sort(t, f) end f()"),
  "a script that passes a long string many times": script(
    "local s, t = ('x'):rep(1e6), {} for i = 1, 600 do t[i] = s end redis.call('SADD', 'k', unpack(t))",
  ),
  "a script that keeps many tables during a large command": script(
    `local t for i = 1, 8e5 do t = {t} t[0] = nil end
     redis.call('JSON.SET', 'k', '$', '[' .. (('['):rep(100) .. (']'):rep(100) .. ','):rep(11000) .. '0]') return #t`,
  ),
};

it.each(Object.entries(INPUTS))(
  "a replica with a heap of 512 MB refuses %s",
  async (_, lines) => {
    const cluster = await startProcessCluster({
      replicas: 1,
      durability: "os",
      nodeFlags: ["--max-old-space-size=512"],
    });
    const client = await RespClient.connect(cluster.redisPort(0));
    for (const words of lines) client.send(words);
    expect((await client.replies(lines.length)).at(-1)).toMatch(
      /^-ERR the \w+ (exceeds the limit of|is larger than|allocates more than) \d+/,
    );
    expect(await client.run("SET", "later", "1")).toBe("OK");
  },
  120_000,
);
