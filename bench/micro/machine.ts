// CPU time of the state machine: by type and number of keys, in large collections, and for the longest commits. The numbers of
// records read and written are exact. Compare times only within one run.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { MemoryStore } from "@quorate/machine";
import { CountingStore, Feeder, NEW_KEYS, type Words } from "./feeder.ts";

const COMMIT_COMMANDS = 500;
/** The number of commands that run before the measurement, so that the measurement does not include compilation. */
const WARM_UP = 5000;
const ROUNDS = 10;
const LOOK_UPS = 100_000;

interface Collection {
  readonly head: Words;
  readonly entry: (n: number) => Words;
}

const LIST: Collection = { head: ["RPUSH", "c"], entry: (n) => [`element ${n}`] };
const SET: Collection = { head: ["SADD", "c"], entry: (n) => [`m${n}`] };
const HASH: Collection = { head: ["HSET", "c"], entry: (n) => [`f${n}`, "v"] };
const SORTED_SET: Collection = { head: ["ZADD", "c"], entry: (n) => [String(n), `m${n}`] };

const spread = (n: number, size: number): number => (n * 7919) % size;

type Step = (n: number, size: number) => Words;

/**
 * The commands to measure on each type of Redis collection, in the order in which they are measured. Each function builds the
 * `n`-th call of its command for a collection with `size` entries.
 */
const STEPS: readonly (readonly [Collection, Readonly<Record<string, Step>>])[] = [
  [
    LIST,
    {
      LINDEX: (n, size) => ["LINDEX", "c", String(spread(n, size))],
      LPUSH: (n) => ["LPUSH", "c", `element ${n}`],
      LPOP: () => ["LPOP", "c"],
    },
  ],
  [
    SET,
    {
      SISMEMBER: (n, size) => ["SISMEMBER", "c", `m${spread(n, size)}`],
      SADD: (n) => ["SADD", "c", `n${n}`],
    },
  ],
  [HASH, { HGET: (n, size) => ["HGET", "c", `f${spread(n, size)}`] }],
  [
    SORTED_SET,
    {
      ZRANK: (n, size) => ["ZRANK", "c", `m${spread(n, size)}`],
      "ZRANGE of 10": (n, size) => ["ZRANGE", "c", String(spread(n, size)), String(spread(n, size) + 9)],
      ZADD: (n, size) => ["ZADD", "c", String(spread(n, size)), `n${n}`],
    },
  ],
];

/** Measures commands per second and bytes per key, for each key type and number of keys. */
export function benchKeys(sizes: readonly number[]): object[] {
  return Object.entries(NEW_KEYS).map(([type, make]) => {
    const row: Record<string, unknown> = { type };
    const create = (n: number): Words => make(`key:${n}`);
    let first = 0;
    new Feeder(new CountingStore()).feed(WARM_UP, COMMIT_COMMANDS, create);
    for (const size of sizes) {
      const before = heapBytes();
      const feeder = new Feeder(new CountingStore());
      const measured = Math.min(size, 10_000);
      feeder.feed(size - measured, COMMIT_COMMANDS, create);
      const micros = feeder.feed(measured, COMMIT_COMMANDS, create, size - measured);
      first ||= micros;
      row[`commands/s at ${size}`] = Math.round(1e6 / micros);
      if (size !== sizes.at(-1)) continue;
      row["slower than the first by"] = `${(micros / first).toFixed(1)}x`;
      row["bytes a key"] = Math.round((heapBytes() - before) / size);
      if (feeder.machine.index === 0) throw new Error("the state was collected before the measurement");
    }
    return row;
  });
}

/**
 * Measures a lookup in a plain JavaScript `Map` of each size. It is the baseline for the state machine's figures: a larger `Map`
 * is slower only because it fits less well into the CPU caches.
 */
export function benchMap(sizes: readonly number[]): object[] {
  const row: Record<string, unknown> = { "a plain Map": "get of any key" };
  const times = sizes.map((size) => {
    const map = new Map(Array.from({ length: size }, (_, n) => [`m${n}`, `value ${n}`]));
    const keys = Array.from({ length: LOOK_UPS }, (_, n) => `m${spread(n, size)}`);
    let found = 0;
    const rounds = Array.from({ length: ROUNDS }, () => {
      const began = process.cpuUsage();
      for (const key of keys) found += map.get(key)!.length;
      const { user, system } = process.cpuUsage(began);
      return (user + system) / LOOK_UPS;
    });
    if (found === 0) throw new Error("the lookups were optimized away");
    return Math.min(...rounds);
  });
  sizes.forEach((size, at) => {
    row[`us at ${size}`] = times[at]!.toFixed(3);
  });
  row["us, last to first"] = `${(times.at(-1)! / times[0]!).toFixed(2)}x`;
  return [row];
}

/**
 * Measures commands on Redis collections of each size. For each command, it reports the store entries read and written, the bytes
 * written, and the CPU time in microseconds.
 */
export function benchCollections(sizes: readonly number[]): object[] {
  return STEPS.flatMap(([collection, steps]) => {
    measureSteps(WARM_UP, collection, steps);
    const bySize = sizes.map((size) => measureSteps(size, collection, steps));
    return Object.keys(steps).map((name) => {
      const found = bySize.map((costs) => costs[name]!);
      const ratio = (of: (cost: StepCost) => number): string => `${(of(found.at(-1)!) / of(found[0]!)).toFixed(2)}x`;
      const row: Record<string, unknown> = { step: name };
      sizes.forEach((size, at) => {
        const { reads, writes, bytes } = found[at]!;
        row[`at ${size}: read, written, bytes`] = `${reads.toFixed(1)}, ${writes.toFixed(1)}, ${Math.round(bytes)}`;
      });
      row["records, last to first"] = ratio(({ reads, writes }) => reads + writes);
      for (const [what, of] of Object.entries(TIMES)) {
        sizes.forEach((size, at) => {
          row[`us ${what}, ${size}`] = of(found[at]!);
        });
        row[`us ${what}, last to first`] = ratio(of);
      }
      return row;
    });
  });
}

interface StepCost {
  /** The mean number of store entries that a command reads, if each commit has only this one command. */
  readonly reads: number;
  readonly writes: number;
  readonly bytes: number;
  readonly microsAlone: number;
  /** The CPU time per command in microseconds, with 500 commands in each commit. */
  readonly microsShared: number;
}

const TIMES: Readonly<Record<string, (cost: StepCost) => number>> = {
  alone: ({ microsAlone }) => microsAlone,
  "of 500": ({ microsShared }) => microsShared,
};

function measureSteps(
  size: number,
  { head, entry }: Collection,
  steps: Readonly<Record<string, Step>>,
): Record<string, StepCost> {
  const feeder = new Feeder(new CountingStore());
  feeder.fill(size, head, entry);
  return Object.fromEntries(
    Object.entries(steps).map(([name, step]) => {
      const alone = Math.min(size / 4, 200);
      feeder.store.reset();
      feeder.feed(alone, 1, (n) => step(n, size));
      const { reads, writes, bytes } = feeder.store;
      let done = alone;
      // Other load of the machine can only make a round slower.
      const fastest = (count: number, commitCommands: number): number => {
        const rounds = Array.from({ length: ROUNDS }, () => {
          const from = done;
          done += count;
          return feeder.feed(count, commitCommands, (n) => step(n, size), from);
        });
        return Math.min(...rounds);
      };
      const microsAlone = fastest(alone / ROUNDS, 1);
      const microsShared = fastest(Math.min(size / 4, 5000) / ROUNDS, COMMIT_COMMANDS);
      return [name, { reads: reads / alone, writes: writes / alone, bytes: bytes / alone, microsAlone, microsShared }];
    }),
  );
}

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
    let [tookMs, afterMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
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

function heapBytes(): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  return process.memoryUsage().heapUsed;
}
