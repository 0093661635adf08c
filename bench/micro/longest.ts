// The CPU time of the commits that take longest, in the state machine alone.
import { MemoryStore } from "@quorate/machine";
import { Feeder, type Words } from "./feeder.ts";

interface LongCommit {
  readonly what: string;
  /**
   * The key of the prepared collection that is copied to the key `t` before the command is measured: `z` is a sorted set, `s` a
   * set, and `l` a list.
   */
  readonly on: "z" | "s" | "l";
  readonly words: Words;
  /** The number of clients that send the command in the same commit. Default: 1. */
  readonly clients?: number;
}

/**
 * The longest acceptable CPU time for which the state machine applies a commit without yielding to the replica's other work. The
 * benchmark fails above this limit.
 */
const STEP_MS_MAX = 3000;
/**
 * The number of clients that each send one command in the same commit, in the benchmark cases that measure a full commit. One
 * commit can have about this many commands.
 */
const CLIENTS = 6000;
const LONGEST_ROUNDS = 2;

/**
 * Returns the benchmark cases whose commits can take longest to apply. `size` is the number of entries of the collections on
 * which they work. Some cases exceed the limits of a commit on purpose, because running such a command up to the limit and
 * undoing it takes time too.
 */
function longCommits(size: number): readonly LongCommit[] {
  const half = String(size / 2 - 1);
  const members = Array.from({ length: 60_000 }, (_, n) => n.toString(36));
  const scored = members.slice(0, 30_000).flatMap((member, n) => [String(n % 1000), member]);
  const zadds = members.slice(0, 4096).flatMap((member, n) => ["4", "ZADD", "t", String(n), member]);
  const many = (...words: Words): Words => [
    "TXN.EXEC",
    "0",
    ...members.slice(0, 20_000).flatMap(() => [String(words.length), ...words]),
  ];
  const script = (source: string): Words => ["EVAL", source, "0"];
  return [
    { what: "DEL of a sorted set", on: "z", words: ["DEL", "t"] },
    { what: "SET over a set", on: "s", words: ["SET", "t", "x"] },
    { what: "LTRIM to half a list", on: "l", words: ["LTRIM", "t", "0", half] },
    { what: "ZREMRANGEBYRANK of half", on: "z", words: ["ZREMRANGEBYRANK", "t", "0", half] },
    { what: "SPOP of half", on: "s", words: ["SPOP", "t", half] },
    { what: "LREM of a third", on: "l", words: ["LREM", "t", "0", "0"] },
    { what: "COPY of a sorted set", on: "s", words: ["COPY", "z", "t", "REPLACE"] },
    { what: "SUNIONSTORE with a tenth", on: "s", words: ["SUNIONSTORE", "t", "s", "tenth"] },
    { what: "ZUNIONSTORE with a tenth", on: "z", words: ["ZUNIONSTORE", "t", "2", "z", "tenth"] },
    { what: "SADD of 60,000 members", on: "s", words: ["SADD", "t", ...members] },
    { what: "ZADD of 30,000 members", on: "z", words: ["ZADD", "t", ...scored] },
    { what: "TXN.EXEC of 4,096 ZADDs", on: "z", words: ["TXN.EXEC", "0", ...zadds] },
    { what: "TXN.EXEC of 20,000 GETs", on: "z", words: many("GET", "text") },
    { what: "TXN.EXEC of 20,000 SETs", on: "z", words: many("SET", "text", "x") },
    { what: "TXN.EXEC of 20,000 PFCOUNTs", on: "z", words: many("PFCOUNT", "sketch") },
    { what: "SMEMBERS in a transaction", on: "s", words: ["TXN.EXEC", "0", "2", "SMEMBERS", "t"] },
    {
      what: "MSET of two values of 7 MB",
      on: "s",
      words: ["MSET", "large", "x".repeat(7e6), "other", "x".repeat(7e6)],
    },
    { what: "a script that does not end", on: "s", words: script("while true do end") },
    { what: "a script that makes tables", on: "s", words: script("local t = {} while true do t[{}] = {} end") },
    { what: "a script that calls commands", on: "s", words: script("while true do redis.call('INCR', 'n') end") },
    { what: "6,000 SADDs of 80 members", on: "s", words: ["SADD", "t", ...members.slice(0, 80)], clients: CLIENTS },
    { what: "6,000 LREMs", on: "l", words: ["LREM", "t", "1", "0"], clients: CLIENTS },
    { what: "6,000 HSETs of 80 fields", on: "s", words: ["HSET", "h", ...scored.slice(0, 160)], clients: CLIENTS },
    { what: "FLUSHALL of all that", on: "z", words: ["FLUSHALL"] },
  ];
}

/**
 * Applies the most expensive commits, and measures for each the longest CPU time in which the state machine does not yield to
 * other work. Sets a failing exit code if that time exceeds `STEP_MS_MAX`.
 */
export function benchLongest(size: number): object[] {
  const feeder = new Feeder(new MemoryStore());
  feeder.fill(size, ["ZADD", "z"], (n) => [String(n), `m${n}`]);
  feeder.fill(size, ["SADD", "s"], (n) => [`m${n}`]);
  feeder.fill(size, ["RPUSH", "l"], (n) => [String(n % 3)]);
  feeder.fill(size / 10, ["SADD", "tenth"], (n) => [`k${n}`]);
  feeder.fill(size / 10, ["PFADD", "sketch"], (n) => [`k${n}`]);
  return longCommits(size).map(({ clients = 1, what, on, words }) => {
    let tookMs = Number.POSITIVE_INFINITY;
    let afterMs = Number.POSITIVE_INFINITY;
    // Other load of the machine, and compilation, can only make a round slower.
    for (let round = 0; round < LONGEST_ROUNDS; round++) {
      feeder.commit([["COPY", on, "t", "REPLACE"]]);
      feeder.commit([]);
      const commands = Array.from({ length: clients }, () => words);
      tookMs = Math.min(tookMs, feeder.longestStep(commands));
      const after = Array.from({ length: 100 }, () => feeder.commit([]));
      afterMs = Math.min(afterMs, Math.max(...after));
    }
    if (tookMs > STEP_MS_MAX) process.exitCode = 1;
    return {
      [`commit over ${size} entries`]: what,
      "longest step, ms": tookMs,
      held: tookMs <= STEP_MS_MAX ? "yes" : "NO",
      "longest of 100 commits after it, ms": afterMs,
    };
  });
}
