// Commands that keep all kinds of background work busy: expiry, eviction, flushes, indexes, feeds, timers and compactions, with large
// values. The reads in this file fit their data.
import type { MachineConfig } from "@quorate/machine";
import type { Rng, Words } from "@quorate/sim";

type Draw = (rng: Rng) => readonly Words[];

/** Returns limits that are so low that most commits reach one. */
export function tightConfig(rng: Rng): Partial<MachineConfig> {
  const factor = rng.pick([1, 2, 4]);
  return {
    stepsPerCommand: 20_000 * factor,
    stepsPerByzantineCommand: 20_000 * factor,
    stepsPerQuery: 4000,
    stepsPerCommit: 6000 * factor,
    allocatedBytesPerCommand: rng.pick([500_000, 4_000_000]),
    recordBytesPerCommand: 400_000 * factor,
    writtenBytesPerCommit: 50_000 * factor,
    readBytesPerCommit: 200_000 * factor,
    replyBytesPerCommit: 100_000 * factor,
    backgroundStepsPerCommit: rng.pick([800, 6000, 50_000]),
    backgroundStepsPerStep: rng.pick([1, 4]),
    timersPerCommit: rng.pick([2, 1024]),
    logEntriesMax: 300,
  };
}

/** No generated command is larger than this in the log. */
export const COMMAND_BYTES_MAX = 21_000;

const POLICIES = ["allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-ttl", "noeviction"];

const ttl = (rng: Rng): number => rng.pick([1, 15, 80, 400, 3000]);
const large = (rng: Rng): string => `large:${rng.integer(3)}`;
const line = (text: string): Words => text.split(" ");

/** Returns a script that runs `body` for a range of numbers `i`. The body can use the time to live `ms`, and the value `v`. */
function loop(rng: Rng, body: string): Words {
  const from = rng.integer(200);
  const count = rng.pick([2, 10, 40, 150]);
  const source = `local ms, v = ARGV[1], ('v'):rep(ARGV[2]) for i = ARGV[3] + 1, ARGV[3] + ARGV[4] do ${body} end`;
  return ["EVAL", source, 0, ttl(rng), count > 10 ? rng.pick([1, 200]) : rng.pick([1, 200, 5000]), from, count];
}

/** Writes expiring keys that an index of `rank` cannot index. */
const UNINDEXABLE =
  "redis.call('HSET', 'doc:' .. i, 'text', 'red', 'rank', 'no number') redis.call('PEXPIRE', 'doc:' .. i, ms)";

const LOOPS = [
  "redis.call('SET', 'plain:' .. i, v)",
  "redis.call('SET', 'short:' .. i, v, 'PX', ms)",
  "redis.call('SET', 'short:' .. i, v, 'PX', ms + i)",
  "redis.call('HSET', 'doc:' .. i, 'text', 'green word' .. i, 'rank', i) redis.call('PEXPIRE', 'doc:' .. i, ms * 9)",
  UNINDEXABLE,
  "redis.call('HSETEX', 'doc:fields', 'PX', ms + i, 'FIELDS', 1, i, v)",
  "redis.call('RPUSH', 'list', v) redis.call('ZADD', 'ranks', i, i) redis.call('XADD', 'log', 'MAXLEN', 99, '*', 'n', i)",
  "redis.call('LOCK.TRY', 'lock:' .. i, 'first', ms) redis.pcall('LOCK.WAIT', 'lock:' .. i, 'second', ms, ms + i)",
  "redis.call('ETCD.PUT', 'pod/' .. i, v)",
  "redis.call('DEL', 'plain:' .. i, 'doc:' .. i) redis.call('SCAN', i * 1e12, 'COUNT', 1)",
  "redis.call('DEL', 'short:' .. i) if i % 50 == 0 then error('undone') end",
];

const smallLoop: Draw = (rng) => [loop(rng, rng.pick(LOOPS))];
const largeValue: Draw = (rng) => [["SETRANGE", large(rng), rng.pick([5000, 30_000, 45_000]), "end"]];

const WRITES: readonly Draw[] = [
  ...new Array<Draw>(8).fill(smallLoop),
  largeValue,
  largeValue,
  (rng) => [["SET", `page:${rng.integer(9)}`, "p".repeat(rng.pick([5000, 20_000])), "PX", 9 * ttl(rng)]],
  (rng) => [["TIMER.SET", `timer:${rng.integer(9)}`, ttl(rng), ...loop(rng, rng.pick(LOOPS))]],
  (rng) => [["ONCE", `id:${rng.integer(99)}`, "PX", ttl(rng), "INCR", "count"]],
  (rng) => [
    line(
      rng.pick([
        "FT.CREATE docs ON HASH PREFIX 1 doc: SCHEMA text TEXT rank NUMERIC SORTABLE",
        "FT.CREATE docs ON HASH PREFIX 1 doc: SCHEMA text TEXT",
        "FT.CREATE ranks ON HASH PREFIX 1 doc: FILTER @rank>100 SCHEMA rank NUMERIC",
        "FT.DROPINDEX docs",
        "FT.DROPINDEX ranks",
        "FEED.CREATE docs PREFIX doc: MAXLEN 50",
        "FEED.CREATE short PREFIX short:",
        "FEED.DROP short",
      ]),
    ),
  ],
  (rng) => [
    line(
      rng.pick([
        "FLUSHDB",
        "FLUSHALL",
        "SWAPDB 0 1",
        "DEL list ranks log",
        `DEL ${large(rng)}`,
        "COPY doc:fields doc:copy REPLACE",
        "RENAME doc:fields fields",
      ]),
    ),
  ],
  (rng) => {
    const lease = 1 + rng.integer(9);
    return [["ETCD.GRANT", 2, "ID", lease], loop(rng, `redis.call('ETCD.PUT', 'pod/' .. i, v, 'LEASE', ${lease})`)];
  },
  (rng) => [
    line(rng.pick(["ETCD.DELETE pod/ END pod0 LAZY", "ETCD.RETAIN 20", `ETCD.REVOKE ${1 + rng.integer(9)}`])),
    ["EVAL", "return redis.call('ETCD.COMPACT', redis.call('ETCD.LEASES')[1])", 0],
  ],
];

export const drawWrites: Draw = (rng) => rng.pick(WRITES)(rng);

/** Returns a command that sets or lifts `maxmemory`, or begins or ends import mode. It needs an administrator. */
export const drawSetting = (rng: Rng): Words =>
  rng.chance(1 / 4)
    ? ["SETTING.SET", "import-mode", rng.pick(["yes", "no", "no"])]
    : ["SETTING.SET", "memory-limit", rng.pick([0, 80_000, 150_000, 300_000]), rng.pick(POLICIES)];

/**
 * Returns the last commands of an administrator. The commands of `beforePause` write keys that are overdue after a long pause, and
 * import mode may keep those keys. The commands of `afterPause` begin background work over all keys.
 */
export const drawEnding = (rng: Rng): Readonly<Record<"beforePause" | "afterPause", readonly Words[]>> => ({
  beforePause: [
    ["SETTING.SET", "import-mode", rng.pick(["yes", "no"])],
    ["SETTING.SET", "memory-limit", rng.pick([0, 0, "KEEP"]), "KEEP"],
    loop(rng, UNINDEXABLE),
  ],
  afterPause: ["FT.CREATE last ON HASH PREFIX 1 doc: SCHEMA rank NUMERIC", "FEED.CREATE last PREFIX doc:"].map(line),
});

const READS = [
  "SCAN 0 COUNT 100",
  "KEYS short:1*",
  "RANDOMKEY",
  "MGET large:0 large:1 large:2 page:0",
  "HGETALL doc:fields",
  "LRANGE list 0 9",
  "ZRANGE ranks +inf -inf BYSCORE REV LIMIT 0 9",
  "XREVRANGE log + - COUNT 9",
  "LOCK.HOLDER lock:100",
  "FT.SEARCH docs green LIMIT 0 9",
  "FT.AGGREGATE docs * GROUPBY 1 @text",
  "FEED.INFO docs",
  "ETCD.RANGE pod/ END pod0 LIMIT 20",
  "ETCD.LEASES",
  "TIMER.LIST",
  "CHANGES.RANGE",
].map(line);

export function drawRead(rng: Rng): Words {
  if (rng.chance(0.3)) return ["GETBIT", large(rng), 7];
  if (rng.chance(0.1)) return ["EVAL_RO", "redis.call('SELECT', 1) return redis.call('SCAN', 0)", 0];
  return rng.pick(READS);
}
