// Atomic commits, log time, limits, digests and snapshots.

import { type CommandGroup, encodeCommand } from "@quorate/core";
import { scaled } from "@quorate/test-kit";
import { Driver, moduleOf } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Chance } from "../../../services/redis/test/module/compare/chance.ts";
import type { Generator } from "../../../services/redis/test/module/compare/compare.ts";
import { hashes } from "../../../services/redis/test/module/compare/hashes.ts";
import { keys } from "../../../services/redis/test/module/compare/keys.ts";
import { lists } from "../../../services/redis/test/module/compare/lists.ts";
import { sets } from "../../../services/redis/test/module/compare/sets.ts";
import { strings } from "../../../services/redis/test/module/compare/strings.ts";
import { zsets } from "../../../services/redis/test/module/compare/zsets.ts";
import { SYSTEM } from "../src/access/principals.ts";
import { bytesOf } from "../src/base/byte-string.ts";
import { sized } from "../src/base/packing.ts";
import { printReply } from "../src/base/print-reply.ts";
import { integer } from "../src/base/reply.ts";
import { Sessions } from "../src/features/replies/sessions.ts";
import {
  type CommandFamily,
  createMachine,
  defineModule,
  guardModules,
  MemoryStore,
  type Range,
  SnapshotError,
} from "../src/index.ts";
import { DeadlinePassed } from "../src/keys/keyspace.ts";
import type { KernelContext } from "../src/run/kernel-context.ts";

/** A second, independent implementation of the store, which keeps its entries in a sorted array. */
class ArrayStore extends MemoryStore {
  #entries: (readonly [string, string])[] = [];

  override get(key: string): string | undefined {
    return this.#entries.find(([each]) => each === key)?.[1];
  }

  override range({ from, to, reverse, limit, bytesMax = Infinity }: Range): (readonly [string, string])[] {
    const inside = this.#entries.filter(([key]) => key >= from && (to === undefined || key < to));
    const page = (reverse === true ? inside.reverse() : inside).slice(0, limit);
    return page.filter(([, { length }]) => (bytesMax -= length) + length > 0);
  }

  override commit(index: number, writes: readonly (readonly [string, string | undefined])[]): void {
    super.commit(index, writes);
    const changed = new Map<string, string | undefined>([...this.#entries, ...writes]);
    const kept = [...changed].filter((entry): entry is [string, string] => entry[1] !== undefined);
    this.#entries = kept.sort(([left], [right]) => (left < right ? -1 : 1));
  }
}

/** Generates random commands that are specific to Quorate and do not exist in Redis. */
const own: Generator = (chance) => {
  const key = chance.key();
  const owner = `o${chance.below(3)}`;
  const ms = String(chance.between(1, 3000));
  return [
    chance.pick([
      ["LOCK.TRY", key, owner, ms],
      ["LOCK.WAIT", key, owner, ms, ms],
      ["LOCK.RELEASE", key, String(chance.below(9))],
      ["FENCE", key, String(chance.between(1, 9)), "SET", chance.key(), owner],
      ["ELECTION.STAND", key, owner, ms],
      ["SEMAPHORE.TRY", key, "2", owner, ms],
      ["TIMER.SET", owner, ms, "LPUSH", key, owner],
      ["RATE.TAKE", key, "3", ms],
      ["COUNTER.ADD", key, "1", "MAX", "5"],
      ["TXN", "IF", "EXISTS", key, "THEN", "2", "DEL", key, "ELSE", "3", "SET", key, "1"],
      ["SESSION.OPEN", "TIMEOUT", ms],
      ["PEXPIRE", key, ms],
    ]),
  ];
};

const GENERATORS = [strings, keys, hashes, lists, sets, zsets, own];

const randomCommits = (seed: number, count: number): string[][][] => {
  const chance = new Chance(seed);
  const commands = (): string[][] =>
    chance
      .pick(GENERATORS)(chance)
      .map((words) => [...words]);
  return Array.from({ length: count }, () => chance.some(0, 16, commands).flat());
};

describe("a commit", () => {
  it("applies the other commands if one fails", () => {
    const driver = new Driver();
    const replies = driver.commit([["SET", "a", "1"], ["LPUSH", "a", "x"], ["INCR", "a"], ["NOSUCH"], ["INCR", "a"]]);
    expect(replies.map(printReply)).toEqual([
      "OK",
      "(error) WRONGTYPE Operation against a key holding the wrong kind of value",
      "(integer) 2",
      "(error) ERR unknown command 'NOSUCH', with args beginning with: ",
      "(integer) 3",
    ]);
  });

  it("undoes all changes of a failed command, including the change log and counters", () => {
    const vandals: CommandFamily = {
      name: "vandal",
      title: "Vandals",
      commands: ["refuse", "fail"].map((how) => ({
        name: `VANDAL.${how.toUpperCase()}`,
        arity: 1,
        flags: ["write"],
        keys: { first: 0, last: 0, step: 0 },
        summary: "Changes a lot and throws.",
        syntax: "",
        examples: [],
        run(context: KernelContext) {
          const { keys } = context;
          keys.writeString("a", "vandalised", "set", 5_000_000);
          keys.writeString("b", "new", "set");
          const list = keys.editCollection("c", "list");
          for (let n = 0; n < 200; n++) list.index.insertAt(n, "x");
          keys.saveCollection("c", list, "rpush");
          keys.flush();
          new Sessions(context).open(
            "9.9",
            { timeoutMs: 1, owner: context.owners.of(SYSTEM), tenant: 0, clientKey: "" },
            0,
          );
          if (how === "fail") throw new TypeError("a bug");
          keys.readAs("d", "hash");
          throw new RangeError("not reached in a right test");
        },
      })),
    };
    const plain = new Driver({ modules: [moduleOf(vandals)] });
    const attacked = new Driver({ modules: [moduleOf(vandals)] });
    for (const driver of [plain, attacked])
      driver.commit([
        ["SET", "a", "1"],
        ["SADD", "d", "x"],
        ["RPUSH", "c", "y"],
      ]);
    const before = attacked.entries();
    plain.commit([]);
    const [failed] = attacked.commit([["VANDAL.FAIL"]]);
    expect(printReply(failed!)).toBe("(error) ERR 'vandal.fail' failed and was not applied");
    expect(attacked.entries().filter(([key]) => key !== "!")).toEqual(plain.entries().filter(([key]) => key !== "!"));
    expect(attacked.entries().length).toBe(before.length);
    expect(attacked.cli("LRANGE c 0 -1")).toBe('1) "y"');
  });

  it("does not defer a command inside a commit", () => {
    const lost: CommandFamily = {
      name: "lost",
      title: "Lost",
      commands: [
        {
          name: "LOST.MEET",
          arity: 1,
          flags: ["readonly"],
          keys: { first: 0, last: 0, step: 0 },
          summary: "Meets a deadline where none can be.",
          syntax: "",
          examples: [],
          run: () => {
            throw new DeadlinePassed(5);
          },
        },
      ],
    };
    const driver = new Driver({ modules: [moduleOf(lost)] });
    expect(driver.cli("LOST.MEET")).toBe("(error) ERR 'lost.meet' failed and was not applied");
    expect(driver.query(["LOST.MEET"])).toEqual({ deadline: 5 });
  });

  it("returns an error for a command that cannot be decoded", () => {
    const driver = new Driver();
    const ping = encodeCommand({
      words: [bytesOf("DBSIZE")],
      notAfter: 2e12,
      session: undefined,
      user: "",
      clientSignature: undefined,
    });
    const group: CommandGroup = {
      author: 0,
      timestamp: 0,
      payload: [new Uint8Array([1, 2, 3]), ping, new Uint8Array()],
    };
    const { replies } = driver.machine.apply({ index: 1, time: 5, chainDigest: "" }, [group]);
    expect(replies[0]!.map((reply) => reply.kind)).toEqual(["error", "integer", "error"]);
  });

  it("must have the next index and a log time that is not earlier", () => {
    const driver = new Driver();
    driver.run("SET", "a", "1");
    expect(() => driver.machine.apply({ index: 3, time: 2e6, chainDigest: "" }, [])).toThrow(/does not follow/);
    expect(() => driver.machine.apply({ index: 2, time: 5, chainDigest: "" }, [])).toThrow(/went back/);
  });

  it.each([1025, 1490, 5000])("treats a key of %i bytes as missing, and never creates it", (bytes) => {
    const driver = new Driver();
    const key = "k".repeat(bytes);
    const replyTo = (line: string): string => driver.cli(line.replace("LONG", key));
    driver.cli("SET a 1 EX 100");
    const script = `EVAL "return redis.call('get', KEYS[1])" 1 LONG`;
    expect(["GET LONG", "GETDEL LONG", script, "TTL LONG", "DEL LONG", "EXPIRE LONG 5"].map(replyTo)).toEqual([
      ...["(nil)", "(nil)", "(nil)", "(integer) -2", "(integer) 0", "(integer) 0"],
    ]);
    expect(["MGET a LONG", "EXISTS LONG a"].map(replyTo)).toEqual(['1) "1"\n2) (nil)', "(integer) 1"]);
    for (const line of ["SET LONG 1", "RENAME a LONG", script.replace("'get', KEYS[1]", "'set', KEYS[1], 1")])
      expect(replyTo(line)).toMatch(/^\(error\) ERR .*(key exceeds the maximum|too long)/);
    expect([driver.cli("KEYS *"), driver.machine.scrub()]).toEqual(['1) "a"', true]);
  });

  it("rejects keys, values and commands above the limits", () => {
    const driver = new Driver({ config: { keyBytesMax: 8, valueBytesMax: 16, argumentsMax: 5 } });
    expect(driver.cli("SET 123456789 x")).toBe("(error) ERR key exceeds the maximum of 8 bytes");
    expect(driver.cli("SET a 12345678901234567")).toMatch(/string exceeds maximum allowed size/);
    expect(driver.cli("MGET a b c d e")).toMatch(/at most 5 words/);
    expect(driver.cli("SETRANGE a 16 x")).toMatch(/string exceeds maximum allowed size/);
    expect(driver.cli("DBSIZE")).toBe("(integer) 0");
  });

  it("undoes a command whose reply is too large", () => {
    const driver = new Driver({ config: { replyBytesMax: 500 } });
    driver.run("RPUSH", "l", ...Array.from({ length: 12 }, () => "xxxxxxxx"));
    expect(driver.cli("LRANGE l 0 3")).not.toMatch(/error/);
    expect(driver.cli("LRANGE l 0 -1")).toMatch(/the reply exceeds the maximum of 500 bytes/);
    expect(driver.cli("LPOP l 12")).toMatch(/the reply exceeds/);
    expect(driver.cli("LLEN l")).toBe("(integer) 12");
  });

  it("limits the total size of the replies of nested commands", () => {
    let runs = 0;
    const counted: CommandFamily = {
      name: "counted",
      title: "Counted",
      commands: [
        {
          name: "COUNTED.HUNDRED",
          arity: 1,
          flags: ["readonly"],
          keys: { first: 0, last: 0, step: 0 },
          summary: "Returns a hundred bytes.",
          syntax: "",
          examples: [],
          run: () => {
            runs++;
            return { kind: "bulk", value: "x".repeat(36) };
          },
        },
      ],
    };
    const module = defineModule({
      name: "waste",
      commands: {
        all: (_, [times], { call }) => {
          for (let left = Number(times); left > 0; left--) call("COUNTED.HUNDRED");
        },
      },
    });
    const driver = new Driver({
      config: { replyBytesMax: 1300 },
      modules: [moduleOf(counted), ...guardModules([module])],
    });
    const times = (count: number): string => " 1 COUNTED.HUNDRED".repeat(count);
    for (const enough of [`TXN.EXEC 0${times(10)}`, `TXN THEN${times(10)}`, "waste.all 11"]) {
      expect(driver.cli(enough)).not.toMatch(/error/);
    }
    driver.run("SADD", "s", "x");
    expect(driver.cli("TXN.EXEC 0 2 INCR n 3 SRANDMEMBER s -1000")).toMatch(/the reply would exceed/);
    expect(driver.cli("EXISTS n")).toBe("(integer) 0");
    runs = 0;
    for (const tooMuch of [
      `TXN.EXEC 0 3 SET a 1${times(4000)}`,
      `TXN THEN 3 SET a 1${times(4000)}`,
      "waste.all 4000",
    ]) {
      expect(driver.cli(tooMuch)).toBe("(error) ERR the reply exceeds the maximum of 1300 bytes; request less data");
    }
    expect(runs).toBeLessThan(5 * 12);
    expect(driver.cli("EXISTS a")).toBe("(integer) 0");
  });

  it("returns one more long reply, and then only short ones, after the limit for the commit is reached", () => {
    const driver = new Driver({ config: { replyBytesPerCommit: 2500 } });
    driver.run("SET", "long", "x".repeat(984));
    const replies = driver.commit([
      ["GET", "long"],
      ["GET", "long"],
      ["GET", "long"],
      ["INCR", "n"],
      ["STRLEN", "long"],
      ["GETDEL", "long"],
    ]);
    expect(replies.map(({ kind }) => kind)).toEqual(["bulk", "bulk", "bulk", "integer", "integer", "error"]);
    expect(replies[4]).toEqual(integer(984));
    expect(printReply(replies[5]!)).toMatch(/POSTPONED/);
    expect(driver.run("GET", "long").kind).toBe("bulk");
  });
});

describe("log time", () => {
  it("expires a key exactly at its deadline", () => {
    const driver = new Driver({ time: 1000 });
    driver.run("SET", "a", "1", "PX", "500");
    expect(driver.nextDeadline).toBe(1500);
    expect(driver.machine.nextDeadline).toBe(1500);
    driver.time = 1499;
    expect(driver.cli("GET a")).toBe('"1"');
    driver.time = 1500;
    expect(driver.cli("GET a")).toBe("(nil)");
    expect(driver.nextDeadline).toBeUndefined();
  });

  it("starts a deadline at the timestamp of the block if log time is behind", () => {
    const driver = new Driver({ time: 1000 });
    driver.commit([["SET", "a", "1", "PX", "500"]], 61_000);
    expect(driver.nextDeadline).toBe(61_500);
    driver.commit([["SET", "b", "1", "PX", "500"]], 10);
    expect(driver.nextDeadline).toBe(1500);
  });

  it("is converted to Unix time and back while it is ahead of the clocks", () => {
    const driver = new Driver({ time: 9_000_000 });
    driver.aheadMs = 8_000_000;
    for (const line of [
      "SET set 1 PXAT 1000500",
      "SET expire 1",
      "EXPIREAT expire 1001",
      "TIMER.AT timer 1000700 SET late 1 PXAT 1000900",
      "XADD stream * a 1",
      "XGROUP CREATE stream group 0",
      "XREADGROUP GROUP group reader STREAMS stream >",
      "XCLAIM stream group reader 0 1000000-0 TIME 999000",
    ])
      expect(driver.cli(line)).not.toContain("error");
    expect(driver.cli("TIME")).toBe('1) "1000"\n2) "0"');
    expect(driver.cli("PTTL set")).toBe("(integer) 500");
    expect(driver.query(["PEXPIRETIME", "expire"])).toEqual({ kind: "integer", value: 1_001_000 });
    expect(driver.cli("XPENDING stream group - + 1")).toMatch(/"1000000-0".*\(integer\) 1000\n/s);
    expect(driver.cli("XINFO STREAM stream FULL")).toMatch(
      /\(integer\) 999000\n.*"seen-time"\D+\d+\) \(integer\) 1000000\n/s,
    );
    driver.time += 699;
    expect(driver.cli("EXISTS set late")).toBe("(integer) 0");
    driver.time += 1;
    expect(driver.cli("PTTL late")).toBe("(integer) 200");
  });

  it("defers a query if a deadline has passed by the wall clock only", () => {
    const driver = new Driver({ time: 1000 });
    driver.run("SET", "a", "1", "PX", "500");
    driver.run("SET", "b", "2");
    expect(driver.query(["GET", "a"], 1499)).toEqual({ kind: "bulk", value: "1" });
    expect(driver.query(["GET", "a"], 1500)).toEqual({ deadline: 1500 });
    expect(driver.query(["MGET", "b", "a"], 9999)).toEqual({ deadline: 1500 });
    expect(driver.query(["GET", "b"], 9999)).toEqual({ kind: "bulk", value: "2" });
    driver.time = 1600;
    driver.commit([]);
    expect(driver.query(["GET", "a"], 9999)).toEqual({ kind: "null" });
  });

  it("estimates a time to live by the wall clock, and at least 1 while the key exists", () => {
    const driver = new Driver({ time: 1000 });
    driver.run("SET", "a", "1", "PX", "10000");
    expect(driver.query(["PTTL", "a"], 4000)).toEqual(integer(7000));
    expect(driver.query(["PTTL", "a"], 10)).toEqual(integer(10_000));
    expect(driver.query(["TTL", "a"], 10_999)).toEqual(integer(1));
  });

  it("processes many expiries over several commits, while all expired keys are invisible", () => {
    // The steps suffice for ten keys.
    const driver = new Driver({ time: 1000, config: { backgroundStepsPerCommit: 480 } });
    driver.commit(Array.from({ length: 55 }, (_, n) => ["SET", `k${n}`, "v", "PX", "1000"]));
    driver.run("SET", "late", "v", "PX", "5000");
    driver.time = 2000;
    for (let commits = 0; commits < 5; commits++) {
      driver.commit([]);
      for (let n = 0; n < 55; n++) expect(driver.query(["EXISTS", `k${n}`], driver.time)).toEqual(integer(0));
      expect(driver.nextDeadline).toBe((driver.time += 4));
    }
    driver.commit([]);
    expect(driver.nextDeadline).toBe(6000);
    expect(driver.cli("DBSIZE")).toBe("(integer) 1");
  });

  it("rejects a command after its `notAfter` time", () => {
    const driver = new Driver({ time: 1000 });
    const late = encodeCommand({
      words: ["SET", "a", "1"].map(bytesOf),
      notAfter: 999,
      session: undefined,
      user: "",
      clientSignature: undefined,
    });
    const { replies } = driver.machine.apply({ index: 1, time: 1000, chainDigest: "" }, [
      { author: 0, timestamp: 0, payload: [late] },
    ]);
    expect(printReply(replies[0]![0]!)).toMatch(/^\(error\) REJECTED/);
  });
});

describe("random replies", () => {
  it("differ between reads without a commit in between", () => {
    const driver = new Driver();
    driver.run("SADD", "s", ...Array.from({ length: 50 }, (_, n) => `m${n}`));
    const seen = new Set(Array.from({ length: 40 }, () => JSON.stringify(driver.query(["SRANDMEMBER", "s"]))));
    expect(seen.size).toBeGreaterThan(10);
  });

  it("are distributed evenly over members and keys", () => {
    const driver = new Driver();
    driver.commit([["SADD", "s", "a", "b", "c", "d"], ...["w", "x", "y"].map((key) => ["SET", key, "1"])]);
    for (const [words, choices] of [
      [["SRANDMEMBER", "s"], 4],
      [["RANDOMKEY"], 4],
    ] as const) {
      const counts = new Map<string, number>();
      for (let n = 0; n < 400; n++) {
        const picked = JSON.stringify(driver.query(words));
        counts.set(picked, (counts.get(picked) ?? 0) + 1);
      }
      expect(counts.size).toBe(choices);
      if (words[0] === "SRANDMEMBER") expect(Math.min(...counts.values())).toBeGreaterThan(60);
    }
  });
});

describe("deleting a large collection", () => {
  it("deletes its records over several commits, within the limit of each", () => {
    const driver = new Driver({ config: { backgroundStepsPerCommit: 1000 } });
    const size = scaled({ small: 10_000, all: 20_000 });
    for (let start = 0; start < size; start += 1000)
      driver.run("RPUSH", "list", ...Array.from({ length: 1000 }, (_, n) => `element ${start + n}`));
    while (driver.entries().some(([key]) => key.startsWith("g"))) driver.commit([]);
    const full = driver.entries().length;
    expect(full).toBeGreaterThan(300);
    driver.run("DEL", "list");
    expect(full - driver.entries().length).toBeLessThanOrEqual(45);
    let before = driver.entries().length;
    while (driver.entries().some(([key]) => key.startsWith("n"))) {
      driver.commit([]);
      const now = driver.entries().length;
      expect(before - now).toBeLessThanOrEqual(25);
      expect(now).toBeLessThan(before);
      before = now;
    }
    // If the last records fit exactly into the limit, the next commit finds that none is left.
    driver.commit([]);
    expect(driver.entries().filter(([key]) => key.startsWith("g"))).toEqual([]);
  });

  it("also removes the deadlines of flushed keys", () => {
    const driver = new Driver({ time: 1000, config: { backgroundStepsPerCommit: 250 } });
    driver.commit(Array.from({ length: 40 }, (_, n) => ["SET", `k${n}`, "v", "PX", "100"]));
    driver.commit(Array.from({ length: 10 }, (_, n) => ["RPUSH", `l${n}`, "v", "w"]));
    driver.commit([["FLUSHALL"], ["SET", "k1", "again", "PX", "100000"]]);
    expect(driver.cli("DBSIZE")).toBe("(integer) 1");
    driver.time = 1200;
    // Each commit deletes at least one of the 50 keys and 40 deadlines.
    for (let commits = 0; commits < 90; commits++) driver.commit([]);
    expect(driver.cli("GET k1")).toBe('"again"');
    expect(driver.entries().filter(([key]) => "gnx".includes(key[0]!)).length).toBe(1);
    expect(driver.nextDeadline).toBe(101_000);
  });
});

describe("the store", () => {
  it("has no records left after all keys are flushed and all deadlines have passed", async () => {
    await fc.assert(
      fc.property(fc.nat(), (seed) => {
        const driver = new Driver({ config: { backgroundStepsPerCommit: 2500, logEntriesMax: 200 } });
        for (const commands of randomCommits(seed, 40)) {
          driver.time += 100;
          driver.commit(commands);
        }
        driver.time += 40 * 24 * 3_600_000;
        driver.commit([]);
        driver.run("FLUSHALL");
        driver.time += 40 * 24 * 3_600_000;
        for (let commits = 0; commits < 200; commits++) driver.commit([]);
        // The other three records are the audit trail, with its one entry of the flush.
        const trail = ["qn\0audit", expect.stringContaining("auditef"), expect.stringContaining("audittf")];
        expect(driver.entries().map(([key]) => key)).toEqual(["!", "m", ...trail]);
        expect(driver.nextDeadline).toBeUndefined();
        expect(driver.machine.scrub()).toBe(true);
      }),
      { numRuns: scaled({ small: 2, all: 4, long: 25 }) },
    );
  });
});

describe("digests", () => {
  const drive = (driver: Driver, commits: readonly string[][][], each?: (index: number) => void): string[] =>
    commits.map((commands, index) => {
      driver.time += index % 3 === 0 ? 700 : 0;
      driver.commit(commands);
      each?.(index);
      return driver.machine.digest;
    });

  it("are equal after every commit on different stores", async () => {
    await fc.assert(
      fc.property(fc.nat(), (seed) => {
        const commits = randomCommits(seed, 12);
        const one = new Driver();
        const other = new Driver({ store: new ArrayStore() });
        expect(drive(one, commits)).toEqual(drive(other, commits));
        expect(other.entries()).toEqual(one.entries());
      }),
      { numRuns: scaled({ small: 6, all: 10, long: 25 }) },
    );
  });

  it("are equal if queries run between the steps of commits", async () => {
    await fc.assert(
      fc.property(fc.nat(), (seed) => {
        const commits = randomCommits(seed, 12);
        const alone = new Driver();
        const queried = new Driver({ cacheBytes: 4000 });
        const chance = new Chance(seed);
        queried.paused = () => {
          const key = chance.key();
          const reads = [["SCAN", "0"], ["CHANGES.RANGE"], ["CHANGES.READ", "1"], ["SORT", key], ["EXISTS", key]];
          const answer = queried.query(chance.pick(reads), queried.time + chance.below(3000));
          expect(answer).toBeDefined();
        };
        expect(drive(queried, commits)).toEqual(drive(alone, commits));
        expect(queried.machine.scrub()).toBe(true);
      }),
      { numRuns: scaled({ small: 10, all: 20, long: 200 }) },
    );
  });

  it("are equal if the stats read a large user during a commit that reaches its read limit", () => {
    const limit = 1024 * 1024;
    const outcomes = [false, true].map((readsStats) => {
      const driver = new Driver({ config: { readBytesPerCommit: limit } });
      driver.run("USER.RULES", "app", "on", ...Array.from({ length: 150 }, (_, at) => `~${at}:${"x".repeat(40)}`));
      for (const key of ["a", "b"]) driver.run("SETRANGE", key, String(limit / 2 - 1000), "x");
      if (readsStats) driver.paused = () => void driver.machine.stats;
      const replies = driver.commit([["PING"], ["USER.GET", "app"], ["GETRANGE", "a", "0", "0"], ["APPEND", "b", "y"]]);
      return [replies.map(printReply), driver.machine.digest];
    });
    expect(outcomes[1]).toEqual(outcomes[0]);
  });

  it("are equal after a restart and after restoring a snapshot", async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.nat(11), (seed, at) => {
        const commits = randomCommits(seed, 12);
        const whole = new Driver();
        const expected = drive(whole, commits);
        const first = new Driver();
        drive(first, commits.slice(0, at));
        const restored = new Driver();
        restored.run("SET", "to be", "forgotten");
        const { pieces, ...head } = first.snapshot();
        restored.machine.restore(pieces, head);
        expect(restored.machine.index).toBe(at);
        const restarted = new Driver({ store: first.store });
        for (const driver of [restored, restarted]) {
          driver.time = first.time;
          const rest: string[] = [];
          for (const [offset, commands] of commits.slice(at).entries()) {
            driver.time += (at + offset) % 3 === 0 ? 700 : 0;
            driver.commit(commands);
            rest.push(driver.machine.digest);
          }
          expect(rest).toEqual(expected.slice(at));
          expect(driver.entries()).toEqual(whole.entries());
        }
      }),
      { numRuns: scaled({ small: 5, all: 10, long: 15 }) },
    );
  });

  it("differ after the first commit with a different reply or record", () => {
    const one = new Driver();
    const other = new Driver();
    const commits = randomCommits(7, 10);
    const changed = commits.with(4, [...commits[4]!, ["SET", "k1", "only here"]]);
    const left = drive(one, commits);
    const right = drive(other, changed);
    expect(left.slice(0, 4)).toEqual(right.slice(0, 4));
    for (let index = 4; index < 10; index++) expect(left[index]).not.toBe(right[index]);
  });
});

describe("a scrub", () => {
  it("detects a single modified record", () => {
    const driver = new Driver();
    for (const commands of randomCommits(5, 20)) driver.commit(commands);
    expect(driver.machine.scrub()).toBe(true);
    const [key, value] = driver.entries().find(([each]) => each.startsWith("k"))!;
    driver.store.commit(driver.machine.index, [[key, `${value.slice(0, -1)}\x7f`]]);
    expect(driver.machine.scrub()).toBe(false);
  });
});

describe("a snapshot", () => {
  const filled = (): Driver => {
    const driver = new Driver();
    for (const commands of randomCommits(3, 30)) driver.commit(commands);
    driver.run("SET", "large", "x".repeat(300_000));
    return driver;
  };

  it("does not change during later commits", () => {
    const driver = filled();
    const snapshot = driver.machine.snapshot();
    const before = driver.snapshot();
    for (const commands of randomCommits(4, 10)) driver.commit(commands);
    expect(Buffer.concat([...snapshot.pieces]).equals(Buffer.concat(before.pieces))).toBe(true);
    expect([snapshot.index, snapshot.digest]).toEqual([before.index, before.digest]);
  });

  it("is rejected without effect if any byte is modified", async () => {
    const { pieces, ...head } = filled().snapshot();
    await fc.assert(
      fc.property(fc.nat(), fc.nat(), fc.integer({ min: 1, max: 255 }), (at, position, flip) => {
        const piece = Uint8Array.from(pieces[at % pieces.length]!);
        piece[position % piece.length]! ^= flip;
        const target = new Driver();
        target.run("SET", "kept", "1");
        expect(() => target.machine.restore(pieces.with(at % pieces.length, piece), head)).toThrow(SnapshotError);
        expect([target.machine.index, target.cli("GET kept")]).toEqual([1, '"1"']);
      }),
      { numRuns: scaled({ small: 10, all: 20, long: 40 }) },
    );
  });

  it("is rejected if its index is wrong or an entry is repeated", () => {
    const source = filled();
    const { pieces, ...head } = source.snapshot();
    const target = createMachine({ store: new MemoryStore() });
    expect(() => target.restore(pieces, { ...head, index: head.index + 1 })).toThrow(SnapshotError);
    const entry = bytesOf("\x02zz\x01v");
    expect(() => target.restore([...pieces, ...Array.from({ length: 2 }, () => entry)], head)).toThrow(/not in order/);
  });

  it("is restored from pieces of any size, and rejected if the last byte is missing", async () => {
    const { pieces, ...head } = filled().snapshot();
    const whole = Buffer.concat([...pieces]);
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 400, max: 5_000 }), { minLength: 1 }), (sizes) => {
        const cut: Uint8Array[] = [];
        for (let at = 0, nth = 0; at < whole.length; at += cut.at(-1)!.length, nth++)
          cut.push(whole.subarray(at, at + sizes[nth % sizes.length]!));
        const target = createMachine({ store: new MemoryStore() });
        expect(() => target.restore([...cut.slice(0, -1), cut.at(-1)!.subarray(1)], head)).toThrow(SnapshotError);
        target.restore(cut, head);
        expect(target.digest).toBe(head.digest);
      }),
      { numRuns: scaled({ small: 2, all: 4, long: 8 }) },
    );
  });

  it("is rejected at once if an entry claims a size of 4 GiB", () => {
    const restoration = createMachine({ store: new MemoryStore() }).beginRestore();
    expect(() => restoration.write(Uint8Array.of(1, 200, 0x80, 0x80, 0x80, 0x80, 0x10))).toThrow(SnapshotError);
  });

  it("is rejected at once if a key is too long for a store", () => {
    const restoration = createMachine({ store: new MemoryStore() }).beginRestore();
    expect(() => restoration.write(bytesOf(sized("z".repeat(2100)) + sized("v")))).toThrow(/too long/);
  });

  it("is rejected if a piece is missing, repeated, or from another commit", () => {
    const source = filled();
    const { pieces, ...head } = source.snapshot();
    const target = createMachine({ store: new MemoryStore() });
    expect(() => target.restore(pieces.slice(1), head)).toThrow(SnapshotError);
    expect(() => target.restore([...pieces, pieces[0]!], head)).toThrow(SnapshotError);
    source.run("SET", "one more", "1");
    expect(() => target.restore(source.snapshot().pieces, head)).toThrow(SnapshotError);
    target.restore(pieces, head);
    expect(target.digest).toBe(head.digest);
  });
});
